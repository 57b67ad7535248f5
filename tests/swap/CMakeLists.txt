# Plug-ins that are replaced while they serve.
if(TENON_FUZZ)
  return()
endif()

set(TENON_PLUGIN_OUTPUT_DIR ${PROJECT_BINARY_DIR}/tests/plugins)
set(TENON_PLUGIN_INSTALL_DIR "")
tenon_add_plugin(test.swap swappable.c LINK Threads::Threads)
tenon_compile_options(tenon_plugin_test_swap)
tenon_add_plugin(test.poller poller.c LINK Threads::Threads)
tenon_compile_options(tenon_plugin_test_poller)

add_test(NAME swap COMMAND ${TENON_PYTHON_MODULE} tests.swap.swap --bin ${PROJECT_BINARY_DIR}/bin --jobs 2)
set_tests_properties(swap PROPERTIES LABELS integration TIMEOUT 900 ENVIRONMENT "TENON_SANITIZE=${TENON_SANITIZE};TSAN_OPTIONS=halt_on_error=1")

tenon_test(unit_swap_sdk SOURCES sdk_test.cpp LINK tenon::testing_static)
target_compile_definitions(unit_swap_sdk PRIVATE TENON_SWAPPABLE="$<TARGET_FILE:tenon_plugin_test_swap>")
add_dependencies(unit_swap_sdk tenon_plugin_test_swap)
