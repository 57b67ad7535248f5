// The files of a store, for the constructors of those who work on them. Each keeps only what it needs.
#pragma once

#include "base/options.h"
#include "base/store_status.h"
#include "index/key_index.h"
#include "integrity/checkpoint_file.h"
#include "integrity/integrity.h"
#include "integrity/manifest_file.h"
#include "log/commit_log.h"
#include "queue/origin_journal.h"
#include "queue/queue_table.h"

#include "tenon/store/host_services.h"

namespace tenon::store_file {

struct Parts {
  const store::HostServices& host;
  const Options& options;
  StoreStatus& status;
  CommitLog& log;
  QueueTable& queues;
  KeyIndex& index;
  OriginJournal& origins;
  Integrity& integrity;
  CheckpointFile& checkpoint;
  ManifestFile& manifest;
};

}  // namespace tenon::store_file
