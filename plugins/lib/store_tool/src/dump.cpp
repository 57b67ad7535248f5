#include "tenon/store_tool/dump.h"

#include "tenon/base/endian.h"
#include "tenon/store/light_queues.h"
#include "tenon/store/record.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

namespace tenon::store_tool {

namespace {

constexpr std::uint64_t kAll = std::numeric_limits<std::uint64_t>::max();

/// Whether time and keys are wanted, which only the record knows.
bool content_matches(const Filter& filter, const proto::MessageView& m) {
  if (m.store_ms < filter.from_ms || m.store_ms > filter.to_ms) {
    return false;
  }
  bool found = filter.key.empty();
  store::for_each_key(m, [&](std::string_view key) { found = found || key == filter.key; });
  return found;
}

bool asks_content(const Filter& filter) {
  const Filter any;
  return !filter.key.empty() || filter.from_ms != any.from_ms || filter.to_ms != any.to_ms;
}

bool asks_queue(const Filter& filter) {
  const Filter any;
  return filter.queue_id || filter.from_offset != any.from_offset ||
         filter.to_offset != any.to_offset;
}

/// Calls use(queue, offset, unit) for the units of the wanted queues and offsets until it returns false.
template <class Use>
void for_each_unit(const Folder& folder,
                   const Filter& filter,
                   const ProgressSink& progress,
                   Use&& use) {
  struct Range {
    const QueueFiles& queue;
    std::int64_t begin;
    std::int64_t end;
  };
  std::vector<Range> wanted;
  std::uint64_t total = 0;
  for (const QueueFiles& queue : folder.queues()) {
    if ((!filter.topic.empty() && queue.topic != filter.topic) ||
        (filter.queue_id && *filter.queue_id != queue.id)) {
      continue;
    }
    const std::int64_t begin = first_unit_from(queue, filter.from_offset);
    const std::int64_t last = first_unit_from(queue, filter.to_offset);
    const bool with_last = last < queue_end(queue) && offset_of(queue, last) <= filter.to_offset;
    const std::int64_t stop = with_last ? last + 1 : last;
    queue.units.unmap();
    if (begin < stop) {
      wanted.push_back({queue, begin, stop});
      total += queue.position_of(stop - begin);
    }
  }
  Steps steps(progress, total);
  std::uint64_t done = 0;
  bool more = true;
  for (const Range& range : wanted) {
    for (std::int64_t number = range.begin; more && number < range.end; ++number) {
      const auto placed = unit_at(range.queue, number);
      more = steps.next(done).has_value() &&
             (!placed || use(range.queue, placed->offset, placed->unit));
      done += unit_bytes_of(range.queue.type);
    }
    range.queue.units.unmap();
    range.queue.ext.unmap();
  }
}

/// Passes messages on, up to the limit.
class Taker {
 public:
  Taker(const Filter& filter, const MessageSink& sink)
      : filter_(filter),
        sink_(sink) {}
  /// Of an inner batch, the messages that the filter wants. False: no more.
  bool take(const proto::MessageView& m) {
    proto::InnerBatch batch(m);
    if (batch.count() == 0) {
      return take_one(m);
    }
    // An ordinary queue names the record once for each message.
    bool more = true;
    for (const bool again = std::exchange(last_batch_, m.phys_offset) == m.phys_offset;
         more && !again && batch.next();) {
      if (matches(filter_, batch.message())) {
        std::string record;
        batch.append_record(record);
        more = take_one(proto::decode_message(as_bytes(record)).value());
      }
    }
    return more;
  }
  std::uint64_t count() const { return count_; }

 private:
  bool take_one(const proto::MessageView& m) {
    if (count_ >= filter_.max) {
      return false;
    }
    ++count_;
    return sink_(m) && count_ < filter_.max;
  }

  const Filter& filter_;
  const MessageSink& sink_;
  std::int64_t last_batch_ = -1;
  std::uint64_t count_ = 0;
};

void by_index(const Folder& folder,
              const Filter& filter,
              const ProgressSink& progress,
              Taker& taker) {
  Filter all = filter;
  all.max = kAll;
  std::set<std::uint64_t> places;  // a record has an entry for each of its keys
  dump_index(
      folder,
      all,
      [&](const IndexLine& line) {
        places.insert(line.item.phys);
        return true;
      },
      progress);
  for (const std::uint64_t phys : places) {
    proto::MessageView m;
    if (read_record(folder.log().at(phys), phys, m) && !folder.is_deleted(m) && !taker.take(m)) {
      return;
    }
  }
}

/// The records of a queue that follow the last entry in its files.
struct Unwritten {
  std::int64_t from_offset = 0;
  std::vector<std::uint64_t> places{};
};

/// A running broker has its newest entries in memory, and a crash loses them. Their records follow the manifest.
std::map<std::uint32_t, Unwritten> find_unwritten(const Folder& folder, const Filter& filter) {
  std::map<std::uint32_t, Unwritten> queues;
  if (!folder.abort() || !folder.read_manifest()) {
    return queues;
  }
  for (const QueueFiles& queue : folder.queues()) {
    if (queue.topic == filter.topic && filter.queue_id.value_or(queue.id) == queue.id) {
      queues[queue.id].from_offset = offset_of(queue, queue_end(queue));
    }
  }
  LogWalk walk(
      folder.log(), std::max(evidence_of(folder).manifest, folder.log().first_base()), false);
  for (Frame frame; !queues.empty() && walk.next(frame);) {
    const proto::MessageView& m = frame.record;
    if (frame.kind != Frame::Kind::kRecord || !store::has_queue_entry(m.sys_flag)) {
      continue;
    }
    const bool own = m.topic == filter.topic;
    const auto queue =
        queues.find(own ? static_cast<std::uint32_t>(m.queue_id) : store::kLightQueueId);
    const std::int64_t offset =
        own ? m.queue_offset : store::light_offset_of(m.properties, filter.topic).value_or(-1);
    if (queue != queues.end() && offset >= queue->second.from_offset &&
        (own ? matches(filter, m)
             : store::enters_light_queues(m.topic) && offset >= filter.from_offset &&
                   offset <= filter.to_offset)) {
      queue->second.places.push_back(frame.at);
    }
  }
  return queues;
}

void by_queues(const Folder& folder,
               const Filter& filter,
               const ProgressSink& progress,
               Taker& taker) {
  bool more = true;
  const auto take = [&](std::uint32_t id, std::uint64_t phys) {
    proto::MessageView m;
    more = more && (folder.origins().hides(filter.topic, id, phys) ||
                    !read_record(folder.log().at(phys), phys, m) || !content_matches(filter, m) ||
                    taker.take(m));
  };
  auto unwritten = find_unwritten(folder, filter);
  auto next = unwritten.begin();
  const auto finish_queues_below = [&](std::uint64_t id) {
    for (; next != unwritten.end() && next->first < id; ++next) {
      for (const std::uint64_t phys : next->second.places) {
        take(next->first, phys);
      }
    }
  };
  for_each_unit(
      folder,
      filter,
      progress,
      [&](const QueueFiles& queue, std::int64_t offset, const store_format::Unit& unit) {
        finish_queues_below(queue.id);
        const auto rest = unwritten.find(queue.id);  // the broker may have written more since
        if (!unit.is_filler() && (rest == unwritten.end() || offset < rest->second.from_offset)) {
          take(queue.id, unit.phys);
        }
        return more;
      });
  finish_queues_below(kAll);
}

void by_log(const Folder& folder,
            const Filter& filter,
            const ProgressSink& progress,
            Taker& taker) {
  const Sequence& log = folder.log();
  LogWalk walk(log, log.first_base(), false);
  Steps steps(progress, log.last_end() - log.first_base());
  Frame frame;
  while (walk.next(frame) && steps.next(frame.at - log.first_base())) {
    if (frame.kind == Frame::Kind::kRecord && matches(filter, frame.record) &&
        !taker.take(frame.record)) {
      return;
    }
  }
}

bool is_hash_of(std::int32_t hash, std::string_view topic, std::string_view key) {
  return hash == store::key_hash(topic, key) || hash == store::key_hash(topic, store::id_stem(key));
}

/// Whether the entry is one of a wanted key (or any) of a wanted record.
bool is_wanted(const Folder& folder, const Filter& filter, const store_format::IndexItem& item) {
  proto::MessageView m;
  return read_record(folder.log().at(item.phys), item.phys, m) && matches(filter, m) &&
         (filter.key.empty() || is_hash_of(item.hash, m.topic, filter.key));
}

}  // namespace

bool matches(const Filter& filter, const proto::MessageView& m) {
  return (filter.topic.empty() || m.topic == filter.topic) &&
         (!filter.queue_id || m.queue_id == static_cast<std::int32_t>(*filter.queue_id)) &&
         m.queue_offset + std::max(proto::inner_batch_count(m) - 1, 0) >= filter.from_offset &&
         m.queue_offset <= filter.to_offset && content_matches(filter, m);
}

std::uint64_t dump_messages(const Folder& folder,
                            const Filter& filter,
                            const MessageSink& sink,
                            const ProgressSink& progress) {
  Taker taker(filter, sink);
  if (filter.scan || filter.topic.empty()) {
    by_log(folder, filter, progress, taker);
  } else if (!filter.key.empty() && !folder.index().empty() && !store::is_light(filter.topic)) {
    by_index(folder, filter, progress, taker);
  } else {
    by_queues(folder, filter, progress, taker);
  }
  return taker.count();
}

std::uint64_t dump_units(const Folder& folder,
                         const Filter& filter,
                         const std::function<bool(const UnitLine&)>& sink,
                         const ProgressSink& progress) {
  const bool by_content = asks_content(filter);
  std::uint64_t count = 0;
  for_each_unit(folder,
                filter,
                progress,
                [&](const QueueFiles& queue, std::int64_t offset, const store_format::Unit& unit) {
                  if (count >= filter.max) {
                    return false;
                  }
                  proto::MessageView m;
                  if (by_content &&
                      (unit.is_filler() || !read_record(folder.log().at(unit.phys), unit.phys, m) ||
                       !content_matches(filter, m))) {
                    return true;
                  }
                  UnitLine line{&queue, offset, unit, std::nullopt};
                  if (store_format::is_ext_address(unit.tags_code)) {
                    line.ext = store_format::parse_ext_unit(
                        queue.ext.at(store_format::ext_position_of(unit.tags_code)));
                  }
                  ++count;
                  return sink(line);
                });
  return count;
}

std::uint64_t dump_index(const Folder& folder,
                         const Filter& filter,
                         const std::function<bool(const IndexLine&)>& sink,
                         const ProgressSink& progress) {
  const bool by_hash = !filter.topic.empty() && !filter.key.empty();
  const std::int32_t hash = by_hash ? store::key_hash(filter.topic, filter.key) : 0;
  const std::int32_t stem_hash =
      by_hash ? store::key_hash(filter.topic, store::id_stem(filter.key)) : 0;
  const bool all = filter.topic.empty() && !asks_queue(filter) && !asks_content(filter);
  const store_format::IndexShape shape = folder.index_shape();
  std::uint64_t total = 0;
  for (const IndexFileView& view : folder.index()) {
    total += std::uint64_t{view.items()} * store_format::kIndexItemBytes;
  }
  Steps steps(progress, total);
  std::uint64_t done = 0;
  std::uint64_t count = 0;
  for (const IndexFileView& view : folder.index()) {
    const std::uint8_t* content = view.file->bytes().data();
    for (std::uint32_t i = 1; i < view.header.next_item; ++i) {
      if (count >= filter.max || !steps.next(done)) {
        return count;
      }
      done += store_format::kIndexItemBytes;
      const auto item = store_format::load_index_item(content + shape.item_at(i));
      if ((by_hash && item.hash != hash && item.hash != stem_hash) ||
          (!all && !is_wanted(folder, filter, item))) {
        continue;
      }
      ++count;
      const std::int64_t ms = view.header.begin_ms + std::int64_t{item.seconds} * 1000;
      const std::uint32_t slot = item.hash < 0 ? 0 : shape.slot_of(item.hash);
      if (!sink({&view, i, slot, item, ms})) {
        return count;
      }
    }
  }
  return count;
}

}  // namespace tenon::store_tool
