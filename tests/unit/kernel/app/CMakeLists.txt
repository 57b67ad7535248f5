tenon_test(unit_app
  SOURCES config_test.cpp support_test.cpp
  LINK tenon::app_report tenon::app_support tenon::app_broker tenon::app_namesrv)
target_compile_definitions(unit_app PRIVATE TENON_CONFIGS="${PROJECT_SOURCE_DIR}/configs")
add_dependencies(unit_app tenon_plugin_store_file)
