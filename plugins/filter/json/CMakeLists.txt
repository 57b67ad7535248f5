# The grammar is that of tenon.filter.sql92, and tenon::proto has the compiled part of Boost.JSON and fastjson's dialect.
tenon_library(filter_json LAYER 4
  PUBLIC tenon::plugin tenon::filter_sql92
  PRIVATE tenon::base tenon::proto
  SOURCES src/path.cpp src/picker.cpp src/query.cpp)
target_include_directories(tenon_filter_json INTERFACE src)
tenon_add_builtin_plugin(tenon.filter.json
  LIB tenon::filter_json ENTRY src/entry.cpp ENTRY_SYMBOL tenon_entry_filter_json)
