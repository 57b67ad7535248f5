#include "tenon/store_tool/repair.h"

#include "checksums.h"
#include "light_entries.h"

#include "tenon/base/cut_mark.h"
#include "tenon/proto/cut_tail.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/store/light_queues.h"
#include "tenon/store/record.h"
#include "tenon/store_format/names.h"
#include "tenon/store_tool/build.h"
#include "tenon/store_tool/log_walk.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <memory>
#include <set>

#include <fcntl.h>
#include <unistd.h>

namespace tenon::store_tool {

namespace fs = std::filesystem;

namespace {

constexpr std::uint64_t kCopyBytes = 1u << 20;

/// To another disk. The data goes, holes stay.
Result<> copy_file(const std::string& from, const std::string& to) {
  TENON_TRY(const auto source, ReadFile::open(from));
  const auto bytes = source->bytes();
  TENON_TRY(const OpenFile target, OpenFile::open(to, bytes.size()));
  const std::uint64_t end = source->data_end(0, bytes.size());
  for (std::uint64_t at = 0; at < end; at += kCopyBytes) {
    TENON_TRY(target.write(at, bytes.subspan(at, std::min(kCopyBytes, end - at))));
  }
  return target.sync();
}

Result<> move_path(const std::string& from, const std::string& to) {
  std::error_code ec;
  if (!fs::exists(from, ec)) {
    return ok();
  }
  TENON_TRY(make_folders(fs::path(to).parent_path().string()));
  fs::rename(from, to, ec);
  if (ec == std::errc::cross_device_link) {  // a log on a disk of its own
    TENON_TRY(copy_file(from, to));
    fs::remove(from, ec);
  }
  return ec ? Result<>(os_error("move " + from + " to " + to, ec.value())) : Result<>(ok());
}

/// Trap: the log may say anything, and a topic becomes a path here.
bool has_queue(const proto::MessageView& m) {
  return store::has_queue_entry(m.sys_flag) && store::is_readable_topic(m.topic) &&
         m.queue_id >= 0 && m.queue_offset >= 0 && m.queue_offset <= store_format::kQueueOffsetMax;
}

/// One repair that is applied.
class Work {
 public:
  Work(const Folder& folder, const RepairOptions& options, RepairPlan& plan)
      : folder_(folder),
        options_(options),
        plan_(plan),
        root_(folder.root()),
        side_(root_ + "/repair-" + store_format::index_name_of(options.wall_ms, {})),
        index_(side_ + "/new/index", folder.index_shape(), options.wall_ms) {}

  /// Writes everything new below the side folder; nothing of it stays after a failure.
  Result<> build();
  /// Puts it into its place.
  Result<> swap();

 private:
  Result<> write_new();
  Result<> keep_expired(const QueueKey& key, QueueBuilder& builder) const;
  Result<> keep_damaged(const QueueKey& key, std::uint64_t phys, std::int64_t offset);
  Result<> add(const proto::MessageView& m);
  Result<> put(const QueueKey& key, const PlacedUnit& placed);
  bool may_shorten() const;
  Result<> cut_log();
  Result<> follow_end() const;
  Result<> cut_file(std::uint64_t at, const std::string& path);
  store_format::Checkpoint new_checkpoint() const;

  const Folder& folder_;
  const RepairOptions& options_;
  RepairPlan& plan_;
  std::string root_;
  std::string side_;
  std::map<QueueKey, std::unique_ptr<QueueBuilder>> queues_{};
  std::map<QueueKey, std::span<const PlacedUnit>> damaged_{};  ///< units that are still to be kept
  /// Whose entry points at a damaged record. That counts for more than what the record says.
  std::map<std::uint64_t, const QueueKey*> owners_{};
  IndexBuilder index_;
  std::uint64_t end_ = plan_.found.cut ? plan_.found.cut->at : plan_.found.log_end;
  std::int64_t last_store_ms_ = 0;
};

/// The units of records that the log does not have any more stay: they carry the queue's position.
Result<> Work::keep_expired(const QueueKey& key, QueueBuilder& builder) const {
  const QueueFiles* files = folder_.find_queue(key.first, key.second);
  const auto state = plan_.found.queues.find(key);
  if (files == nullptr || state == plan_.found.queues.end()) {
    return ok();
  }
  const QueueState& s = state->second;
  const std::int64_t per_file = files->number_at(folder_.queue_file_bytes(files->type));
  if (s.in_log && s.log_first - offset_of(*files, s.expired_end) > per_file) {
    return ok();
  }
  for (std::int64_t number = s.file_begin; number < s.expired_end; ++number) {
    if (const auto placed = unit_at(*files, number)) {
      TENON_TRY(builder.put(*placed));
    }
  }
  return ok();
}

/// The units of damaged records before phys, up to that offset: a damaged message is not skipped.
Result<> Work::keep_damaged(const QueueKey& key, std::uint64_t phys, std::int64_t offset) {
  const auto found = damaged_.find(key);
  if (found == damaged_.end()) {
    return ok();
  }
  for (auto& units = found->second; !units.empty() && units[0].unit.phys < phys;
       units = units.subspan(1)) {
    TENON_TRY(units[0].offset <= offset ? queues_.at(key)->put(units[0]) : ok());
  }
  return ok();
}

Result<> Work::add(const proto::MessageView& m) {
  last_store_ms_ = std::max(last_store_ms_, m.store_ms);
  if (plan_.index) {
    TENON_TRY(index_.add(m));
  }
  if (!has_queue(m)) {
    return ok();
  }
  const store_format::Unit unit{static_cast<std::uint64_t>(m.phys_offset),
                                static_cast<std::uint32_t>(m.total_bytes),
                                options_.inspect.delays.tags_code(m)};
  const QueueKey key(std::string(m.topic), static_cast<std::uint32_t>(m.queue_id));
  if (const auto owner = owners_.find(unit.phys); owner != owners_.end() && *owner->second != key) {
    return ok();
  }
  const QueueType type = folder_.type_of(m.topic);
  const PlacedUnit placed{unit, m.queue_offset, offsets_taken_by(m, type), m.store_ms};
  Result<> done = ok();
  if (type == QueueType::kSimple && proto::inner_message_count(m) > 0) {
    for_each_part(placed, proto::PlainEntries(m).bytes(), [&](const PlacedUnit& part) {
      if (done) {
        done = put(key, part);
      }
    });
  } else {
    done = put(key, placed);
  }
  for_each_light_entry(m, [&](std::string_view name, std::int64_t offset) {
    auto entered =
        done ? put(QueueKey(std::string(name), store::kLightQueueId), {unit, offset}) : ok();
    // A broker without light queues keeps what a producer claims, be it any offset.
    if (!entered && entered.error().code != Errc::kCorrupt) {
      done = std::move(entered);
    }
  });
  return done;
}

/// Into a queue that is made anew; others stay as they are.
Result<> Work::put(const QueueKey& key, const PlacedUnit& placed) {
  const auto queue = queues_.find(key);
  if (queue == queues_.end() || folder_.origins().hides(key.first, key.second, placed.unit.phys) ||
      placed.offset > store_format::kQueueOffsetMax) {
    return ok();
  }
  const auto state = plan_.found.queues.find(key);
  const bool earlier_life =
      state != plan_.found.queues.end() && placed.unit.phys < state->second.restart;
  if (earlier_life) {
    return ok();
  }
  TENON_TRY(keep_damaged(key, placed.unit.phys, placed.offset - 1));
  TENON_TRY(keep_damaged(key, placed.unit.phys + 1, placed.end() - 1));
  return queue->second->put(placed);
}

Result<> Work::build() {
  auto written = write_new();
  if (!written) {
    std::error_code ec;
    fs::remove_all(side_, ec);
  }
  return written;
}

Result<> Work::write_new() {
  TENON_TRY(make_folders(side_ + "/new"));
  for (const QueueKey& key : plan_.queues) {
    const QueueType type = folder_.type_of(key.first);
    auto builder =
        std::make_unique<QueueBuilder>(queue_folder(side_ + "/new", key.first, key.second, type),
                                       type,
                                       folder_.queue_file_bytes(type));
    TENON_TRY(keep_expired(key, *builder));
    queues_.emplace(key, std::move(builder));
    if (const auto state = plan_.found.queues.find(key);
        state != plan_.found.queues.end() && !state->second.damaged.empty()) {
      damaged_[key] = state->second.damaged;
    }
  }
  for (const auto& [key, state] : plan_.found.queues) {
    for (const PlacedUnit& damaged : state.damaged) {
      if (!store::is_light(key.first)) {
        owners_.emplace(damaged.unit.phys, &key);
      }
    }
  }
  const std::uint64_t first = folder_.log().first_base();
  LogWalk walk(folder_.log(), first, false, plan_.found.evidence);
  Steps steps(options_.inspect.progress, end_ - first);
  Frame frame;
  while (walk.next(frame) && frame.at < end_) {
    TENON_TRY(steps.next(frame.at - first));
    if (frame.has_record() && !std::ranges::binary_search(plan_.found.doubted, frame.at)) {
      TENON_TRY(add(frame.record));
    }
  }
  for (const auto& queue : queues_) {
    TENON_TRY(keep_damaged(queue.first, end_, store_format::kQueueOffsetMax));
    TENON_TRY(queue.second->finish());
  }
  return index_.finish();
}

/// Copies what lies behind `at` to the side folder and zeroes it.
Result<> Work::cut_file(std::uint64_t at, const std::string& path) {
  const Sequence& log = folder_.log();
  const std::uint64_t base = log.file_of(at)->base;
  const std::uint64_t data = log.data_end(at);
  const auto bytes = log.at(at);
  const std::string name =
      fmt::format("{}/commitlog/{}.from-{}", side_, store_format::file_name_of(base), at - base);
  TENON_TRY(make_folders(side_ + "/commitlog"));
  TENON_TRY(const OpenFile copy, OpenFile::open(name, 0));
  TENON_TRY(copy.write(0, bytes.first(std::min<std::size_t>(data - at, bytes.size()))));
  TENON_TRY(copy.sync());
  TENON_TRY(const OpenFile file, OpenFile::open(path, 0));
  const std::vector<std::uint8_t> zeros(kCopyBytes, 0);
  for (std::uint64_t pos = at; pos < data; pos += kCopyBytes) {
    TENON_TRY(file.write(pos - base,
                         std::span(zeros).first(std::min<std::uint64_t>(kCopyBytes, data - pos))));
  }
  return file.sync();
}

Result<> Work::cut_log() {
  if (!plan_.found.cut) {
    return ok();
  }
  const std::uint64_t at = plan_.found.cut->at;
  const Sequence& log = folder_.log();
  for (const SequenceFile& f : log.files()) {
    const std::string name = store_format::file_name_of(f.base);
    const std::string path = log.path_of(f);
    if (f.base + log.file_bytes() <= at) {
      continue;
    }
    // The first file stays even when empty: its name carries the start of the log.
    if (f.base >= at && f.base != log.first_base()) {
      TENON_TRY(move_path(path, side_ + "/commitlog/" + name));
    } else {
      TENON_TRY(cut_file(std::max(at, f.base), path));
    }
  }
  for (const std::string& folder : log.folders()) {
    TENON_TRY(sync_folder(folder));
  }
  return ok();
}

/// A deletion behind the end of the log would hide the records that come next.
Result<> Work::follow_end() const {
  store_format::QueueOrigins origins = folder_.origins();
  if (!origins.follow_end(end_) && !folder_.origins_grew()) {
    return ok();
  }
  const std::string draft = store_format::origins_path(side_ + "/new");
  TENON_TRY(write_file(draft, origins.encode()));
  return move_path(draft, store_format::origins_path(root_));
}

store_format::Checkpoint Work::new_checkpoint() const {
  store_format::Checkpoint c;
  c.physic_ms = c.logics_ms = last_store_ms_;
  c.checksums = folder_.checkpoint().checksums;
  if (plan_.index) {
    c.index_ms = index_.complete_ms();
    c.index_last = index_.last_phys();
    c.index_done = std::max<std::uint64_t>(index_.complete_phys(), 1);  // 1 = none, 0 = not known
    c.indexed = end_;
  } else {
    c.index_ms = folder_.checkpoint().index_ms;
    c.index_done = folder_.checkpoint().index_done;
    if (!folder_.index().empty()) {
      c.index_last =
          folder_.index().back().items() > 0 ? folder_.index().back().header.end_phys : 0;
      c.indexed = end_;
    }
  }
  return c;
}

/// Whether a queue may end earlier than consumers have seen. An import, which keeps nothing, has set
/// the marker of a crash itself.
bool Work::may_shorten() const {
  const auto outruns_log = [this](const QueueFiles& queue) {
    const std::int64_t end = queue_end(queue);
    const auto last = end > queue_begin(queue) ? unit_at(queue, end - 1) : std::nullopt;
    queue.units.unmap();
    return last && !last->unit.is_filler() && last->unit.phys >= end_;
  };
  return plan_.found.cut || (folder_.abort() && options_.keep) ||
         std::ranges::any_of(folder_.queues(), outruns_log);
}

Result<> Work::swap() {
  TENON_TRY(may_shorten() ? mark_cut(root_, Cut::kLog) : ok());
  // From here on a death leads to a start that compares the queues with the log. That start must keep
  // what this one would: the checksums stay valid, and without any a clean stop does not become a crash
  // while the log has damage, at which it would be cut.
  const Inspection& found = plan_.found;
  const bool needs_clean_stop =
      !folder_.checkpoint().checksums && found.damages + found.bad_records > 0 && !found.cut;
  // Trap: the marker may be a link to the lock, which closing it would drop.
  if (std::error_code unknown; !needs_clean_stop && !fs::exists(root_ + "/abort", unknown)) {
    TENON_TRY(write_file(root_ + "/abort", {}));
  }
  if (std::error_code unknown; fs::exists(root_ + "/checkpoint", unknown)) {
    TENON_TRY(copy_file(root_ + "/checkpoint", side_ + "/checkpoint"));
  }
  TENON_TRY(save_checkpoint(side_ + "/new", {.checksums = folder_.checkpoint().checksums}));
  TENON_TRY(move_path(side_ + "/new/checkpoint", root_ + "/checkpoint"));
  TENON_TRY(sync_folder(root_));
  const bool was_on_disk = !folder_.abort() || Checksums(folder_).end() >= end_;
  TENON_TRY(Checksums(folder_).cut(end_));
  // Otherwise the new queues say how far the log is trusted, and damage behind their last entry is cut.
  const bool proves = was_on_disk && found.damages + found.bad_records > 0 &&
                      std::max(Checksums(folder_).end(), folder_.log().first_base()) < end_;
  TENON_TRY(proves ? Checksums(folder_).prove(end_) : ok());
  TENON_TRY(cut_log());
  TENON_TRY(follow_end());
  for (const QueueKey& key : plan_.queues) {
    const QueueType type = folder_.type_of(key.first);
    const std::string units = queue_folder("", key.first, key.second, type);
    for (const std::string& below : {units, store_format::ext_folder("", key.first, key.second)}) {
      TENON_TRY(move_path(root_ + below, side_ + below));
    }
    TENON_TRY(move_path(side_ + "/new" + units, root_ + units));
    TENON_TRY(make_folders(queues_folder(root_, type)));  // the queue may be empty
    TENON_TRY(sync_folder(queues_folder(root_, type)));
  }
  if (plan_.index) {
    TENON_TRY(move_path(root_ + "/index", side_ + "/index"));
    TENON_TRY(move_path(side_ + "/new/index", root_ + "/index"));
  }
  store_format::Checkpoint checkpoint = new_checkpoint();
  checkpoint.checksums = checkpoint.checksums || proves;
  TENON_TRY(save_checkpoint(root_, checkpoint));
  TENON_TRY(sync_folder(root_));
  std::error_code ec;
  fs::remove(root_ + "/abort", ec);
  fs::remove_all(options_.keep ? side_ + "/new" : side_, ec);
  plan_.side = options_.keep ? side_ : std::string();
  return sync_folder(root_);
}

/// Files of the log that are not as they must be: rebuilding on top of that would make it worse.
Result<> refuse_broken_log(const Folder& folder) {
  for (const Finding& f : folder.findings()) {
    if (f.severity == Severity::kError && folder.is_of_log(f.file)) {
      return Error{
          Errc::kCorrupt,
          fmt::format("{} {}: put the right file there, or take it away; nothing was changed",
                      f.file,
                      f.text)};
    }
  }
  return ok();
}

RepairPlan plan_of(const Folder& folder, const RepairOptions& options, Inspection found) {
  RepairPlan plan;
  plan.index = options.all || options.index || found.index_wrong;
  std::set<QueueKey> wrong;
  for (const auto& entry : found.queues) {
    if (options.all || entry.second.wrong) {
      wrong.insert(entry.first);
    }
  }
  if (found.cut) {  // what the cut takes leaves queues and index too
    LogWalk walk(folder.log(), found.cut->at, true);
    Frame frame;
    while (walk.next(frame)) {
      plan.cut_messages +=
          frame.kind == Frame::Kind::kRecord ? proto::new_messages_in(frame.record) : 0;
      if (frame.has_record() && has_queue(frame.record)) {
        wrong.emplace(std::string(frame.record.topic),
                      static_cast<std::uint32_t>(frame.record.queue_id));
      }
    }
    for (const IndexFileView& view : folder.index()) {
      plan.index = plan.index || (view.items() > 0 && view.header.end_phys >= found.cut->at);
    }
    // Units that the damage hides from the walk: of the queues that end behind the cut.
    for (const QueueFiles& queue : folder.queues()) {
      const std::int64_t end = queue_end(queue);
      const auto last = end > queue_begin(queue) ? unit_at(queue, end - 1) : std::nullopt;
      if (last && !last->unit.is_filler() && last->unit.phys >= found.cut->at) {
        wrong.emplace(queue.topic, queue.id);
      }
      queue.units.unmap();
    }
  }
  plan.queues.assign(wrong.begin(), wrong.end());
  plan.found = std::move(found);
  return plan;
}

}  // namespace

Result<RepairPlan> repair(const std::string& root, const RepairOptions& options) {
  std::unique_ptr<WriteLock> lock;
  OpenOptions open = options.open;
  open.reads_deletions = true;
  TENON_TRY(const auto folder, Folder::open(root, open));
  if (options.apply) {
    TENON_TRY(lock, WriteLock::take(root));
  }
  TENON_TRY(refuse_broken_log(*folder));
  TENON_TRY(Inspection found, inspect(*folder, options.inspect));
  RepairPlan plan = plan_of(*folder, options, std::move(found));
  if (!options.apply || plan.nothing()) {
    return plan;
  }
  Work work(*folder, options, plan);
  TENON_TRY(work.build());
  if (options.before_swap) {
    options.before_swap();
  }
  TENON_TRY(work.swap());
  return plan;
}

}  // namespace tenon::store_tool
