#include "upload.h"

#include "tenon/base/endian.h"
#include "tenon/base/log.h"

#include <fmt/format.h>

#include <array>

namespace tenon::archive {
namespace {

/// Of each queue in one round, so that a backlog frees the log as it shrinks.
constexpr std::uint64_t kRoundSegments = 4;
constexpr std::size_t kEntriesAtOnce = 128;

class TopicUpload {
 public:
  TopicUpload(Output& output,
              const Topic& topic,
              std::uint64_t expected_bytes,
              ArchivedTopic& entry,
              UploadOutcome& outcome)
      : output_(output),
        context_(output.context()),
        topic_(topic),
        tag_(topic_tag(topic.name)),
        expected_bytes_(std::min(expected_bytes, context_.options.object_bytes)),
        entry_(entry),
        outcome_(outcome) {}

  Result<> copy_queue(std::uint32_t id, const QueueState& queue, std::uint64_t safe_end) {
    const LocalLog& local = context_.local;
    const ArchivedQueue& archived = queue_in(&entry_, id);
    Cursor at{id, queue.handle, archived.next};
    if (reuses_offsets(local, at.handle, archived)) {
      stall(at,
            "the queue has given lower offsets to new messages; consume or export them, and then "
            "delete the topic");
      return ok();
    }
    // Not past the safe end, even if it has expired: such offsets may be given out again.
    if (queue.expired_below > at.offset &&
        position_from(local, at.handle, queue.expired_below - 1) < safe_end) {
      at.offset = queue.expired_below;
    }
    const std::int64_t local_min = local.bounds(at.handle).min_offset;
    if (at.offset < local_min && context_.broker.log().lacks_records()) {
      stall(at, "this master lacks messages that another member may have");
      return ok();
    }
    at.offset = std::max(at.offset, local_min);
    const std::uint64_t first = std::min(position_from(local, at.handle, at.offset), safe_end);
    const std::uint64_t round_end = first + kRoundSegments * local.info().segment_bytes;
    at.limit = topic_.uploads ? std::min(safe_end, round_end) : safe_end;
    for (bool more = true; more;) {
      more = copy_some(at);
      if (at.offset != queue_in(&entry_, id).next) {
        reached_[id] = {at.offset, safe_end};
      }
      if (is_full()) {
        TENON_TRY(flush());
      }
    }
    outcome_.more =
        outcome_.more || (!at.stalled && position_from(local, at.handle, at.offset) < safe_end &&
                          at.limit < safe_end);
    return ok();
  }

  Result<> flush() {
    if (builder_) {
      TENON_TRY(ObjectPtr object, output_.put_object(topic_.name, *builder_));
      entry_.objects.push_back(std::move(object));
      builder_.reset();
    }
    for (auto& [id, queue] : std::exchange(reached_, {})) {
      entry_.queues[id] = std::move(queue);
      outcome_.changed = true;
    }
    return ok();
  }

 private:
  struct Cursor {
    std::uint32_t id = 0;
    tenon_queue handle = 0;
    std::int64_t offset = 0;
    std::uint64_t limit = 0;  ///< in the log
    bool stalled = false;
  };

  bool is_full() const {
    return builder_ && (builder_->object().record_bytes >= context_.options.object_bytes ||
                        builder_->object().messages >= kObjectMessages);
  }

  void stall(Cursor& at, std::string_view reason) {
    at.stalled = true;
    outcome_.problem = fmt::format(
        "queue {}/{} is not archived from offset {} on: {}", topic_.name, at.id, at.offset, reason);
  }

  /// @return whether there may be more
  bool copy_some(Cursor& at) {
    std::array<tenon_index_entry, kEntriesAtOnce> entries{};
    std::size_t n = 0;
    std::int64_t next = 0;
    ScopedHold held;
    const tenon_status status = context_.local.index_read(
        at.handle, at.offset, entries.data(), entries.size(), &n, &next, &held);
    if ((status == TENON_GAP || status == TENON_RANGE_LOW) && next > at.offset) {
      at.offset = next;
      return true;
    }
    if (status < 0 && at.offset < context_.local.bounds(at.handle).max_offset) {
      stall(at, "its consume queue cannot be read");
    }
    std::vector<tenon_extent> extents;
    for (const tenon_index_entry& entry : std::span(entries).first(status < 0 ? 0 : n)) {
      if (entry.phys + entry.bytes > at.limit) {
        break;
      }
      if (extents.empty() || extents.back().phys != entry.phys) {
        extents.push_back({entry.phys, entry.bytes, 0});
      }
    }
    return !extents.empty() && copy_records(at, extents);
  }

  bool copy_records(Cursor& at, std::span<const tenon_extent> extents) {
    std::vector<tenon_view> views(extents.size());
    std::uint64_t next_file = 0;
    ScopedHold held;
    const auto fetch = [&] {
      return context_.local.fetch_each(
                 extents.data(), views.size(), 0, views.data(), &next_file, &held) >= 0;
    };
    if (!fetch()) {
      views.resize(1);  // the unreadable page may be a later record's
      if (!fetch()) {
        return skip_damage(at);
      }
    }
    proto::MessageView record;
    for (std::size_t i = 0; i < views.size() && !is_full(); ++i) {
      const std::string_view bytes = text_of(views[i]);
      if (!proto::decode_message(as_bytes(bytes), record) || record.topic != topic_.name ||
          std::cmp_not_equal(record.queue_id, at.id) || record.queue_offset != at.offset ||
          std::cmp_not_equal(record.phys_offset, extents[i].phys) || !has_sound_body(record)) {
        return i > 0 || skip_damage(at);
      }
      if (!builder_) {
        builder_.emplace(expected_bytes_);
      }
      builder_->add(record, bytes);
      note_position(record);
      at.offset = span_of(record).end;
    }
    return true;
  }

  void note_position(const proto::MessageView& record) {
    if (outcome_.positions && outcome_.positions->size() < kMappedPositions) {
      outcome_.positions->add(tag_, record);
    } else {
      outcome_.positions.reset();
    }
  }

  bool skip_damage(Cursor& at) {
    // No floor keeps a message that was unread when the copy began.
    if (const LocalLog& local = context_.local;
        !topic_.uploads &&
        (position_from(local, at.handle, at.offset) < local.log_bounds().min_phys ||
         at.offset < local.bounds(at.handle).min_offset)) {
      return false;
    }
    if (!context_.options.skip_damaged) {
      stall(at, "the message is damaged; repair it, or set the option skip_damaged");
      return false;
    }
    log_error("archive",
              "a damaged message is left out of the archive topic={} queue={} offset={}",
              topic_.name,
              at.id,
              at.offset);
    ++at.offset;
    ++context_.counters.skipped_messages;
    return true;
  }

  Output& output_;
  const Context& context_;
  const Topic& topic_;
  const std::uint16_t tag_;
  const std::uint64_t expected_bytes_;
  ArchivedTopic& entry_;
  UploadOutcome& outcome_;
  std::optional<ObjectBuilder> builder_{};
  std::map<std::uint32_t, ArchivedQueue>
      reached_{};  ///< counts once the builder's object is stored
};

}  // namespace

std::uint64_t bytes_to_upload(const LocalLog& local,
                              const Topic& topic,
                              const ArchivedTopic& entry,
                              std::uint64_t safe_end,
                              std::uint64_t enough) {
  std::uint64_t bytes = 0;
  std::array<tenon_index_entry, kEntriesAtOnce> entries{};
  for (const auto& [id, queue] : topic.queues) {
    const std::int64_t end = local.bounds(queue.handle).max_offset;
    std::uint64_t phys = 0;  // of the last record, which an inner batch lists many times
    for (std::int64_t at = std::max(queue_in(&entry, id).next, queue.expired_below);
         at < end && phys < safe_end && bytes <= enough;) {
      std::size_t n = 0;
      std::int64_t next = at;
      ScopedHold held;
      const tenon_status status =
          local.index_read(queue.handle, at, entries.data(), entries.size(), &n, &next, &held);
      for (const tenon_index_entry& one : std::span(entries).first(status < 0 ? 0 : n)) {
        bytes += std::exchange(phys, one.phys) != one.phys && one.phys < safe_end ? one.bytes : 0;
      }
      at = next > at ? next : end;
    }
  }
  return bytes;
}

Result<> upload_topic(Output& output,
                      const Topic& topic,
                      std::uint64_t safe_end,
                      std::uint64_t expected_bytes,
                      ArchivedTopic& entry,
                      UploadOutcome& outcome) {
  // Trap: while the storage works on a deletion, the queues still have the deleted topic's messages.
  if (safe_end <= topic.deleted_at) {
    return ok();
  }
  TopicUpload upload(output, topic, expected_bytes, entry, outcome);
  for (const auto& [id, queue] : topic.queues) {
    TENON_TRY(upload.copy_queue(id, queue, safe_end));
  }
  return upload.flush();
}

}  // namespace tenon::archive
