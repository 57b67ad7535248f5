// Which topics are copied, and with which settings.
#include "mirror.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/feature/dispatch.h"
#include "tenon/ops/retention.h"
#include "tenon/proto/mirror.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::mirror {
namespace {

constexpr std::int32_t kWaitingQueuesMax = 1024;

bool is_compacted(const ops::Attributes& attributes) {
  const auto policy = attributes.find("cleanup.policy");
  return policy != attributes.end() && policy->second == "COMPACTION";
}

/// What deletes messages is copied only where it is in force at a Tenon source.
ops::Attributes copied_attributes(const proto::TopicConfig& theirs) {
  ops::Attributes attributes = ops::attributes_in(theirs.extra);
  for (const auto& entry : ops::inherited_attributes(theirs)) {
    attributes.erase(entry.first);
  }
  if (is_compacted(attributes)) {
    attributes.try_emplace(ops::kQueueChoiceKey, "PRODUCER");  // a new topic would get KEY
  }
  return attributes;
}

/// By "+key" and "-key". @param before  what was copied earlier
ops::Attributes edits_between(const ops::Attributes& has,
                              const ops::Attributes& before,
                              const ops::Attributes& wanted) {
  ops::Attributes edits;
  for (const auto& [key, value] : wanted) {
    if (const auto found = has.find(key); found == has.end() || found->second != value) {
      edits.emplace("+" + key, value);
    }
  }
  for (const auto& entry : before) {
    if (has.contains(entry.first) && !wanted.contains(entry.first)) {
      edits.emplace("-" + entry.first, "");
    }
  }
  return edits;
}

}  // namespace

Topic Mirror::new_topic(const std::string& group) {
  const auto owner = state_.groups.find(group);
  state_.changed = true;
  return {.group = group,
          .collecting = state_.promoted || (owner != state_.groups.end() && owner->second.promoted),
          .since = static_cast<std::int64_t>(local_.log().log_bounds().frame_end),
          .started_ms = local_.broker().wall_ms(),
          .serial = ++serial_};
}

/// @param adopts  an operator asks for it, so a local topic of the same name may become the copy
void Mirror::discover_topics(const Catalog& catalog, bool adopts) {
  for (const auto& [name, theirs] : catalog.topics) {
    const auto known = state_.topics.find(name);
    const auto owner = state_.groups.find(theirs.group);
    if ((known != state_.topics.end() && !(adopts && known->second.stop == kConflict)) ||
        (!theirs.group.empty() &&
         (owner == state_.groups.end() || !owner->second.conflict.empty()))) {
      continue;
    }
    Topic& topic = state_.topics[name] = new_topic(theirs.group);
    topic.begun = !adopts;
    const bool in_use = !topic.collecting && local_.broker().has_topic(name);
    if (!theirs.refusal.empty()) {
      stop_topic(state_, name, topic, kConflict, theirs.refusal);
    } else if (in_use && !adopts && theirs.group.empty()) {
      const char* why =
          "a local topic has this name; tenon mirror start adopts an empty one or a copy";
      stop_topic(state_, name, topic, kConflict, why);
    } else {
      topic.adopting = in_use;
    }
  }
}

Result<> Mirror::settle_topics(const Catalog& catalog) {
  for (auto& [name, topic] : state_.topics) {
    const auto theirs = catalog.topics.find(name);
    topic.gone = theirs == catalog.topics.end();
    topic.hopeless = topic.stop == kConflict && (topic.gone || theirs->second.hopeless);
    topic.unread.clear();
    if (topic.gone || !topic.stop.empty()) {
      topic.readable = 0;
      continue;
    }
    const bool was_ready = topic.applied.has_value();
    if (const Result<> settled = settle_topic(name, topic, theirs->second); !settled) {
      if (settled.error().code == Errc::kCancelled || settled.error().code == Errc::kNotReady) {
        return settled;
      }
      topic.note = settled.error().detail;
    }
    TENON_TRY(was_ready ? ok() : source_.breathe());
  }
  return ok();
}

Result<> Mirror::settle_topic(const std::string& name,
                              Topic& topic,
                              const Catalog::SourceTopic& theirs) {
  if (!theirs.refusal.empty()) {
    stop_topic(state_, name, topic, topic.adopting ? kConflict : kStopped, theirs.refusal);
    return ok();
  }
  if (std::cmp_greater(local_.log().deleted_at(name), topic.since)) {
    stop_topic(state_, name, topic, kConflict, "the copy was deleted here");
    return ok();
  }
  if (theirs.config.write_queue_count > theirs.config.read_queue_count) {
    topic.unread = "the source writes to queues that cannot be read; raise its read queues there";
  }
  if (topic.adopting) {
    TENON_TRY(std::string reason, why_not_adopted(name));
    if (!reason.empty()) {
      stop_topic(state_, name, topic, kConflict, "a local topic has this name, and " + reason);
      return ok();
    }
    topic.adopting = false;
    state_.changed = true;
  }
  if (topic.applied != theirs.config || !topic.note.empty()) {
    const Result<> applied = apply_settings(topic, theirs.config);
    if (!applied && std::cmp_less(topic.readable, theirs.config.read_queue_count)) {
      topic.unread = applied.error().detail;
    }
    TENON_TRY(applied);
  }
  topic.readable = static_cast<std::uint32_t>(theirs.config.read_queue_count);
  bool begun = true;
  for (std::uint32_t id = 0; id < topic.readable; ++id) {
    begun = topic.queues[id].begun && begun;
  }
  if (begun && !topic.begun) {
    topic.begun = state_.changed = true;
  }
  return ok();
}

/// @return empty if each local queue is empty, or ends with the source's message at that offset
Result<std::string> Mirror::why_not_adopted(const std::string& name) {
  TENON_TRY(const bool waits, local_.has_waiting(name));
  if (waits) {
    return std::string("delayed messages wait for it");
  }
  if (!feature::wait_dispatched(local_.log())) {
    return Error{Errc::kBusy, "the local queues are behind the log"};
  }
  const auto own = local_.topic(name).value_or(proto::TopicConfig{.read_queue_count = 0});
  const auto count =
      static_cast<std::uint32_t>(std::max(own.read_queue_count, own.write_queue_count));
  for (std::uint32_t id = 0; id < count; ++id) {
    const std::int64_t end = local_.end_of(name, id);
    if (end <= 0) {
      continue;
    }
    TENON_TRY(const Mark last, local_.last_of(name, id));
    TENON_TRY(auto response, source_.ask(pull_request(name, id, end - 1, 1)));
    const auto pulled = Pulled::from(std::move(response));
    if (!pulled && pulled.error().code == Errc::kBusy) {
      return pulled.error();
    }
    const auto is_same = [&last](const proto::MessageView& m) {
      return m.queue_offset == last.offset && sum_of(m) == last.sum;
    };
    if (!pulled || (last.offset < 0 ? pulled.value().min_offset < end
                                    : std::ranges::none_of(pulled.value().messages, is_same))) {
      return fmt::format("{} the last message of its queue {}{}",
                         last.offset < 0 ? "retention has deleted" : "the source lacks",
                         id,
                         pulled ? "" : "; " + pulled.error().detail);
    }
  }
  return std::string();
}

/// Queues are never taken away, and a promoted topic only gains them.
Result<> Mirror::apply_settings(Topic& topic, const proto::TopicConfig& theirs) {
  const auto own = local_.topic(theirs.name);
  const bool keeps = own && topic.collecting;
  proto::TopicConfig wanted = keeps ? *own : theirs;
  wanted.extra = own ? own->extra : decltype(wanted.extra)();
  wanted.read_queue_count = std::max(theirs.read_queue_count, own ? own->read_queue_count : 0);
  // A source is often closed to writers for the move.
  wanted.perm |= keeps ? 0 : proto::kPermRead | proto::kPermWrite;
  const ops::Attributes has = ops::attributes_in(wanted.extra);
  const auto set = [&](const ops::Attributes& edits) -> Result<> {
    std::string text = fmt::format("+{}=true", proto::kMirrorAttribute);
    for (const auto& [key, value] : edits) {
      text += fmt::format(",{}{}{}", key, key.starts_with('+') ? "=" : "", value);
    }
    const bool marked = has.contains(std::string(proto::kMirrorAttribute));
    return own == wanted && edits.empty() && marked ? ok() : local_.set_topic(wanted, text);
  };
  const auto before = topic.applied ? copied_attributes(*topic.applied) : ops::Attributes();
  const auto edits = edits_between(has, before, copied_attributes(theirs));
  TENON_TRY(set_accepted(keeps ? ops::Attributes() : edits, topic.note, set));
  topic.compacted = is_compacted(ops::attributes_in(theirs.extra));
  topic.applied = theirs;
  return ok();
}

void Mirror::settle_waiting(const Catalog& catalog) {
  for (const std::string_view name : {proto::kScheduleTopic, proto::kTimerTopic}) {
    Topic& topic = state_.waiting[std::string(name)];
    const auto theirs = catalog.waiting.find(std::string(name));
    topic.collecting = true;
    topic.gone = theirs == catalog.waiting.end();
    topic.serial = topic.serial == 0 ? ++serial_ : topic.serial;
    const std::int32_t count = topic.gone ? 0 : std::clamp(theirs->second, 0, kWaitingQueuesMax);
    topic.readable = static_cast<std::uint32_t>(count);
    for (std::uint32_t id = 0; id < topic.readable; ++id) {
      topic.queues.try_emplace(id);
    }
  }
}

/// From here on offsets differ, so the log must say where each queue is at the source.
void Mirror::open_for_sends(const std::string& name, Topic& topic) {
  if (topic.adopting) {
    stop_topic(state_, name, topic, kConflict, "a local topic has this name");
  }
  if (topic.collecting || !topic.is_ours()) {
    return;
  }
  const auto own = local_.topic(name);
  for (std::uint32_t id = 0; own && std::cmp_less(id, own->read_queue_count); ++id) {
    Queue& queue = topic.queues[id];
    if (const Result<> opened = copier_.open(name, id, queue); !opened) {
      log_warn("mirror",
               "a queue is collected without a comparison queue={}/{} reason={}",
               quote_if_needed(name),
               id,
               quote_text(opened.error().detail));
    }
    queue.same_until = queue.local_end;
  }
  topic.collecting = true;
  topic.stop.clear();
  topic.reason.clear();
}

}  // namespace tenon::mirror
