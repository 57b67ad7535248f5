# Tests of internals include the private headers; fake_cluster answers like a small cluster without sockets.
tenon_test(unit_sdk
  SOURCES
    allocation_test.cpp
    blocking_test.cpp
    broadcasting_test.cpp
    checklist_test.cpp
    client_config_test.cpp
    client_test.cpp
    consumer_test.cpp
    credentials_test.cpp
    failover_test.cpp
    failure_matrix_test.cpp
    fake_cluster.cpp
    hooks_test.cpp
    identity_test.cpp
    latency_faults_test.cpp
    listener_pool_test.cpp
    message_text_test.cpp
    name_server_url_test.cpp
    name_space_test.cpp
    orderly_test.cpp
    process_queue_test.cpp
    pull_consumer_test.cpp
    producer_test.cpp
    public_types_test.cpp
    request_reply_test.cpp
    retry_test.cpp
    rpc_hook_test.cpp
    scheduler_test.cpp
    socket_test.cpp
    stop_test.cpp
    strategies_test.cpp
    switch_test.cpp
    topic_info_test.cpp
    transaction_test.cpp
    traps_test.cpp
    validate_test.cpp
  OWN Fixture Sender kQueueA kQueueB
  LINK tenon::sdk_static tenon::net tenon::proto tenon::host tenon::base)
target_include_directories(unit_sdk PRIVATE ${PROJECT_SOURCE_DIR}/sdk/src)

# Strategies in files, as users have them.
foreach(strategy selector_hash selector_latency selector_least_in_flight selector_random selector_round_robin allocator_averagely allocator_balanced
                 allocator_circle allocator_config allocator_consistent_hash allocator_machine_room allocator_machine_room_nearby)
  add_dependencies(unit_sdk tenon_plugin_${strategy})
endforeach()
block(SCOPE_FOR VARIABLES)
  set(TENON_PLUGIN_OUTPUT_DIR ${PROJECT_BINARY_DIR}/tests/plugins)
  set(TENON_PLUGIN_INSTALL_DIR "")
  tenon_add_plugin(org.example.last-queue ${PROJECT_SOURCE_DIR}/tests/examples/plugin_min/last_queue.c)
endblock()
add_dependencies(unit_sdk tenon_plugin_org_example_last_queue)
