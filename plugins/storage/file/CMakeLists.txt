tenon_library(store_file LAYER 5
  PUBLIC tenon::base tenon::proto tenon::plugin tenon::store_common tenon::store_format
  SOURCES
    # What appends, dispatch and reads call comes first, so that it shares one batch of a unity build.
    src/write/appender.cpp
    src/write/appender_batch.cpp
    src/write/appender_light.cpp
    src/write/appender_run.cpp
    src/write/batch_notes.cpp
    src/log/block_sums.cpp
    src/log/commit_log.cpp
    src/log/commit_log_buffered.cpp
    src/log/commit_log_raw.cpp
    src/log/commit_log_write.cpp
    src/queue/consume_queue.cpp
    src/queue/consume_queue_batch.cpp
    src/queue/consume_queue_ext.cpp
    src/write/dispatcher.cpp
    src/write/dispatcher_lower_offset.cpp
    src/write/flusher.cpp
    src/write/helper.cpp
    src/index/index_file.cpp
    src/write/indexer.cpp
    src/integrity/integrity.cpp
    src/base/io.cpp
    src/index/key_index.cpp
    src/base/mapped_file.cpp
    src/queue/origin_journal.cpp
    src/base/page_run.cpp
    src/log/pending_sums.cpp
    src/integrity/queue_entries.cpp
    src/queue/queue_files.cpp
    src/queue/queue_files_read.cpp
    src/queue/queue_mappings.cpp
    src/queue/queue_table.cpp
    src/store_inner_batch.cpp
    src/store_read.cpp
    src/base/read_ahead.cpp
    src/store_scrub.cpp
    src/store_search.cpp
    src/log/write_buffer.cpp

    src/write/dispatcher_deletions.cpp
    src/write/dispatcher_rebuild.cpp
    src/queue/entries_ahead.cpp
    src/queue/file_sums.cpp
    src/write/flusher_manifest.cpp
    src/write/flusher_queues.cpp
    src/index/index_mark.cpp
    src/index/key_index_check.cpp
    src/base/layout.cpp
    src/recovery/log_tail.cpp
    src/recovery/lost_segments.cpp
    src/integrity/manifest_file.cpp
    src/base/markers.cpp
    src/base/options.cpp
    src/write/queue_keeper.cpp
    src/queue/queue_survey.cpp
    src/recovery/recovery.cpp
    src/recovery/recovery_entries.cpp
    src/recovery/recovery_manifest.cpp
    src/recovery/rewrite.cpp
    src/integrity/scrubber.cpp
    src/log/segment_age.cpp
    src/log/segment_reader.cpp
    src/store.cpp
    src/store_lmq_deletion.cpp
    src/store_origins.cpp
    src/store_replica.cpp
    src/store_retention.cpp
    src/write/sync_delay.cpp
    src/base/trash.cpp
    src/queue/write_behind.cpp)
tenon_add_builtin_plugin(tenon.store.file LIB tenon::store_file ENTRY src/entry.cpp ENTRY_SYMBOL tenon_entry_store_file)
target_include_directories(tenon_plugin_store_file PRIVATE src)
target_include_directories(tenon_plugin_static_store_file PRIVATE src)
