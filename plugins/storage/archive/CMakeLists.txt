include(bucket.cmake)

tenon_library(archive_format LAYER 4
  PUBLIC tenon::archive_bucket tenon::proto tenon::store_common
  EXTERNAL_PRIVATE ${TENON_ZSTD}
  SOURCES src/catalog.cpp src/codec.cpp src/inventory.cpp src/marker_notes.cpp src/object.cpp src/positions.cpp
  HEADERS include/tenon/archive/catalog.h include/tenon/archive/inventory.h include/tenon/archive/object.h
    include/tenon/archive/marker_notes.h include/tenon/archive/positions.h)

tenon_library(archive LAYER 5
  PUBLIC tenon::archive_format tenon::feature_common
  EXTERNAL_PRIVATE OpenSSL::Crypto
  SOURCES
    src/cache.cpp
    src/flush.cpp
    src/jobs.cpp
    src/keyed_sends.cpp
    src/losses.cpp
    src/markers.cpp
    src/merge.cpp
    src/merge_jobs.cpp
    src/mount.cpp
    src/options.cpp
    src/output.cpp
    src/overdue.cpp
    src/ownership.cpp
    src/policy.cpp
    src/read_position.cpp
    src/read_queue.cpp
    src/read_search.cpp
    src/repair.cpp
    src/report.cpp
    src/service.cpp
    src/spill.cpp
    src/topics.cpp
    src/unread.cpp
    src/upload.cpp
    src/upload_jobs.cpp
    src/writer.cpp)
tenon_add_builtin_plugin(tenon.archive
  LIB tenon::archive ENTRY src/entry.cpp ENTRY_SYMBOL tenon_entry_archive)
