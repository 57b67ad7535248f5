find_path(TENON_TOMLPP_DIR toml++/toml.h REQUIRED)

tenon_library(config LAYER 2 COLD
  PUBLIC tenon::base
  SOURCES src/problems.cpp src/printer.cpp src/reader.cpp src/toml.cpp
  HEADERS
    include/tenon/config/optional_flag.h
    include/tenon/config/printer.h
    include/tenon/config/problems.h
    include/tenon/config/reader.h
    include/tenon/config/slot.h
    include/tenon/config/toml.h
    include/tenon/config/visitor.h)
target_include_directories(tenon_config SYSTEM PRIVATE ${TENON_TOMLPP_DIR})
