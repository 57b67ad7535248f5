# The name server's program and its keys.
tenon_library(app_namesrv LAYER 5 COLD
  PUBLIC tenon::app_config tenon::namesrv tenon::host
  SOURCES src/namesrv_program.cpp src/namesrv_plugins.cpp)
target_include_directories(tenon_app_namesrv INTERFACE src)

tenon_program(tenon-namesrv LAYER 6 SOURCES src/main.cpp LINK tenon::app_namesrv)
