# What an author of plug-ins uses: the conformance kit, the templates and the examples.
if(TENON_FUZZ)
  return()
endif()

set(TENON_PLUGIN_OUTPUT_DIR ${PROJECT_BINARY_DIR}/tests/plugins)
set(TENON_PLUGIN_INSTALL_DIR "")
tenon_add_plugin(test.saboteur saboteur.c LINK Threads::Threads ${CMAKE_DL_LIBS})
tenon_compile_options(tenon_plugin_test_saboteur)
tenon_add_plugin(test.watcher watcher.c)
tenon_compile_options(tenon_plugin_test_watcher)
tenon_add_plugin(test.options options.cpp)
tenon_compile_options(tenon_plugin_test_options)
tenon_add_plugin(test.naive naive_replication.cpp LINK Threads::Threads)
tenon_compile_options(tenon_plugin_test_naive)
foreach(kind parking blocking)
  tenon_add_plugin(test.${kind} slow_store.cpp LINK Threads::Threads)
  tenon_compile_options(tenon_plugin_test_${kind})
  target_compile_definitions(tenon_plugin_test_${kind} PRIVATE TENON_TEST_PARKS=$<IF:$<STREQUAL:${kind},parking>,true,false>)
endforeach()

# A program with a sanitizer cannot share a process with what these tests compile without.
if(TENON_SANITIZE)
  return()
endif()

add_test(NAME plugins_feature COMMAND ${TENON_PYTHON_MODULE} tests.plugins.own_feature --bin ${PROJECT_BINARY_DIR}/bin)
set_tests_properties(plugins_feature PROPERTIES TIMEOUT 900 LABELS integration)

set(cases Conformance Broken Scaffold Templates OwnType)
if(TENON_CARGO)
  list(APPEND cases Rust)
endif()
foreach(case IN LISTS cases)
  string(TOLOWER ${case} name)
  add_test(NAME plugins_${name} COMMAND ${TENON_PYTHON_MODULE} tests.plugins.authors ${case})
  set_tests_properties(plugins_${name} PROPERTIES TIMEOUT 900 LABELS integration ENVIRONMENT TENON_BUILD=${PROJECT_BINARY_DIR})
endforeach()
set_tests_properties(plugins_templates PROPERTIES COST 1000) # the longest starts first
