tenon_library(txn_http LAYER 4 COLD
  PUBLIC tenon::plugin tenon::txn_default tenon::base tenon::net tenon::proto
  EXTERNAL_PRIVATE OpenSSL::Crypto
  SOURCES src/endpoint.cpp src/exchange.cpp src/schedule.cpp src/target.cpp)
target_include_directories(tenon_txn_http INTERFACE src)
tenon_add_builtin_plugin(tenon.txn.http LIB tenon::txn_http ENTRY src/entry.cpp ENTRY_SYMBOL tenon_entry_txn_http)
