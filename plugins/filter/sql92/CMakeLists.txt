tenon_library(filter_sql92 LAYER 3
  PUBLIC tenon::plugin
  PRIVATE tenon::base tenon::proto
  EXTERNAL_PRIVATE tenon_ext_pegtl
  SOURCES
    src/builder.cpp
    src/compile.cpp
    src/like.cpp
    src/program.cpp
    src/token.cpp
    src/value.cpp
  ALONE src/token.cpp)
target_include_directories(tenon_filter_sql92 INTERFACE src)
tenon_add_builtin_plugin(tenon.filter.sql92
  LIB tenon::filter_sql92 ENTRY src/filter_sql92.cpp ENTRY_SYMBOL tenon_entry_filter_sql92
  LINK tenon::proto)
