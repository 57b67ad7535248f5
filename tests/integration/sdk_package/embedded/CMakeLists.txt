# A project that fetches Tenon from the git repository TENON_URL.
cmake_minimum_required(VERSION 3.25)
project(embedded LANGUAGES C CXX)
# It has an fmt of its own, whose headers and library are not Tenon's.
file(CONFIGURE OUTPUT own/fmt/format.h CONTENT "#error the application's fmt\n")
add_library(fmt INTERFACE)
add_library(fmt::fmt ALIAS fmt)
target_include_directories(fmt INTERFACE ${CMAKE_CURRENT_BINARY_DIR}/own)
# [embedded]
include(FetchContent)
FetchContent_Declare(tenon GIT_REPOSITORY ${TENON_URL} GIT_TAG main)
FetchContent_MakeAvailable(tenon)
# [/embedded]
add_executable(app ${EXAMPLES}/send.cpp)
target_link_libraries(app PRIVATE tenon::client)
add_executable(app_static ${EXAMPLES}/send.cpp)
target_link_libraries(app_static PRIVATE fmt tenon::client_static)
add_executable(monitor ${EXAMPLES}/monitor.cpp)
target_link_libraries(monitor PRIVATE tenon::client)
add_executable(app_test EXCLUDE_FROM_ALL ../tested.cpp)
target_link_libraries(app_test PRIVATE tenon::client tenon::testing)
tenon_add_plugin(org.example.last-queue ../../../examples/plugin_min/last_queue.c)
