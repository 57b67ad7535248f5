// The files of a store, for the constructors of those who work on them. Each keeps only what it needs.
#pragma once

#include "checkpoint_file.h"
#include "commit_log.h"
#include "integrity.h"
#include "key_index.h"
#include "manifest_file.h"
#include "options.h"
#include "origin_journal.h"
#include "queue_table.h"
#include "store_status.h"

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
