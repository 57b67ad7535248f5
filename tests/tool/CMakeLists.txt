# The tool against real servers.
if(NOT TENON_FUZZ)
  add_test(NAME tool COMMAND ${TENON_PYTHON_MODULE} tests.tool --bin ${PROJECT_BINARY_DIR}/bin --jobs 3)
  set_tests_properties(tool PROPERTIES TIMEOUT ${TENON_CASES_TIMEOUT} LABELS "integration;tool")
endif()
