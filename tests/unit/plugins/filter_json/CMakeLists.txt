tenon_test(unit_plugin_filter_json SOURCES query_test.cpp LINK tenon::filter_json tenon::base)
