# The C interface, used by C: the scenarios are compiled as C11, c_api_test.cpp runs each on a broker of its own.
tenon_test(unit_sdk_c
  SOURCES c_api_test.cpp scenarios.c scenarios_admin.c scenarios_more.c scenarios_monitor.c
  ALONE scenarios.c scenarios_admin.c scenarios_more.c scenarios_monitor.c
  LINK tenon::testing_static
  TIMEOUT 300)
set_source_files_properties(scenarios.c scenarios_admin.c scenarios_more.c scenarios_monitor.c PROPERTIES COMPILE_OPTIONS "-std=c11;-pedantic;-Wstrict-prototypes")
set_source_files_properties(scenarios.c PROPERTIES COMPILE_DEFINITIONS TENON_EXPECTED_VERSION="${PROJECT_VERSION}")
