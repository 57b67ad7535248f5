tenon_test(unit_plugin_filter_sql92
  SOURCES alloc_test.cpp extended_test.cpp golden_test.cpp limits_test.cpp plugin_test.cpp
  LINK
    tenon::config
    tenon::host
    tenon::proto
    tenon::filter_sql92
    tenon::plugin_static_filter_sql92)
