tenon_library(txn_default LAYER 3
  PUBLIC tenon::plugin
  SOURCES src/stock_options.cpp src/stock_rules.cpp)
target_include_directories(tenon_txn_default INTERFACE src)
tenon_add_builtin_plugin(tenon.txn.default
  LIB tenon::txn_default ENTRY src/txn_default.cpp ENTRY_SYMBOL tenon_entry_txn_default)
