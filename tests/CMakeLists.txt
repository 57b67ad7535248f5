find_package(doctest REQUIRED)
include(support/TenonTests.cmake)
add_library(tenon_test_main STATIC support/main.cpp support/paths.cpp)
target_include_directories(tenon_test_main PUBLIC support)
set_source_files_properties(support/paths.cpp PROPERTIES COMPILE_DEFINITIONS
  "TENON_TEST_DATA=\"${PROJECT_SOURCE_DIR}/tests/data\";TENON_PLUGIN_DIR=\"${PROJECT_BINARY_DIR}/plugins\";TENON_BIN_DIR=\"${PROJECT_BINARY_DIR}/bin\"")
target_link_libraries(tenon_test_main PUBLIC doctest::doctest)
target_compile_features(tenon_test_main PUBLIC cxx_std_20)

# Unit tests load plug-ins from their files, too.
add_custom_target(unit_tests)
get_property(plugins GLOBAL PROPERTY TENON_BUILTIN_PLUGINS)
add_dependencies(unit_tests ${plugins})

add_subdirectory(unit)
add_subdirectory(bench EXCLUDE_FROM_ALL)
foreach(dir abi integration tool cluster fuzz examples plugins swap soak compat package)
  add_subdirectory(${dir})
endforeach()
