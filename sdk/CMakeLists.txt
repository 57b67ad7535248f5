# The client SDK: libtenon. One set of objects, linked twice: static for this project's own programs and tests, shared with
# everything else hidden for applications.
tenon_library(sdk_static LAYER 4
  PRIVATE tenon::net tenon::proto tenon::config tenon::base tenon::host_loader tenon::api
  ALONE src/c/c_pull.cpp # the plug-in ABI, which other sources include, has another struct tenon_pull
  SOURCES
    src/admin/admin.cpp
    src/admin/admin_calls.cpp
    src/admin/admin_group.cpp
    src/c/c_admin.cpp
    src/c/c_client.cpp
    src/c/c_consumer.cpp
    src/c/c_hooks.cpp
    src/c/c_message.cpp
    src/c/c_monitor.cpp
    src/c/c_producer.cpp
    src/c/c_pull.cpp
    src/c/c_send.cpp
    src/c/c_transaction.cpp
    src/client/blocking.cpp
    src/client/calls.cpp
    src/client/client.cpp
    src/client/client_config.cpp
    src/client/client_core.cpp
    src/client/credentials.cpp
    src/client/events.cpp
    src/client/hooked_rpc.cpp
    src/client/identity.cpp
    src/client/name_server_url.cpp
    src/client/name_space.cpp
    src/client/plugins.cpp
    src/client/result.cpp
    src/client/routes.cpp
    src/client/scheduler.cpp
    src/client/serial_worker.cpp
    src/client/server_requests.cpp
    src/client/signing_rpc.cpp
    src/client/statistics.cpp
    src/client/topic_info.cpp
    src/client/trace.cpp
    src/consumer/assignment_wire.cpp
    src/consumer/consume.cpp
    src/consumer/consumer_core.cpp
    src/consumer/listener_pool.cpp
    src/consumer/local_offsets.cpp
    src/consumer/observed_call.cpp
    src/consumer/orderly.cpp
    src/consumer/poller.cpp
    src/consumer/process_queue.cpp
    src/consumer/pull_consumer.cpp
    src/consumer/pull_loop.cpp
    src/consumer/offsets.cpp
    src/consumer/push_consumer.cpp
    src/consumer/rebalance.cpp
    src/message/message_text.cpp
    src/message/message_view.cpp
    src/message/validate.cpp
    src/producer/commits.cpp
    src/producer/latency_faults.cpp
    src/producer/producer.cpp
    src/producer/producer_core.cpp
    src/producer/producer_end.cpp
    src/producer/request_reply.cpp
    src/producer/retry.cpp
    src/producer/send_attempt.cpp
    src/producer/send_batch.cpp
    src/producer/send_header.cpp
    src/producer/send_hooks.cpp
    src/producer/send_op.cpp
    src/producer/send_ref.cpp
    src/producer/transaction.cpp
    src/producer/transaction_core.cpp
    src/client/client_heartbeat.cpp
    src/client/client_probes.cpp
    src/client/absences.cpp
    src/client/failover.cpp
    src/producer/send_failover.cpp
    src/producer/auto_batch.cpp
    src/producer/batcher.cpp
    src/producer/batcher_send.cpp
    src/c/c_pop.cpp
    src/pop/pop_consumer.cpp
    src/pop/pop_core.cpp
    src/pop/pop_settle.cpp
    src/pop/pop_wire.cpp
  HEADERS
    include/tenon/client.h
    include/tenon/client_admin.h
    include/tenon/client_hooks.h
    include/tenon/client_monitor.h
    include/tenon/client_pop.h
    include/tenon/client_pull.h
    include/tenon/client_push.h
    include/tenon/client_send.h
    include/tenon/client_transaction.h
    include/tenon/sdk.h
    include/tenon/sdk/admin.h
    include/tenon/sdk/client.h
    include/tenon/sdk/credentials.h
    include/tenon/sdk/events.h
    include/tenon/sdk/export.h
    include/tenon/sdk/function.h
    include/tenon/sdk/hooks.h
    include/tenon/sdk/message.h
    include/tenon/sdk/pop_consumer.h
    include/tenon/sdk/producer.h
    include/tenon/sdk/pull_consumer.h
    include/tenon/sdk/push_consumer.h
    include/tenon/sdk/result.h
    include/tenon/sdk/statistics.h
    include/tenon/sdk/task.h
    include/tenon/sdk/tls.h
    include/tenon/sdk/transaction.h)
set_source_files_properties(src/c/c_client.cpp PROPERTIES COMPILE_DEFINITIONS TENON_SDK_VERSION="${PROJECT_VERSION}")

# libtenon.so: the same objects, everything hidden except the API, own SONAME.
# Raise it when a C++ type or function of a release changes, and with it TENON_CXX in the version scripts and the Debian package's name.
set(sdk_soversion 2)
add_library(tenon_sdk SHARED src/client/version.cpp)
# The names of the package, for projects that have the sources in them.
add_library(tenon::client ALIAS tenon_sdk)
add_library(tenon::client_static ALIAS tenon_sdk_static)
tenon_compile_options(tenon_sdk)
target_link_libraries(tenon_sdk PRIVATE $<LINK_LIBRARY:WHOLE_ARCHIVE,tenon_sdk_static>)
target_include_directories(tenon_sdk PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>)
target_link_options(tenon_sdk PRIVATE LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/libtenon.map)
# A thread that waits for the resolver may outlive every client.
target_link_options(tenon_sdk PRIVATE LINKER:-z,nodelete)
set_target_properties(tenon_sdk PROPERTIES OUTPUT_NAME tenon SOVERSION ${sdk_soversion}
  EXPORT_NAME client LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/libtenon.map LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
get_target_property(sdk_headers tenon_sdk_static HEADER_SET_HEADERS)
target_sources(tenon_sdk PUBLIC FILE_SET HEADERS BASE_DIRS include FILES ${sdk_headers})

# libtenon.a for applications: our libraries in one archive, only the API visible; what is foreign is named in the package.
set(bundle ${PROJECT_BINARY_DIR}/lib/libtenon.a)
set(bundle_objcopy ${CMAKE_OBJCOPY})
if(NOT CMAKE_OBJCOPY OR TENON_SANITIZE OR TENON_FUZZ)
  set(bundle_objcopy -)
endif()
add_custom_command(OUTPUT ${bundle}
  COMMAND ${CMAKE_COMMAND} -E rm -f ${bundle}
  COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/cmake/bundle.sh ${CMAKE_CXX_COMPILER} ${bundle_objcopy} ${CMAKE_AR} ${bundle}
    $<TARGET_FILE:tenon_sdk_static> $<TARGET_FILE:tenon_net> $<TARGET_FILE:tenon_tls> $<TARGET_FILE:tenon_host_loader> $<TARGET_FILE:tenon_config> $<TARGET_FILE:tenon_proto> $<TARGET_FILE:tenon_base>
    $<TARGET_FILE:tenon_asio>
  DEPENDS tenon_sdk_static tenon_net tenon_tls tenon_host_loader tenon_config tenon_proto tenon_base tenon_asio cmake/bundle.sh
  VERBATIM)
add_custom_target(tenon_sdk_bundle ALL DEPENDS ${bundle})

# The package: find_package(tenon) gives tenon::client, tenon::client_static, tenon::testing; pkg-config tenon-client, tenon-client-cpp, tenon-testing.
file(RELATIVE_PATH TENON_CLIENT_PC_PREFIX /x/${CMAKE_INSTALL_LIBDIR}/pkgconfig /x)
string(REGEX REPLACE "/$" "" TENON_CLIENT_PC_PREFIX "${TENON_CLIENT_PC_PREFIX}")
# libtenon.a needs the very version of fmt that it was compiled with, so a shared one is named by its SONAME.
file(REAL_PATH ${TENON_FMT} TENON_CLIENT_FMT)
string(REGEX REPLACE ".*/(libfmt\\.so\\.[0-9]+)[.0-9]*$" "-l:\\1" TENON_CLIENT_FMT "${TENON_CLIENT_FMT}")
string(REGEX REPLACE "^-l:" "" TENON_CLIENT_FMT_FILE "${TENON_CLIENT_FMT}")
cmake_path(GET TENON_CLIENT_FMT_FILE FILENAME TENON_CLIENT_FMT_FILE)
configure_file(cmake/tenonClient.cmake.in ${CMAKE_CURRENT_BINARY_DIR}/tenonClient.cmake @ONLY)
configure_file(cmake/tenon-client.pc.in ${CMAKE_CURRENT_BINARY_DIR}/tenon-client.pc @ONLY)
configure_file(cmake/tenon-client-cpp.pc.in ${CMAKE_CURRENT_BINARY_DIR}/tenon-client-cpp.pc @ONLY)
configure_file(cmake/tenon-testing.pc.in ${CMAKE_CURRENT_BINARY_DIR}/tenon-testing.pc @ONLY)
install(TARGETS tenon_sdk EXPORT tenonClientTargets
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT tenon_client
  FILE_SET HEADERS COMPONENT tenon_client)
install(EXPORT tenonClientTargets NAMESPACE tenon:: DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/tenon COMPONENT tenon_client)
install(FILES ${bundle} DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT tenon_client)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tenonClient.cmake DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/tenon COMPONENT tenon_client)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tenon-client.pc ${CMAKE_CURRENT_BINARY_DIR}/tenon-client-cpp.pc
  ${CMAKE_CURRENT_BINARY_DIR}/tenon-testing.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT tenon_client)

add_subdirectory(testing)
if(PROJECT_IS_TOP_LEVEL)
  add_subdirectory(examples)
endif()
