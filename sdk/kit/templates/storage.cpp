// A durable storage. The log is a row of segment files. The queues are in memory, and each start
// rebuilds them from the log and from the file "state", which has what the log does not tell.
// It has no search by time or key and no LMQs, and it cannot be replicated.
#include <algorithm>
#include <array>
#include <cerrno>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <system_error>
#include <tenon/plugin.hpp>
#include <tenon/plugin/log.hpp>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace fs = std::filesystem;
namespace plugin = tenon::plugin;

namespace {

// --- Records, in RocketMQ's format

using Bytes = std::vector<std::uint8_t>;
constexpr std::uint32_t kRecordMagic = 0xdaa320a7;
constexpr std::uint32_t kFillerMagic = 0xcbd43194;  // of the frame that fills the rest of a segment
constexpr std::size_t kFrameHead = 8;
constexpr std::int32_t kNotQueued = 0x4, kBornV6 = 0x10, kStoreV6 = 0x20;

std::uint32_t word(const std::uint8_t* at) {
  return std::uint32_t{at[0]} << 24 | std::uint32_t{at[1]} << 16 | std::uint32_t{at[2]} << 8 |
         at[3];
}

template <class T>
std::uint8_t* put(std::uint8_t* at, T value) {
  for (std::size_t i = sizeof value; i-- > 0;) {
    *at++ = static_cast<std::uint8_t>(static_cast<std::uint64_t>(value) >> 8 * i);
  }
  return at;
}

std::uint32_t body_crc(tenon_bytes body) {
  static const auto kTable = [] {
    std::array<std::uint32_t, 256> table{};
    for (std::uint32_t i = 0; i < 256 * 8; ++i) {
      const std::uint32_t crc = i % 8 == 0 ? i / 8 : table[i / 8];
      table[i / 8] = crc >> 1 ^ ((crc & 1) != 0 ? 0xedb88320 : 0);
    }
    return table;
  }();
  const std::uint32_t* const table = kTable.data();
  std::uint32_t crc = UINT32_MAX;
  for (std::size_t i = 0; i < body.len; ++i) {
    crc = table[(crc ^ body.ptr[i]) & 0xff] ^ crc >> 8;
  }
  return ~crc & INT32_MAX;
}

// Leaves the offset, the position and the store time 0, as they are in a batch.
Bytes encode(const tenon_record& r) {
  const std::int32_t flags = r.sys_flag | (r.born_host.family == 6 ? kBornV6 : 0) |
                             (r.store_host.family == 6 ? kStoreV6 : 0);
  const auto put_host = [flags](std::uint8_t* at, const tenon_addr& host, std::int32_t v6) {
    return put(std::copy_n(host.ip, (flags & v6) != 0 ? 16 : 4, at), std::uint32_t{host.port});
  };
  Bytes out(128 + r.body.len + r.topic.len + r.properties.len);
  std::uint8_t* at = put(put(out.data() + 4, kRecordMagic), body_crc(r.body));
  at = put(put(at, r.queue_id), r.flag);
  at = put(put(at + 16, flags), r.born_ms);
  at = put_host(put_host(at, r.born_host, kBornV6) + 8, r.store_host, kStoreV6);
  at = put(put(at, r.reconsume_times), r.prepared_offset);
  at = std::copy_n(r.body.ptr, r.body.len, put(at, static_cast<std::uint32_t>(r.body.len)));
  at = std::copy_n(r.topic.ptr, r.topic.len, put(at, static_cast<std::uint8_t>(r.topic.len)));
  at = put(at, static_cast<std::uint16_t>(r.properties.len));
  at = std::copy_n(r.properties.ptr, r.properties.len, at);
  out.resize(static_cast<std::size_t>(at - out.data()));
  put(out.data(), static_cast<std::uint32_t>(out.size()));
  return out;
}

// The record with which the bytes begin, if it is whole and sound.
std::optional<plugin::StoredMessage> parse(std::span<const std::uint8_t> in) try {
  if (in.size() < 12 || word(&in[4]) != kRecordMagic || word(&in[0]) > in.size()) {
    return std::nullopt;
  }
  plugin::StoredMessage m(in.first(word(&in[0])));
  const tenon_record& r = m.record;
  const std::size_t hosts =
      (r.born_host.family == 6 ? 12U : 0U) + (r.store_host.family == 6 ? 12U : 0U);
  const bool sound = 91 + hosts + r.body.len + r.topic.len + r.properties.len == word(&in[0]) &&
                     body_crc(r.body) == word(&in[8]);
  return sound ? std::optional(std::move(m)) : std::nullopt;
} catch (const plugin::Failure&) {
  return std::nullopt;
}

// --- Files

void check(bool succeeded) {
  if (const int error = errno; !succeeded) {
    throw plugin::Failure(
        error == ENOSPC ? TENON_FULL : TENON_IO, std::generic_category().message(error), error);
  }
}

struct File {
  File(const fs::path& path, int flags)
      : fd(open(path.c_str(), flags | O_CLOEXEC, 0600)) {
    check(fd >= 0);
  }
  File(const File&) = delete;
  File& operator=(const File&) = delete;
  ~File() { close(fd); }

  void write(std::uint64_t at, const void* from, std::size_t bytes) const {
    for (std::size_t done = 0; done < bytes;) {
      const ssize_t n = pwrite(
          fd, static_cast<const char*>(from) + done, bytes - done, static_cast<off_t>(at + done));
      check(n > 0);
      done += static_cast<std::size_t>(n);
    }
  }
  void sync() const { check(fsync(fd) == 0); }

  const int fd;
};

// Memory that lives until the broker releases its hold.
template <class T>
T& held(tenon_hold* hold, T value) {
  T* const kept = new T(std::move(value));
  *hold = {kept, [](void* owner, std::uint64_t) noexcept { delete static_cast<T*>(owner); }, 0};
  return *kept;
}

tenon_view view_of(const Bytes& bytes, std::uint64_t phys) {
  return {bytes.data(), static_cast<std::uint32_t>(bytes.size()), 0, phys, -1, 0, 0};
}

}  // namespace

class Store {
 public:
  static constexpr plugin::About kAbout{
      .id = "org.example.template",
      .version = "1.0.0",
      .doc = "keeps the log in files and the queues in memory",
      .flags = TENON_PLUGIN_OWNS_STATE | TENON_PLUGIN_STARTS_THREADS};
  static constexpr tenon_config_key kKeys[] = {plugin::key(
      "segment", TENON_TYPE_BYTES, "8MiB", "size of a file of the log; bounds a record")};
  using Interfaces = plugin::Offers<plugin::Storage>;
  static constexpr std::uint32_t kStorageCaps = TENON_STORAGE_COLD;

  explicit Store(plugin::Host& host)
      : host_(host),
        directory_(fs::path(host.directory(TENON_DIR_STORE_ROOT)) / "log"),
        segment_(host.config().get("segment", plugin::ByteSize{8 << 20}).value) {
    if (segment_ < 4096 || segment_ > 1 << 30) {
      host.config().reject("segment", "must be from 4KiB to 1GiB");
    }
  }

  // --- Start and stop

  tenon_status recover(const tenon_recover_opts*, tenon_recover_result* out, tenon_error* err) {
    fs::create_directories(directory_);
    load_state();
    std::ifstream(directory_ / "durable").read(reinterpret_cast<char*>(&durable_), sizeof durable_);
    for (end_ = min_;;) {
      const Bytes frame = read_frame(end_);
      const auto m = parse(frame);
      const bool fills = frame.size() == rest_of_segment(end_) && frame.size() >= kFrameHead &&
                         word(&frame[4]) == kFillerMagic;
      if (m ? m->phys != end_ : !fills) {
        break;
      }
      dispatch(frame.size(), m, false);
    }
    if (end_ < durable_) {  // so it is no torn tail
      return plugin::fail(err, TENON_CORRUPT, "the log is damaged; nothing was changed");
    }
    for (std::uint64_t phys = min_; phys > 0 && fs::remove(path_of(phys - 1)); phys -= segment_) {
    }
    durable_ = std::max(durable_, min_);
    cut_tail();
    flush();
    out->min_phys = min_;
    out->end = end_;
    out->was_abnormal = 1;  // it cannot tell, so the broker takes the same care after each start
    return TENON_OK;
  }

  void activate() {
    const tenon_task task = [](void* self, std::uint64_t) noexcept {
      static_cast<Store*>(self)->keep_flushing();
    };
    active_ = true;
    if (host_.exec.thread(host_.ctx(), plugin::str("flusher"), task, this, 0, &flusher_) < 0) {
      throw plugin::Failure(TENON_INTERNAL, "cannot start a thread");
    }
  }

  void deactivate() {
    {
      const std::scoped_lock lock(mutex_);
      active_ = false;
    }
    appended_.notify_one();
    host_.exec.join(host_.ctx(), flusher_);
  }

  tenon_status describe(tenon_storage_info* out) const {
    out->flags = TENON_INFO_SYNC_FLUSH;
    out->segment_bytes = segment_;
    return TENON_OK;
  }

  void stats(const tenon_sink* out) const {
    const std::string min = std::to_string(bounds().min_phys), end = std::to_string(bounds().end);
    const tenon_kv pairs[] = {{plugin::str("commitLogMinOffset"), plugin::str(min)},
                              {plugin::str("commitLogMaxOffset"), plugin::str(end)}};
    out->put(out->ctx, pairs, 2);
  }

  // --- Writing

  tenon_status append(const tenon_record* records,
                      std::size_t stride,
                      std::size_t n,
                      tenon_append_result* out,
                      std::size_t out_stride,
                      tenon_error* err) {
    tenon_status last = TENON_OK;
    for (std::size_t i = 0; i < n; ++i) {
      tenon_append_result& result = *TENON_AT_MUT(tenon_append_result, out, out_stride, i);
      try {
        if (last != TENON_FULL && last != TENON_IO) {
          result = append_one(*TENON_AT(tenon_record, records, stride, i));
          last = TENON_OK;
        }
      } catch (const plugin::Failure&) {
        last = plugin::fail_current_exception(err);
      }
      result.status = last;
    }
    report(TENON_CHANGED_END | TENON_CHANGED_DISPATCHED);
    return TENON_OK;
  }

  tenon_status request_flush(std::uint64_t) { return TENON_OK; }  // each append wakes the flusher

  tenon_status flush_now(std::uint64_t, std::uint32_t, tenon_error*) {
    flush();
    return TENON_OK;
  }

  // --- Reading

  tenon_status log_bounds(tenon_log_bounds* out) const {
    const std::scoped_lock lock(mutex_);
    out->health = 0;
    out->min_phys = min_;
    out->frame_end = out->end = out->dispatched = end_;
    out->durable = durable_;
    out->visible_limit = TENON_NO_LIMIT;
    return TENON_OK;
  }

  tenon_status open_queue(
      tenon_str topic, std::uint32_t id, std::uint32_t flags, tenon_queue* out, tenon_error* err) {
    const std::scoped_lock lock(mutex_);
    if ((flags & TENON_OPEN_CREATE) == 0 &&
        !queues_.contains({std::string(plugin::text(topic)), id})) {
      return plugin::fail(err, TENON_NOT_FOUND, "there is no such queue");
    }
    *out = queue(plugin::text(topic), id).handle;
    return TENON_OK;
  }

  tenon_status queue_bounds(tenon_queue handle, tenon_queue_bounds* out) const {
    const std::scoped_lock lock(mutex_);
    const Queue* q = queue_of(handle);
    if (q != nullptr) {
      out->min_offset = q->first;
      out->max_offset = q->next();
      out->min_phys = q->entries.empty() ? 0 : q->entries.front().phys;
    }
    return q != nullptr ? TENON_OK : TENON_STALE;
  }

  tenon_status index_read(tenon_queue handle,
                          std::int64_t from,
                          tenon_index_entry* out,
                          std::size_t stride,
                          std::size_t cap,
                          std::size_t* n,
                          std::int64_t* next,
                          tenon_hold*) const {
    const std::scoped_lock lock(mutex_);
    const Queue* q = queue_of(handle);
    const tenon_status status = q == nullptr        ? TENON_STALE
                                : q->next() == 0    ? TENON_EMPTY
                                : from < q->first   ? TENON_RANGE_LOW
                                : from == q->next() ? TENON_RANGE_END
                                : from > q->next()  ? TENON_RANGE_HIGH
                                                    : TENON_OK;
    for (*n = 0, *next = from; status == TENON_OK && *n < cap && *next < q->next(); ++*n, ++*next) {
      *TENON_AT_MUT(tenon_index_entry, out, stride, *n) =
          q->entries[static_cast<std::size_t>(*next - q->first)];
    }
    return status;
  }

  // Any read may wait for the disk, so I/O threads get only COLD, and a worker asks again.
  tenon_status fetch(const tenon_extent* extents,
                     std::size_t n,
                     std::uint32_t flags,
                     tenon_view* out,
                     std::size_t stride,
                     std::uint64_t* next_file,
                     tenon_hold* hold,
                     tenon_error*) const {
    std::vector<Bytes> copies(n);
    for (std::size_t i = 0; i < n; ++i) {
      const tenon_extent e = extents[i];
      tenon_view view{nullptr, e.bytes, 0, e.phys, -1, 0, 0};
      if ((flags & TENON_FETCH_NO_FAULT) != 0) {
        view.flags = TENON_COLD;
      } else if (parse(copies[i] = read(e.phys, e.bytes))) {
        view.ptr = copies[i].data();
      } else if (e.phys >= (*next_file = bounds().min_phys)) {
        view.flags = TENON_DAMAGED;  // or the broker would skip it as expired
      }
      *TENON_AT_MUT(tenon_view, out, stride, i) = view;
    }
    held(hold, std::move(copies));
    return TENON_OK;
  }

  tenon_status message_at(std::uint64_t phys, tenon_view* out, tenon_hold* hold, tenon_error* err) {
    const tenon_log_bounds b = bounds();
    if (phys < b.min_phys || phys >= b.end) {
      return plugin::fail(err, TENON_NOT_FOUND, "the position is outside the log");
    }
    Bytes frame = read_frame(phys);
    if (const auto m = parse(frame); !m || m->phys != phys) {
      return plugin::fail(err, TENON_CORRUPT, "no record can be read there");
    }
    *out = view_of(held(hold, std::move(frame)), phys);
    return TENON_OK;
  }

  tenon_status read_log(std::uint64_t phys,
                        std::uint32_t max_bytes,
                        std::uint32_t,
                        tenon_view* out,
                        tenon_hold* hold,
                        tenon_error* err) const {
    const tenon_log_bounds b = bounds();
    if (phys < b.min_phys || phys >= b.end) {
      const tenon_status beyond = phys == b.end ? TENON_RANGE_END : TENON_RANGE_HIGH;
      return plugin::fail(err, phys < b.min_phys ? TENON_RANGE_LOW : beyond, "outside the log");
    }
    Bytes copy =
        read(phys, std::min({std::uint64_t{max_bytes}, rest_of_segment(phys), b.end - phys}));
    if (copy.empty()) {
      return plugin::fail(err, TENON_IO, "the segment is missing or too short");
    }
    *out = view_of(held(hold, std::move(copy)), phys);
    return TENON_OK;
  }

  // --- Deleting

  // A queue that loses all its messages must go on at its offset, so the state is saved first.
  tenon_status retention(const tenon_retention* policy, tenon_retention_result* out, tenon_error*) {
    std::unique_lock disk(disk_);
    const tenon_log_bounds b = bounds();
    std::uint64_t min = b.min_phys;
    for (out->files = 0;
         out->files < policy->max_files && min + segment_ <= b.durable && has_expired(min, *policy);
         ++out->files) {
      min += segment_;
    }
    out->min_phys = min;
    out->bytes = min - b.min_phys;
    if (out->files > 0) {
      {
        const std::scoped_lock lock(mutex_);
        for (auto& [name, q] : queues_) {
          q.drop_entries_before(min);
        }
        min_ = min;
      }
      or_give_up([this] { save_state(); });
      for (std::uint64_t phys = b.min_phys; phys < min; phys += segment_) {
        fs::remove(path_of(phys));
      }
      disk.unlock();
      report(TENON_CHANGED_MIN_PHYS);
    }
    return TENON_OK;
  }

  tenon_status deleted_at(tenon_str topic, std::uint64_t* phys) const {
    const std::scoped_lock lock(mutex_);
    const auto found = queues_.find({std::string(plugin::text(topic)), 0});
    *phys = found == queues_.end() ? 0 : found->second.deleted_at;
    return TENON_OK;
  }

  tenon_status drop_topic(tenon_str topic, std::uint64_t phys, tenon_error* err) {
    if (phys > bounds().end) {
      return plugin::fail(err, TENON_CONFLICT, "the position is beyond the log");
    }
    if (std::uint64_t before = 0; deleted_at(topic, &before) >= 0 && before >= phys) {
      return TENON_UNCHANGED;
    }
    flush();  // a power cut must not leave the log shorter than that position
    const std::scoped_lock disk(disk_);
    {
      const std::scoped_lock lock(mutex_);
      queue(plugin::text(topic), 0);
      for (auto& [name, q] : queues_) {
        if (name.first != plugin::text(topic)) {
          continue;
        }
        q.drop_entries_before(q.deleted_at = phys);
        if (q.entries.empty()) {
          q.first = 0;
          handles_.erase(std::exchange(q.handle, 0));
        }
      }
    }
    or_give_up([this] { save_state(); });
    return TENON_OK;
  }

 private:
  struct Queue {
    tenon_queue handle = 0;
    std::uint64_t deleted_at = 0;  // earlier records are not part of the queue
    std::int64_t first = 0;        // offset of the first entry
    std::deque<tenon_index_entry> entries;

    std::int64_t next() const { return first + static_cast<std::int64_t>(entries.size()); }
    void drop_entries_before(std::uint64_t phys) {
      for (; !entries.empty() && entries.front().phys < phys; ++first) {
        entries.pop_front();
      }
    }
  };

  // Both need the mutex.
  Queue& queue(std::string_view topic, std::uint32_t id) {
    Queue& q = queues_[{std::string(topic), id}];
    if (q.handle == 0) {
      handles_[q.handle = ++last_handle_] = &q;
    }
    return q;
  }
  const Queue* queue_of(tenon_queue handle) const {
    return handles_.contains(handle) ? handles_.at(handle) : nullptr;
  }

  tenon_log_bounds bounds() const {
    tenon_log_bounds b{};
    log_bounds(&b);
    return b;
  }

  void report(std::uint32_t changed) const {
    const tenon_log_bounds b = bounds();
    const tenon_progress p{sizeof p, changed, b.end, b.durable, b.end, 0, 0, b.min_phys};
    host_.storage.progress(host_.ctx(), &p);
  }

  // Stores one record, or those of a batch, which are encoded already.
  tenon_append_result append_one(const tenon_record& r) {
    if (r.topic.len == 0 || r.topic.len > 127 || r.properties.len > INT16_MAX ||
        128 + r.body.len + r.topic.len + r.properties.len > segment_) {
      throw plugin::Failure(TENON_INVALID, "the topic, the properties or the body are too long");
    }
    Bytes frames = (r.flags & TENON_RECORD_BATCH) != 0 ? Bytes(r.body.ptr, r.body.ptr + r.body.len)
                                                       : encode(r);
    if (frames.size() + kFrameHead > rest_of_segment(end_)) {
      Bytes filler(rest_of_segment(end_));
      put(put(filler.data(), static_cast<std::uint32_t>(filler.size())), kFillerMagic);
      write_at_end(filler);
      dispatch(filler.size(), std::nullopt, false);
    }
    tenon_append_result out{TENON_OK, static_cast<std::uint32_t>(frames.size()), end_, 0, 0};
    out.store_ms = r.store_ms != 0 ? r.store_ms : host_.wall_ms();
    {
      const std::scoped_lock lock(mutex_);
      const Queue* q = r.queue != 0 ? queue_of(r.queue) : &queue(plugin::text(r.topic), r.queue_id);
      if (q == nullptr) {
        throw plugin::Failure(TENON_STALE, "the queue was deleted");
      }
      out.queue_offset = q->next();
    }
    std::vector<std::pair<std::size_t, std::optional<plugin::StoredMessage>>> messages;
    for (std::size_t at = 0; at < frames.size(); at += messages.back().first) {
      auto m = parse(std::span(frames).subspan(at));
      if (!m || messages.size() >= r.count) {
        throw plugin::Failure(TENON_INVALID, "the batch does not consist of whole records");
      }
      put(put(&frames[at + 20], out.queue_offset + std::ssize(messages)), out.phys + at);
      put(&frames[at + (m->record.born_host.family == 6 ? 68 : 56)],
          m->record.store_ms = out.store_ms);
      if (r.inner_phys != nullptr) {
        r.inner_phys[messages.size()] = out.phys + at;
      }
      messages.emplace_back(word(&frames[at]), std::move(m));
    }
    write_at_end(frames);
    for (const auto& [bytes, m] : messages) {
      dispatch(bytes, m, true);
    }
    return out;
  }

  // Moves the end over a frame that the file has, and enters a record into its queue.
  void dispatch(std::size_t bytes, const std::optional<plugin::StoredMessage>& m, bool announce) {
    const tenon_record r = m ? m->record : tenon_record{};
    tenon_arrival a{0, r.topic, r.queue_id, 0, 0, r.tags_code, r.store_ms, end_, {}, r.properties};
    if (plugin::text(r.topic) == "SCHEDULE_TOPIC_XXXX") {  // when it is due, in place of the tag
      host_.storage.deliver_time(host_.ctx(), r.queue_id + 1, r.store_ms, &a.tags_code);
    }
    {
      const std::scoped_lock lock(mutex_);
      Queue* q =
          m && (r.sys_flag & kNotQueued) == 0 ? &queue(plugin::text(r.topic), r.queue_id) : nullptr;
      if (q != nullptr && a.phys >= q->deleted_at) {
        a.queue = q->handle;
        a.queue_offset = q->next();
        q->entries.push_back({a.phys, static_cast<std::uint32_t>(bytes), 0, a.tags_code, 0, {}});
      }
      end_ += bytes;
    }
    appended_.notify_one();
    if (announce && a.queue != 0) {
      host_.storage.arrivals(host_.ctx(), &a, sizeof a, 1);
    }
  }

  // --- The disk

  std::uint64_t rest_of_segment(std::uint64_t phys) const { return segment_ - phys % segment_; }
  fs::path path_of(std::uint64_t phys) const {
    return directory_ / std::to_string(phys - phys % segment_);
  }

  // Empty if the segment is gone or too short.
  Bytes read(std::uint64_t phys, std::size_t bytes) const try {
    Bytes out(bytes);
    const ssize_t n = pread(
        File(path_of(phys), O_RDONLY).fd, out.data(), bytes, static_cast<off_t>(phys % segment_));
    check(n >= 0);
    return static_cast<std::size_t>(n) == bytes ? out : Bytes();
  } catch (const plugin::Failure& failure) {
    return failure.os_errno() == ENOENT ? Bytes() : throw;
  }

  Bytes read_frame(std::uint64_t phys) const {
    const Bytes head = read(phys, kFrameHead);
    return head.empty() || word(head.data()) > rest_of_segment(phys)
               ? Bytes()
               : read(phys, word(head.data()));
  }

  void write_at_end(const Bytes& frames) try {
    File(path_of(end_), O_WRONLY | O_CREAT).write(end_ % segment_, frames.data(), frames.size());
  } catch (const plugin::Failure&) {
    or_give_up([this] { cut_tail(); });
    throw;
  }

  // Removes what lies behind the end, so that no later start takes it for records.
  void cut_tail() const {
    for (std::uint64_t phys = end_ + segment_; fs::remove(path_of(phys)); phys += segment_) {
    }
    const File last(path_of(end_), O_WRONLY | O_CREAT);
    check(ftruncate(last.fd, static_cast<off_t>(end_ % segment_)) == 0);
    last.sync();
  }

  // After a failed sync nobody knows what the disk has, so the broker must not go on.
  template <class Step>
  void or_give_up(const Step& step) const try {
    step();
  } catch (const std::exception& failure) {
    const std::string why = std::string("the storage cannot write to its disk: ") + failure.what();
    host_.storage.fault(host_.ctx(), TENON_IO, plugin::str(why));
    throw plugin::Failure(TENON_IO, why);
  }

  void flush() {
    or_give_up([this] {
      const std::scoped_lock disk(disk_);
      const tenon_log_bounds b = bounds();
      for (std::uint64_t at = b.durable; at < b.end; at += rest_of_segment(at)) {
        File(path_of(at), O_WRONLY).sync();
        if (at % segment_ == 0) {
          File(directory_, O_RDONLY).sync();
        }
      }
      File(directory_ / "durable", O_WRONLY | O_CREAT).write(0, &b.end, sizeof b.end);
      const std::scoped_lock lock(mutex_);
      durable_ = b.end;
    });
    report(TENON_CHANGED_DURABLE);
  }

  // One sync serves all records that came during the one before.
  void keep_flushing() noexcept try {
    for (bool active = true; active; flush()) {
      std::unique_lock lock(mutex_);
      appended_.wait(lock, [this] { return !active_ || durable_ < end_; });
      active = active_;
    }
  } catch (const plugin::Failure& failure) {
    host_.error(failure.what());
  }

  bool has_expired(std::uint64_t phys, const tenon_retention& p) const {
    struct stat file{};
    check(stat(path_of(phys).c_str(), &file) == 0);
    const fs::space_info disk = fs::space(directory_);
    const std::uint64_t used = disk.capacity - disk.free, all = used + disk.available;
    const bool looks = p.flags != 0 || used * 100 > all * p.disk_clean_pct;
    return (looks && file.st_mtime * 1000 + 1000 <= p.now_ms - p.keep_ms) ||
           (p.disk_force_pct > 0 && used * 100 > all * p.disk_force_pct);
  }

  // Replaces the file "state", all or nothing. Needs the mutex of the disk.
  void save_state() const {
    std::ostringstream out;
    {
      const std::scoped_lock lock(mutex_);
      out << segment_ << ' ' << min_;
      for (const auto& [name, q] : queues_) {
        out << '\n'
            << std::quoted(name.first) << ' ' << name.second << ' ' << q.first << ' '
            << q.deleted_at;
      }
    }
    const File draft(directory_ / "draft", O_WRONLY | O_CREAT | O_TRUNC);
    draft.write(0, out.view().data(), out.view().size());
    draft.sync();
    fs::rename(directory_ / "draft", directory_ / "state");
    File(directory_, O_RDONLY).sync();
  }

  void load_state() {
    handles_.clear();
    queues_.clear();
    if (!fs::exists(directory_ / "state")) {
      check(syncfs(File(directory_, O_RDONLY).fd) == 0);  // the directories are new
      return save_state();
    }
    std::ifstream in(directory_ / "state");
    std::uint64_t segment = 0;
    std::string topic;
    std::uint32_t id = 0;
    in >> segment >> min_;
    while (!in.eof() && in >> std::quoted(topic) >> id) {
      in >> queue(topic, id).first >> queue(topic, id).deleted_at;
    }
    if (in.fail() || segment != segment_) {
      throw plugin::Failure(TENON_INCOMPATIBLE,
                            "log/state is unreadable or of another segment size");
    }
  }

  plugin::Host& host_;
  const fs::path directory_;
  const std::uint64_t segment_;
  std::uint64_t flusher_ = 0;
  std::mutex disk_;           // for syncs and deletions; taken first
  mutable std::mutex mutex_;  // for what follows; never held during I/O
  std::condition_variable appended_;
  bool active_ = false;
  std::uint64_t min_ = 0, end_ = 0, durable_ = 0;
  std::map<std::pair<std::string, std::uint32_t>, Queue> queues_;
  std::map<tenon_queue, Queue*> handles_;
  tenon_queue last_handle_ = 0;
};

TENON_PLUGINS(Store);
