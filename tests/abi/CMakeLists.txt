# The binary interface: layout against the baseline, headers in every language, inline helpers.
set(abi_names types entry host storage_types storage storage_host replication queue_selector queue_allocator filter txn_check
  service interceptor storage_wrapper channel feature_types inspector feature)
set(layout ${CMAKE_CURRENT_BINARY_DIR}/layout.c)
list(TRANSFORM abi_names PREPEND ${PROJECT_SOURCE_DIR}/api/include/tenon/abi/ OUTPUT_VARIABLE abi_headers)
list(TRANSFORM abi_headers APPEND .h)
add_custom_command(OUTPUT ${layout}
  COMMAND ${CMAKE_COMMAND} -DINCLUDE=${PROJECT_SOURCE_DIR}/api/include -DOUTPUT=${layout} -P ${PROJECT_SOURCE_DIR}/api/abi/layout.cmake
  DEPENDS ${PROJECT_SOURCE_DIR}/api/abi/layout.cmake ${abi_headers})
add_library(abi_layout_text STATIC ${layout})
set_target_properties(abi_layout_text PROPERTIES C_STANDARD 11)
target_link_libraries(abi_layout_text PRIVATE tenon::api)

add_executable(abi_print_layout print_layout.c)
target_link_libraries(abi_print_layout PRIVATE abi_layout_text)
set_target_properties(abi_print_layout PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

tenon_test(abi_layout
  SOURCES helpers_test.cpp layout_check.cpp layout_test.cpp
  LINK tenon::api tenon::plugin abi_layout_text)
target_compile_definitions(abi_layout PRIVATE TENON_ABI_BASELINES="${PROJECT_SOURCE_DIR}/api/abi/baseline")

# With the compiler of the build and, where it is installed, the other one.
set(c_compilers ${CMAKE_C_COMPILER})
set(cxx_compilers ${CMAKE_CXX_COMPILER})
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  find_program(TENON_OTHER_C NAMES clang-19 clang)
  find_program(TENON_OTHER_CXX NAMES clang++-19 clang++)
else()
  find_program(TENON_OTHER_C NAMES gcc)
  find_program(TENON_OTHER_CXX NAMES g++)
endif()
if(TENON_OTHER_C AND TENON_OTHER_CXX)
  list(APPEND c_compilers ${TENON_OTHER_C})
  list(APPEND cxx_compilers ${TENON_OTHER_CXX})
endif()
list(JOIN c_compilers " " c_compilers)
list(JOIN cxx_compilers " " cxx_compilers)
add_test(NAME abi_compile_matrix COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/compile_matrix.sh
  ${PROJECT_SOURCE_DIR} "${c_compilers}" "${cxx_compilers}")
set_tests_properties(abi_compile_matrix PROPERTIES TIMEOUT 300)

if(TENON_CARGO)
  cmake_path(REPLACE_FILENAME TENON_CARGO rustc OUTPUT_VARIABLE rustc)
  add_test(NAME abi_rust_bindings COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/rust_bindings.py ${rustc} ${CMAKE_C_COMPILER})
endif()
