tenon_test(unit_dedup
  SOURCES dedup_test.cpp window_test.cpp
  LINK broker_harness tenon::feature_dedup tenon::plugin_static_feature_dedup tenon::plugin_static_store_memory)
