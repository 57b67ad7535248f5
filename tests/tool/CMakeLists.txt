# The tool against real servers. Some cases load libtenon into Python, which a sanitizer would not allow.
if(NOT TENON_SANITIZE AND NOT TENON_FUZZ)
  add_test(NAME tool COMMAND ${TENON_PYTHON_MODULE} tests.tool --bin ${PROJECT_BINARY_DIR}/bin --jobs 3)
  set_tests_properties(tool PROPERTIES TIMEOUT 900 LABELS integration)
endif()
