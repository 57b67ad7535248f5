#include "state.h"

#include "tenon/base/check.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/json.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <type_traits>

#include <fnmatch.h>

namespace tenon::mirror {
namespace {

/// A phase is stored as these flags.
struct TopicFlags {
  bool collecting = false;
  bool adopting = false;
  std::string stop{};
  bool skipped = false;
};
struct GroupFlags {
  bool promoted = false;
  bool opened = false;
  bool local = false;
};

Phase phase_of(const TopicFlags& flags) {
  if (flags.stop == kConflict) {
    return flags.skipped ? Phase::kSkipped : flags.collecting ? Phase::kDropped : Phase::kConflict;
  }
  if (flags.collecting) {
    return flags.stop.empty() ? Phase::kCollecting : Phase::kHalted;
  }
  if (flags.stop.empty()) {
    return flags.adopting ? Phase::kAdopting : Phase::kFollowing;
  }
  return flags.stop == kDiverged ? Phase::kDiverged : Phase::kStopped;
}

Phase phase_of(const GroupFlags& flags, bool has_reason) {
  if (has_reason) {
    return flags.local ? Phase::kLocal : Phase::kConflict;
  }
  return !flags.promoted ? Phase::kFollowing : flags.opened ? Phase::kPromoted : Phase::kOpening;
}

/// `visit` receives the optional members, which a stored state may lack. Empty ones are not written.
template <class T, class Visit>
void for_each_added(T& of, const Visit& visit) {
  if constexpr (std::is_same_v<const T, const TopicFlags>) {
    visit("skipped", of.skipped);
  } else if constexpr (std::is_same_v<const T, const GroupFlags>) {
    visit("local", of.local);
  } else if constexpr (std::is_same_v<const T, const Queue>) {
    visit("exact", of.last.has_exact_time);
  } else if constexpr (std::is_same_v<const T, const Topic>) {
    visit("whole", of.was_complete);
    visit("unsure", of.unsure);
    visit("life_from", of.source_deleted_at);
    visit("attributes", of.attributes);
    visit("carried", of.carried);
    visit("shortfall", of.shortfall);
    visit("delivered", of.delivered);
  } else if constexpr (std::is_same_v<const T, const Group>) {
    visit("attributes", of.attributes);
  } else if constexpr (std::is_same_v<const T, const State>) {
    visit("own_groups", of.own_groups);
    visit("moved_groups", of.moved_groups);
    visit("moved_topics", of.moved_topics);
    visit("delivered", of.delivered);
  }
}

/// `visit` receives the key and the value of each plain member that every stored state has.
template <class T, class Visit>
void for_each_stored(T& of, const Visit& visit) {
  if constexpr (std::is_same_v<const T, const Queue>) {
    visit("next", of.next);
    visit("last", of.last.offset);
    visit("sum", of.last.sum);
    visit("source_ms", of.last.source_ms);
    visit("same_until", of.same_until);
  } else if constexpr (std::is_same_v<const T, const Delivered>) {
    visit("has_levels", of.has_levels);
    visit("levels", of.levels);
    visit("timer_ms", of.timer_ms);
    visit("timer_offset", of.timer_offset);
  } else if constexpr (std::is_same_v<const T, const TopicFlags>) {
    visit("collecting", of.collecting);
    visit("adopting", of.adopting);
    visit("stop", of.stop);
  } else if constexpr (std::is_same_v<const T, const GroupFlags>) {
    visit("promoted", of.promoted);
    visit("opened", of.opened);
  } else if constexpr (std::is_same_v<const T, const Topic>) {
    visit("group", of.group);
    visit("begun", of.begun);
    visit("reason", of.reason);
    visit("since", of.since);
    visit("started_ms", of.started_ms);
    visit("complete_ms", of.complete_ms);
    visit("missed", of.missed);
    visit("release_from", of.release_from);
    visit("release_to", of.release_to);
  } else if constexpr (std::is_same_v<const T, const Group>) {
    visit("enabled", of.enabled);
    visit("conflict", of.reason);
    visit("started_ms", of.started_ms);
    visit("complete_ms", of.complete_ms);
  } else {
    visit("promoted", of.promoted);
    visit("ending", of.ending);
    visit("waiting_from", of.waiting_from);
    visit("unprotected", of.unprotected);
    visit("topic_patterns", of.topic_patterns.all);
    visit("group_patterns", of.group_patterns.all);
    visit("source_groups", of.source_groups);
  }
}

using ByQueue = std::map<std::int32_t, std::int64_t>;

template <class T>
void write_members(proto::JsonWriter& out, const T& of);

template <class T>
void write_value(proto::JsonWriter& out, const T& value) {
  if constexpr (std::is_same_v<T, Names>) {
    out.begin_array();
    for (const std::string& name : value) {
      out.value(name);
    }
    out.end_array();
  } else if constexpr (std::is_same_v<T, Values>) {
    out.begin_object();
    for (const auto& [key, text] : value) {
      out.member(key, text);
    }
    out.end_object();
  } else if constexpr (std::is_same_v<T, ByQueue>) {
    out.begin_object();
    for (const auto& [id, offset] : value) {
      out.key(std::int64_t{id}).value(offset);
    }
    out.end_object();
  } else if constexpr (std::is_same_v<T, std::optional<Delivered>>) {
    write_value(out, *value);
  } else if constexpr (std::is_same_v<T, Delivered>) {
    write_members(out.begin_object(), value);
    out.end_object();
  } else {
    out.value(value);
  }
}

template <class T>
void write_members(proto::JsonWriter& out, const T& of) {
  for_each_stored(of,
                  [&out](const char* key, const auto& value) { write_value(out.key(key), value); });
  for_each_added(of, [&out]<class Value>(const char* key, const Value& value) {
    if (value != Value{}) {
      write_value(out.key(key), value);
    }
  });
}

void write_topics(proto::JsonWriter& out, const Topics& topics, bool all_marks) {
  out.begin_object();
  for (const auto& [name, topic] : topics) {
    write_members(out.key(name).begin_object(), topic);
    TENON_CHECK(topic.phase != Phase::kNew, "topic {} is stored without a state", name);
    write_members(out,
                  TopicFlags{topic.is_promoted(),
                             topic.phase == Phase::kAdopting,
                             std::string(topic.stop()),
                             topic.phase == Phase::kSkipped});
    if (all_marks && !topic.copied.empty()) {
      write_value(out.key("copied"), topic.copied);
    }
    out.key("queues").begin_object();
    for (const auto& [id, queue] : topic.queues) {
      // A following queue needs its mark here too, because its last copy may expire.
      const std::int64_t implied = all_marks ? 0 : queue.local_end;
      if (topic.is_promoted() || !topic.stop().empty() || queue.next > implied) {
        write_members(out.key(std::int64_t{id}).begin_object(), queue);
        out.end_object();
      }
    }
    out.end_object().end_object();
  }
  out.end_object();
}

/// A Reader remembers whether any member was missing or out of range.
class Reader {
 public:
  bool is_valid() const noexcept { return valid_; }

  template <class T>
  void members(proto::JsonNode node, T& into) {
    for_each_stored(into, [&](const char* key, auto& value) { read(node[key], value); });
    for_each_added(into, [&](const char* key, auto& value) {
      if (node[key]) {
        read(node[key], value);
      }
    });
  }
  template <class Use>
  void each(proto::JsonNode object, const Use& use) {
    valid_ = valid_ && object.is_object();
    for (std::size_t i = 0; object.is_object() && i < object.size(); ++i) {
      use(std::string(object.member(i).first), object.member(i).second);
    }
  }
  void topics(proto::JsonNode object, Topics& into) {
    each(object, [&](const std::string& name, proto::JsonNode node) {
      Topic& topic = into[name];
      members(node, topic);
      TopicFlags flags;
      members(node, flags);
      topic.phase = phase_of(flags);
      if (node["copied"]) {
        read(node["copied"], topic.copied);
      }
      each(node["queues"], [&](const std::string& id, proto::JsonNode cursor) {
        Queue& queue = topic.queues[static_cast<std::uint32_t>(queue_id(id))];
        members(cursor, queue);
        valid_ = valid_ && queue.last.offset < queue.next;
      });
    });
  }
  void offsets(proto::JsonNode object, Offsets& into) {
    each(object,
         [&](const std::string& topic, proto::JsonNode queues) { read(queues, into[topic]); });
  }

 private:
  std::int32_t queue_id(std::string_view text) {
    const std::int32_t id = proto::parse_int(text).value_or(-1);
    valid_ = valid_ && id >= 0;
    return id;
  }
  void read(proto::JsonNode node, std::int64_t& value) {
    value = node.integer().value_or(-2);
    valid_ = valid_ && value >= -1 && value <= kOffsetMax;
  }
  void read(proto::JsonNode list, Names& into) {
    valid_ = valid_ && list.is_array();
    for (std::size_t i = 0; list.is_array() && i < list.size(); ++i) {
      into.emplace(list.at(i).string());
    }
  }
  void read(proto::JsonNode object, ByQueue& into) {
    each(object,
         [&](const std::string& id, proto::JsonNode offset) { read(offset, into[queue_id(id)]); });
  }
  void read(proto::JsonNode object, Values& into) {
    each(object, [&](const std::string& key, proto::JsonNode text) { read(text, into[key]); });
  }
  void read(proto::JsonNode node, Delivered& value) { members(node, value); }
  void read(proto::JsonNode node, std::optional<Delivered>& value) {
    members(node, value.emplace());
  }
  void read(proto::JsonNode node, bool& value) {
    value = node.boolean().value_or(false);
    valid_ = valid_ && node.is_bool();
  }
  void read(proto::JsonNode node, std::string& value) {
    value = node.string();
    valid_ = valid_ && node.is_string();
  }

  bool valid_ = true;
};

}  // namespace

void Delivered::read_levels(std::string_view body) {
  if (const auto table = proto::decode_delay_offset_table(body); table && !body.empty()) {
    has_levels = true;
    levels = table.value().offsets;
    std::erase_if(levels, [](const auto& one) {
      return one.first < 1 || one.second <= 0 || one.second > kOffsetMax;
    });
  }
}

void Delivered::read_timer(std::string_view body) noexcept {
  constexpr std::size_t kOffsetAt = 16;
  if (body.size() < kOffsetAt + sizeof timer_offset) {
    return;
  }
  const auto ms = load_be<std::int64_t>(body.data());
  const auto offset = load_be<std::int64_t>(&body[kOffsetAt]);
  if (std::min(ms, offset) >= 0 && std::max(ms, offset) <= kOffsetMax) {
    timer_ms = ms;
    timer_offset = offset;
  }
}

std::optional<bool> Delivered::covers(const proto::MessageView& waiting,
                                      std::int64_t due_ms) const {
  if (waiting.topic != proto::kScheduleTopic) {
    return timer_ms > 0 ? std::optional(due_ms < timer_ms && waiting.queue_offset < timer_offset)
                        : std::nullopt;
  }
  const auto level = levels.find(std::min(waiting.queue_id, INT32_MAX - 1) + 1);
  return has_levels ? std::optional(level != levels.end() && waiting.queue_offset < level->second)
                    : std::nullopt;
}

void Topic::on(Event event, std::string why) {
  phase = phase_after(Subject::kTopic, phase, event);
  reason = std::move(why);
  TENON_CHECK(reason.empty() == stop().empty(), "exactly a topic that is not copied has a reason");
}

std::string_view Topic::stop() const noexcept {
  switch (phase) {
    case Phase::kConflict:
    case Phase::kDropped:
    case Phase::kSkipped:
      return kConflict;
    case Phase::kDiverged:
      return kDiverged;
    case Phase::kStopped:
    case Phase::kHalted:
      return kStopped;
    default:
      return {};
  }
}

std::string Topic::why_blocked() const {
  if (!reason.empty() || !unread.empty()) {
    return reason.empty() ? unread : reason;
  }
  for (const auto& [id, queue] : queues) {
    if (id < readable && queue.is_blocked()) {
      return fmt::format("queue {}: {}", id, queue.problem->detail);
    }
  }
  return {};
}

std::string Topic::why_unsure() const {
  return fmt::format(
      "the source has compacted {} offsets before they were copied, so a tombstone may be missing "
      "and its key live on here (restart the topic)",
      unsure);
}

std::string Topic::why_shorter() const {
  return fmt::format("{}{}{}", shortfall, shortfall.empty() || note.empty() ? "" : "; ", note);
}

std::uint64_t caught_ns_of(const Topic& topic, bool waits, bool by_polls) noexcept {
  if (topic.gone && topic.stop().empty()) {
    return UINT64_MAX;
  }
  std::uint64_t oldest =
      topic.is_copied() && topic.unread.empty() && topic.serial != 0 && (waits || topic.applied)
          ? UINT64_MAX
          : 0;
  for (const auto& [id, queue] : topic.queues) {
    // A denied queue of waiting messages holds nothing back; the report calls it unprotected.
    const bool denied = waits && queue.problem && queue.problem->code == Errc::kDenied;
    if (id < topic.readable && !denied) {
      oldest = std::min(oldest, std::max(queue.caught_ns, by_polls ? queue.polled_ns : 0));
    }
  }
  return oldest;
}

std::int64_t offset_in(const Offsets& offsets, std::string_view topic, std::int32_t id) {
  const auto queues = offsets.find(topic);
  return queues != offsets.end() && queues->second.contains(id) ? queues->second.at(id) : -1;
}

void Group::on(Event event, std::string why) {
  phase = phase_after(Subject::kGroup, phase, event);
  reason = std::move(why);
  TENON_CHECK(reason.empty() == (is_ours() || phase == Phase::kNew),
              "exactly a consumer group that is not copied has a reason");
}

bool Patterns::match(std::string_view name) const {
  return std::ranges::any_of(all, [text = std::string(name)](const std::string& one) {
    return one == text || ::fnmatch(one.c_str(), text.c_str(), 0) == 0;
  });
}

bool Patterns::are_plain() const noexcept {
  return std::ranges::all_of(
      all, [](const std::string& one) { return one.find('*') == std::string::npos; });
}

Topic* State::find(std::string_view name) noexcept {
  for (Topics* among : {&topics, &waiting}) {
    if (const auto found = among->find(name); found != among->end()) {
      return &found->second;
    }
  }
  return nullptr;
}

Topic& State::waiting_topic(std::string_view name) {
  Topic& topic = waiting[std::string(name)];
  if (topic.phase == Phase::kNew) {
    topic.on(Event::kPromote);  // Waiting messages are always collected.
  }
  return topic;
}

std::string encode(const State& state, bool all_marks) {
  std::string text;
  proto::JsonWriter out(text);
  write_members(out.begin_object().member("version", kStateVersion), state);
  write_topics(out.key("topics"), state.topics, all_marks);
  write_topics(out.key("waiting"), state.waiting, all_marks);
  out.key("groups").begin_object();
  for (const auto& [name, group] : state.groups) {
    write_members(out.key(name).begin_object(), group);
    TENON_CHECK(group.phase != Phase::kNew, "consumer group {} is stored without a state", name);
    write_members(
        out,
        GroupFlags{
            group.is_promoted(), group.phase == Phase::kPromoted, group.phase == Phase::kLocal});
    out.key("handed_over").begin_object();
    for (const auto& [topic, queues] : group.handed_over) {
      write_value(out.key(topic), queues);
    }
    out.end_object().end_object();
  }
  out.end_object().end_object();
  return text;
}

Result<State> decode_state(std::string_view json) {
  const Error damaged{Errc::kCorrupt, "the mirror's state is damaged"};
  const auto document = proto::JsonDocument::parse(json);
  const proto::JsonNode root = document ? document.value().root() : proto::JsonNode();
  const auto version = root["version"].integer();
  if (!version) {
    return damaged;
  }
  if (*version != kStateVersion) {
    return Error{Errc::kIncompatible,
                 fmt::format("the mirror's state has version {}, and this release reads {}",
                             *version,
                             kStateVersion)};
  }
  State state;
  Reader in;
  in.members(root, state);
  in.topics(root["topics"], state.topics);
  in.topics(root["waiting"], state.waiting);
  in.each(root["groups"], [&](const std::string& name, proto::JsonNode node) {
    Group& group = state.groups[name];
    GroupFlags flags;
    in.members(node, group);
    in.members(node, flags);
    group.phase = phase_of(flags, !group.reason.empty());
    in.offsets(node["handed_over"], group.handed_over);
  });
  return in.is_valid() ? Result<State>(std::move(state)) : damaged;
}

}  // namespace tenon::mirror
