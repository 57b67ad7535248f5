#include "merge.h"

#include "jobs.h"
#include "policy.h"

#include "tenon/base/endian.h"
#include "tenon/base/log.h"

#include <algorithm>
#include <array>
#include <span>

#include <openssl/sha.h>

namespace tenon::archive {
namespace {

using Objects = std::span<const ObjectPtr>;
using RecordFilter = std::function<bool(const proto::MessageView&)>;

constexpr std::size_t kDownloadsAtOnce = 16;

bool are_tombstones_ripe(const Context& context, const Compaction& state) {
  const std::int64_t kept_ms = context.options.keep_tombstones_ms;
  return state.seen_ms <= context.broker.trusted_ms(kept_ms) - kept_ms;
}

/// The position of the last message of each key, by 128 bits of its SHA-256.
class LastPositions {
 public:
  static constexpr std::size_t kKeysMax = 2 * kObjectMessages;  ///< 16 MiB

  explicit LastPositions(std::size_t messages)
      : capacity_(std::min(messages, kKeysMax)),
        slots_(capacity_ + capacity_ / 3 + 1) {}

  bool has_room(std::size_t keys) const { return used_ + keys <= capacity_; }
  void note(const proto::MessageView& message) {
    const Hash hash = hash_of(message);
    Slot& slot = slot_of(hash);
    if (slot.phys >= 0 || has_room(1)) {
      used_ += slot.phys < 0 ? 1 : 0;
      slot = {hash, message.phys_offset};
    }
  }
  bool is_superseded(const proto::MessageView& message) {
    return slot_of(hash_of(message)).phys > message.phys_offset;
  }

 private:
  using Hash = std::array<std::uint64_t, 2>;
  struct Slot {
    Hash hash{};
    std::int64_t phys = -1;
  };

  static Hash hash_of(const proto::MessageView& message) {
    std::string key = std::to_string(message.queue_id);
    key.append(" ").append(compaction_key(message.properties));
    std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
    if (SHA256(reinterpret_cast<const unsigned char*>(key.data()), key.size(), digest.data()) ==
        nullptr) {
      throw std::runtime_error("OpenSSL computes no SHA-256");
    }
    return {load_be<std::uint64_t>(digest.data()), load_be<std::uint64_t>(&digest[8])};
  }
  Slot& slot_of(const Hash& hash) {
    std::size_t i = hash[0] % slots_.size();
    while (slots_[i].phys >= 0 && slots_[i].hash != hash) {
      i = (i + 1) % slots_.size();
    }
    return slots_[i];
  }

  std::size_t capacity_;
  std::vector<Slot> slots_;
  std::size_t used_ = 0;
};

/// Other records, as those from before the policy, are kept.
bool is_compactable(const proto::MessageView& record) {
  return !compaction_key(record.properties).empty() && proto::inner_batch_count(record) == 0;
}

std::uint64_t total(Objects objects, std::uint64_t Object::* amount) {
  std::uint64_t sum = 0;
  for (const ObjectPtr& object : objects) {
    sum += (*object).*amount;
  }
  return sum;
}

/// Reads a part of an object. @return an empty one if it is lost, and skip_damaged gives it up
template <class T>
Result<T> read_or_give_up(const Output& output, const std::function<Result<T>()>& read) {
  const auto is_lost = [](const Result<T>& part) {
    return !part && (part.error().code == Errc::kNotFound || part.error().code == Errc::kCorrupt);
  };
  TENON_TRY(output.check_leads());
  if (Result<T> first = read(); !is_lost(first)) {
    return first;
  }
  // Every object is missing while the volume is not mounted, and it may have come back just now.
  TENON_TRY(output.check_location());
  Result<T> part = read();
  if (!is_lost(part)) {
    return part;
  }
  if (!output.context().options.skip_damaged) {
    return Error{part.error().code,
                 part.error().detail + "; copy it back, or set the option skip_damaged"};
  }
  log_error("archive", "the lost part of an object is skipped: {}", part.error().detail);
  return T{};
}

/// An object that was fetched with one request. If that has failed for its damage, each part is asked
/// for by itself, since some may be sound.
class Download final : public Bucket {
 public:
  Result<> fetch(const Output& output, const Object& object) {
    TENON_TRY(output.check_leads());
    bucket_ = &output.context().bucket;
    if (auto whole = bucket_->get(object.name, 0, object.stored_bytes())) {
      content_ = std::move(whole.value());
    } else if (whole.error().code != Errc::kNotFound && whole.error().code != Errc::kCorrupt) {
      return whole.error();
    }
    return ok();
  }
  /// A part that is damaged here is read from the bucket again.
  template <class T>
  Result<T> read(const Output& output, const std::function<Result<T>(Bucket&)>& from) {
    if (Result<T> part = from(*this)) {
      return part;
    }
    return read_or_give_up<T>(output, [&] { return from(*bucket_); });
  }

  Result<std::string> get(const std::string& name, std::uint64_t at, std::uint64_t bytes) override {
    if (at > content_.size() || bytes > content_.size() - at) {
      return Error{Errc::kCorrupt, name + " is too short"};
    }
    return content_.substr(at, bytes);
  }
  Result<> put(const std::string& /*name*/, std::string_view /*content*/) override {
    return only_get();
  }
  Result<std::vector<ListedObject>> list(const std::string& /*prefix*/) override {
    return only_get();
  }
  Result<> remove(const std::string& /*name*/) override { return only_get(); }

 private:
  static Error only_get() { return Error{Errc::kUnsupported, "a download can only be read"}; }

  Bucket* bucket_ = nullptr;
  std::string content_{};
};

/// In the order of queues and offsets. The objects are in memory together.
Result<> for_each_record(
    const Output& output,
    Objects objects,
    const std::function<void(const proto::MessageView&, std::string_view)>& use) {
  std::vector<Download> downloads(objects.size());
  TENON_TRY(in_parallel(objects.size(), kDownloadsAtOnce, [&](std::size_t i) {
    return downloads[i].fetch(output, *objects[i]);
  }));
  std::multimap<std::uint32_t, std::pair<std::size_t, BlockPlace>> blocks;
  for (std::size_t i = 0; i < objects.size(); ++i) {
    const auto read = [&](Bucket& from) { return read_index(from, *objects[i]); };
    TENON_TRY(const auto index, downloads[i].read<ObjectIndex>(output, read));
    for (const BlockPlace& place : index.blocks) {
      blocks.emplace(place.queue_id, std::pair(i, place));
    }
  }
  for (const auto& one : blocks) {
    const auto& place = one.second;
    const auto read = [&](Bucket& from) {
      return read_block(from, *objects[place.first], place.second);
    };
    TENON_TRY(const auto block, downloads[place.first].read<Block>(output, read));
    for (const BlockRecord& record : block.records) {
      use(block.view_of(record), block.bytes_of(record));
    }
  }
  return ok();
}

/// Those at the front that become one object. It expires as a whole, so its time is limited too.
Objects next_run(Objects objects, const Options& options, const Policy& policy) {
  std::int64_t time_max = policy.compacted ? INT64_MAX : kDayMs;
  if (policy.retention_ms > 0) {
    time_max = std::min(kDayMs, policy.retention_ms / 10);
  }
  std::uint64_t bytes = 0;
  std::uint64_t messages = 0;
  std::size_t n = 0;
  for (; n < objects.size(); ++n) {
    bytes += objects[n]->record_bytes;
    messages += objects[n]->messages;
    if (n > 0 && (bytes > options.object_bytes || messages > kObjectMessages ||
                  objects[n]->last_ms() - objects[0]->first_ms() > time_max)) {
      break;
    }
  }
  return objects.first(n);
}

/// @param keeps  empty: every record stays
Result<std::vector<ObjectPtr>> rewrite(Output& output,
                                       std::string_view topic,
                                       const Policy& policy,
                                       Objects objects,
                                       const RecordFilter& keeps) {
  std::vector<ObjectPtr> rewritten;
  while (!objects.empty()) {
    const Objects run = next_run(objects, output.context().options, policy);
    objects = objects.subspan(run.size());
    if (run.size() == 1 && !keeps) {
      rewritten.push_back(run.front());
      continue;
    }
    ObjectBuilder builder(total(run, &Object::record_bytes));
    std::uint64_t unread = total(run, &Object::messages);
    const auto copy = [&](const proto::MessageView& record, std::string_view bytes) {
      const Span span = span_of(record);
      unread -= std::min(unread, static_cast<std::uint64_t>(span.end - span.first));
      if (!keeps || keeps(record)) {
        builder.add(record, bytes);
      }
    };
    TENON_TRY(for_each_record(output, run, copy));
    output.context().counters.skipped_messages += unread;
    if (run.size() == 1 && builder.object().messages == run.front()->messages) {
      rewritten.push_back(run.front());
    } else if (builder.object().messages > 0) {
      TENON_TRY(ObjectPtr object, output.put_object(topic, builder));
      rewritten.push_back(std::move(object));
    }
  }
  return rewritten;
}

/// One pass: learns the keys of as many new objects as the table takes, and rewrites all up to there.
Result<> compact(Output& output, std::string_view topic, ArchivedTopic& entry) {
  const Objects objects = entry.objects;
  Compaction state = entry.compaction;
  LastPositions last(total(objects.subspan(state.clean_objects), &Object::messages));
  const auto note = [&](const proto::MessageView& record, std::string_view) {
    if (is_compactable(record)) {
      last.note(record);
    }
  };
  std::size_t end = state.clean_objects;
  while (end < objects.size() && last.has_room(objects[end]->messages)) {
    Objects run = next_run(objects.subspan(end), output.context().options, {.compacted = true});
    while (!last.has_room(total(run, &Object::messages))) {
      run = run.first(run.size() - 1);
    }
    TENON_TRY(for_each_record(output, run, note));
    end += run.size();
  }
  const std::int64_t now_ms = output.context().host.wall_ms();
  const bool ripe = are_tombstones_ripe(output.context(), state);
  state.tombstones = 0;
  const auto keeps = [&](const proto::MessageView& record) {
    const Span span = span_of(record);
    // A reader has reached the end of a queue only when it has got the last offset.
    if (!is_compactable(record) || span.end == entry.queues.at(span.queue_id).next) {
      return true;
    }
    const bool tombstone = is_tombstone(record);
    if (last.is_superseded(record) ||
        (tombstone && ripe && std::cmp_less(record.phys_offset, state.seen_phys))) {
      return false;
    }
    state.tombstones += tombstone ? 1 : 0;
    return true;
  };
  TENON_TRY(auto rewritten, rewrite(output, topic, entry.policy, objects.first(end), keeps));
  state.clean_objects = static_cast<std::uint32_t>(rewritten.size());
  if (ripe) {
    state.seen_ms = output.context().host.wall_ms();
    for (const ObjectPtr& object : rewritten) {
      state.seen_phys = std::max(state.seen_phys, object->end_phys);
    }
  }
  std::ranges::copy(objects.subspan(end), std::back_inserter(rewritten));
  entry.merged_ms = end == objects.size() ? now_ms : 0;
  entry.compaction = state;
  entry.objects = std::move(rewritten);
  return ok();
}

}  // namespace

bool is_merge_due(const Context& context, const ArchivedTopic& entry) {
  const std::int64_t now_ms = context.host.wall_ms();
  const bool is_time = entry.merged_ms <= now_ms - context.options.merge_every_ms;
  if (!entry.policy.compacted) {
    return is_time;
  }
  const Compaction& state = entry.compaction;
  const Objects objects = entry.objects;
  const std::uint64_t fresh = total(objects.subspan(state.clean_objects), &Object::record_bytes);
  if (fresh == 0) {
    return is_time && state.tombstones > 0 && are_tombstones_ripe(context, state);
  }
  return is_time || fresh >= total(objects.first(state.clean_objects), &Object::record_bytes);
}

Result<bool> merge_topic(Output& output, std::string_view topic, ArchivedTopic& entry) {
  if (entry.policy.compacted) {
    TENON_TRY(compact(output, topic, entry));
    return true;
  }
  TENON_TRY(const auto merged, rewrite(output, topic, entry.policy, entry.objects, {}));
  entry.merged_ms = output.context().host.wall_ms();
  entry.compaction = {};
  return std::exchange(entry.objects, merged) != merged;
}

}  // namespace tenon::archive
