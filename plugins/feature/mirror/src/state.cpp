#include "state.h"

#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <algorithm>
#include <type_traits>

#include <fnmatch.h>

namespace tenon::mirror {
namespace {

/// Calls visit(key, member) for each plain member that is stored.
template <class T, class Visit>
void for_each_stored(T& of, const Visit& visit) {
  if constexpr (std::is_same_v<const T, const Queue>) {
    visit("next", of.next);
    visit("last", of.last.offset);
    visit("sum", of.last.sum);
    visit("source_ms", of.last.source_ms);
    visit("same_until", of.same_until);
  } else if constexpr (std::is_same_v<const T, const Topic>) {
    visit("group", of.group);
    visit("collecting", of.collecting);
    visit("adopting", of.adopting);
    visit("begun", of.begun);
    visit("stop", of.stop);
    visit("reason", of.reason);
    visit("since", of.since);
    visit("started_ms", of.started_ms);
    visit("complete_ms", of.complete_ms);
    visit("missed", of.missed);
    visit("release_from", of.release_from);
    visit("release_to", of.release_to);
  } else if constexpr (std::is_same_v<const T, const Group>) {
    visit("promoted", of.promoted);
    visit("enabled", of.enabled);
    visit("opened", of.opened);
    visit("conflict", of.conflict);
    visit("started_ms", of.started_ms);
    visit("complete_ms", of.complete_ms);
  } else {
    visit("promoted", of.promoted);
    visit("ending", of.ending);
    visit("waiting_from", of.waiting_from);
    visit("unprotected", of.unprotected);
  }
}

template <class T>
void write_members(proto::JsonWriter& out, const T& of) {
  for_each_stored(of, [&out](const char* key, const auto& value) { out.member(key, value); });
}

void write_topics(proto::JsonWriter& out, const Topics& topics) {
  out.begin_object();
  for (const auto& [name, topic] : topics) {
    write_members(out.key(name).begin_object(), topic);
    out.key("queues").begin_object();
    for (const auto& [id, queue] : topic.queues) {
      // Otherwise the local queue says it all.
      if (topic.collecting || !topic.stop.empty() || queue.next > queue.local_end) {
        write_members(out.key(std::int64_t{id}).begin_object(), queue);
        out.end_object();
      }
    }
    out.end_object().end_object();
  }
  out.end_object();
}

/// Remembers whether anything was missing or out of range.
class Reader {
 public:
  bool sound() const noexcept { return sound_; }

  template <class T>
  void members(proto::JsonNode node, T& into) {
    for_each_stored(into, [&](const char* key, auto& value) { read(node[key], value); });
  }
  template <class Use>
  void each(proto::JsonNode object, const Use& use) {
    sound_ = sound_ && object.is_object();
    for (std::size_t i = 0; object.is_object() && i < object.size(); ++i) {
      use(std::string(object.member(i).first), object.member(i).second);
    }
  }
  void topics(proto::JsonNode object, Topics& into) {
    each(object, [&](const std::string& name, proto::JsonNode node) {
      Topic& topic = into[name];
      members(node, topic);
      each(node["queues"], [&](const std::string& id, proto::JsonNode cursor) {
        Queue& queue = topic.queues[static_cast<std::uint32_t>(queue_id(id))];
        members(cursor, queue);
        sound_ = sound_ && queue.last.offset < queue.next;
      });
    });
  }
  void names(proto::JsonNode list, std::set<std::string>& into) {
    sound_ = sound_ && list.is_array();
    for (std::size_t i = 0; list.is_array() && i < list.size(); ++i) {
      into.emplace(list.at(i).string());
    }
  }
  void offsets(proto::JsonNode object, Offsets& into) {
    each(object, [&](const std::string& topic, proto::JsonNode queues) {
      each(queues, [&](const std::string& id, proto::JsonNode offset) {
        read(offset, into[topic][queue_id(id)]);
      });
    });
  }

 private:
  std::int32_t queue_id(std::string_view text) {
    const std::int32_t id = proto::parse_int(text).value_or(-1);
    sound_ = sound_ && id >= 0;
    return id;
  }
  void read(proto::JsonNode node, std::int64_t& value) {
    value = node.integer().value_or(-2);
    sound_ = sound_ && value >= -1 && value <= kOffsetMax;
  }
  void read(proto::JsonNode node, bool& value) {
    value = node.boolean().value_or(false);
    sound_ = sound_ && node.is_bool();
  }
  void read(proto::JsonNode node, std::string& value) {
    value = node.string();
    sound_ = sound_ && node.is_string();
  }

  bool sound_ = true;
};

}  // namespace

Mark mark_of(const proto::MessageView& original) noexcept {
  return {original.queue_offset,
          sum_of(original),
          std::clamp<std::int64_t>(original.store_ms, 0, kOffsetMax)};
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

std::string encode(const State& state) {
  std::string text;
  proto::JsonWriter out(text);
  write_members(out.begin_object().member("version", kStateVersion), state);
  for (const auto& [key, names] : {std::pair{"topic_patterns", &state.topic_patterns.all},
                                   {"group_patterns", &state.group_patterns.all},
                                   {"source_groups", &state.source_groups}}) {
    out.key(key).begin_array();
    for (const std::string& name : *names) {
      out.value(name);
    }
    out.end_array();
  }
  write_topics(out.key("topics"), state.topics);
  write_topics(out.key("waiting"), state.waiting);
  out.key("groups").begin_object();
  for (const auto& [name, group] : state.groups) {
    write_members(out.key(name).begin_object(), group);
    out.key("handed_over").begin_object();
    for (const auto& [topic, queues] : group.handed_over) {
      out.key(topic).begin_object();
      for (const auto& [id, offset] : queues) {
        out.key(std::int64_t{id}).value(offset);
      }
      out.end_object();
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
  in.names(root["topic_patterns"], state.topic_patterns.all);
  in.names(root["group_patterns"], state.group_patterns.all);
  in.names(root["source_groups"], state.source_groups);
  in.topics(root["topics"], state.topics);
  in.topics(root["waiting"], state.waiting);
  in.each(root["groups"], [&](const std::string& name, proto::JsonNode node) {
    in.members(node, state.groups[name]);
    in.offsets(node["handed_over"], state.groups[name].handed_over);
  });
  return in.sound() ? Result<State>(std::move(state)) : damaged;
}

}  // namespace tenon::mirror
