tenon_library(replication_classic LAYER 4
  PUBLIC tenon::asio tenon::base tenon::plugin tenon::replication_common tenon::tls_stream
  PRIVATE tenon::proto
  SOURCES
    src/wire.cpp
    src/address.cpp
    src/options.cpp
    src/local_log.cpp
    src/remote_log.cpp
    src/divergence.cpp
    src/thread.cpp
    src/master.cpp
    src/replica.cpp
    src/replicator.cpp
    src/channel.cpp
    src/waiter.cpp)
target_include_directories(tenon_replication_classic INTERFACE src)
tenon_add_builtin_plugin(tenon.replication.async
  LIB tenon::replication_classic ENTRY src/async.cpp ENTRY_SYMBOL tenon_entry_replication_async)
tenon_add_builtin_plugin(tenon.replication.sync
  LIB tenon::replication_classic ENTRY src/sync.cpp ENTRY_SYMBOL tenon_entry_replication_sync)
