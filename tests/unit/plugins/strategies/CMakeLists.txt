tenon_test(unit_plugin_strategies
  SOURCES allocator_test.cpp filter_tag_test.cpp selector_test.cpp txn_default_test.cpp
  ALONE selector_test.cpp
  LINK
    tenon::config
    tenon::host
    tenon::proto
    tenon::allocator_consistent_hash
    tenon::txn_default
    tenon::plugin_static_txn_default
    tenon::plugin_static_filter_tag
    tenon::plugin_static_selector_round_robin
    tenon::plugin_static_selector_hash
    tenon::plugin_static_selector_random
    tenon::plugin_static_selector_latency
    tenon::plugin_static_selector_least_in_flight
    tenon::plugin_static_allocator_averagely
    tenon::plugin_static_allocator_balanced
    tenon::plugin_static_allocator_circle
    tenon::plugin_static_allocator_consistent_hash
    tenon::plugin_static_allocator_config
    tenon::plugin_static_allocator_machine_room
    tenon::plugin_static_allocator_machine_room_nearby)
