# Applications of the installed package; EXAMPLES is sdk/examples.
cmake_minimum_required(VERSION 3.25)
project(app LANGUAGES CXX)
find_package(OpenSSL REQUIRED)
configure_file(${EXAMPLES}/send.cpp app.cpp COPYONLY)
# [package]
find_package(tenon 1.0 REQUIRED)
add_executable(app app.cpp)
target_link_libraries(app PRIVATE tenon::client)
# [/package]
get_target_property(ssl tenon::dependency_ssl INTERFACE_LINK_LIBRARIES)
get_target_property(lz4 tenon::dependency_lz4 INTERFACE_LINK_LIBRARIES)
if(NOT ssl STREQUAL "OpenSSL::SSL" OR NOT EXISTS "${lz4}")
  message(FATAL_ERROR "tenon::client_static must use the application's targets, and find the other libraries: ${ssl}, ${lz4}")
endif()
foreach(name send_async monitor)
  add_executable(${name} ${EXAMPLES}/${name}.cpp)
  target_link_libraries(${name} PRIVATE tenon::client)
endforeach()
add_executable(send_static ${EXAMPLES}/send.cpp)
# The application has targets of its own that are named like libraries which ours needs.
file(CONFIGURE OUTPUT own.cpp CONTENT "namespace own { int version() { return 11; } }\n")
foreach(name fmt zstd crypto)
  add_library(${name} STATIC ${CMAKE_CURRENT_BINARY_DIR}/own.cpp)
endforeach()
target_link_libraries(send_static PRIVATE fmt tenon::client_static)
add_executable(tested tested.cpp)
# [test]
target_link_libraries(tested PRIVATE tenon::client tenon::testing)
# [/test]

# Applications with a Boost and an spdlog of their own: with Boost in another namespace, and with the very names that the
# library's own Boost has, compiled differently.
find_package(Threads REQUIRED)
find_library(SPDLOG spdlog REQUIRED)
find_library(FMT fmt REQUIRED)
foreach(form shared static)
  add_executable(foreign_${form} foreign.cpp)
  target_compile_definitions(foreign_${form} PRIVATE SPDLOG_COMPILED_LIB SPDLOG_SHARED_LIB SPDLOG_FMT_EXTERNAL)
  target_link_libraries(foreign_${form} PRIVATE ${SPDLOG} ${FMT} Threads::Threads)
endforeach()
find_path(BOOST_INCLUDE boost/config.hpp REQUIRED)
file(CREATE_LINK ${BOOST_INCLUDE}/boost ${CMAKE_CURRENT_BINARY_DIR}/another_boost SYMBOLIC) # for computed #includes
target_include_directories(foreign_shared SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_compile_definitions(foreign_shared PRIVATE boost=another_boost)
target_link_libraries(foreign_shared PRIVATE tenon::client)
target_link_options(foreign_static PRIVATE LINKER:--warn-common,--fatal-warnings)
target_link_libraries(foreign_static PRIVATE tenon::client_static)
