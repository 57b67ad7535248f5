// The settings and offsets of consumer groups.
#include "mirror.h"

#include "tenon/base/check.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::mirror {
namespace {

/// Far longer than commits take to reach the disk and the replicas.
constexpr std::chrono::seconds kHandOverTime{60};

/// Where a local consumer group stands beside its namesake at the source.
struct Standing {
  bool ahead = false;
  bool behind = false;
  bool reads_others = false;  ///< topics that are not selected
};

Standing standing_of(const Offsets& own, const Offsets& theirs, const Catalog& catalog) {
  Standing standing;
  for (const auto& [topic, queues] : own) {
    if (proto::holds_failed_messages(topic)) {
      continue;
    }
    if (!catalog.topics.contains(topic)) {
      standing.reads_others = true;
      continue;
    }
    for (const auto& [id, offset] : queues) {
      const std::int64_t there = std::max<std::int64_t>(offset_in(theirs, topic, id), 0);
      standing.ahead = standing.ahead || offset > there;
      standing.behind = standing.behind || offset < there;
    }
  }
  return standing;
}

proto::Command window_request(std::int32_t code,
                              std::string_view group,
                              std::string_view topic,
                              std::int32_t id) {
  proto::Command request{.code = code};
  request.set("consumerGroup", group).set("topic", topic).set("queueId", id);
  return request;
}

constexpr std::string_view kHasMoved =
    "it consumes here already; tenon mirror start with its very name makes it follow";

}  // namespace

void Mirror::renew_group(const std::string& name, const Catalog::SourceGroup& theirs, Event event) {
  Group& group = state_.groups[name];
  if (group.phase != Phase::kNew) {
    group.on(Event::kRenew);
    for (auto& [failures, topic] : state_.topics) {
      if (topic.group == name) {
        renew_topic(failures, name).on(Event::kAdopt);
      }
    }
  }
  group = {.enabled = !theirs.config || theirs.config->consume_enable,
           .started_ms = local_.broker().wall_ms()};
  const std::string_view clash =
      local_.has_members(name)
          ? "it has members here; stop them, and run tenon mirror start again"
          : "a local consumer group has this name; tenon mirror start adopts it";
  group.on(event,
           std::string(event == Event::kClash  ? clash
                       : event == Event::kSkip ? kHasMoved
                                               : ""));
  state_.changed = true;
}

void Mirror::discover_groups(const Catalog& catalog) {
  for (const auto& [name, theirs] : catalog.groups) {
    if (!state_.promoted && !state_.groups.contains(name)) {
      const bool in_use = local_.has_members(name) || local_.group(name);
      renew_group(name, theirs, in_use ? Event::kClash : Event::kFollow);
    }
  }
}

/// What a start does to each consumer group. A pattern takes none away from its consumers here.
/// @param adds  it selects more topics, so a promoted one may be named only out of habit
Result<std::map<std::string, Event>> Mirror::judge_groups(const Catalog& catalog,
                                                          const Names& named,
                                                          bool adds,
                                                          Effect& effect) const {
  TENON_TRY(auto offsets, local_.offsets());
  std::map<std::string, Event> events;
  for (const auto& [name, theirs] : catalog.groups) {
    const Phase phase = state_.groups.contains(name) ? state_.groups.at(name).phase : Phase::kNew;
    const Standing here = standing_of(offsets[name], theirs.offsets, catalog);
    const bool runs = local_.has_members(name);
    const bool was_moved = state_.moved_groups.contains(name) && local_.group(name);
    const bool insists = named.contains(name) && (phase != Phase::kNew || !was_moved);
    if (phase == Phase::kPromoted && insists && !runs && !here.ahead) {
      effect.notes.push_back(
          fmt::format("consumer group {} was promoted, and follows again", name));
      events[name] = Event::kFollow;
    } else if (phase == Phase::kPromoted || phase == Phase::kOpening) {
      if (insists && !adds) {
        return refused(
            fmt::format("consumer group {} is promoted and in use here; to have it follow again, "
                        "stop its members "
                        "and reset its offsets",
                        name));
      }
      effect.notes.push_back(fmt::format("consumer group {} stays promoted", name));
      continue;
    } else if (phase != Phase::kFollowing) {
      const bool moved =
          phase == Phase::kLocal || here.ahead || here.reads_others || (was_moved && !here.behind);
      events[name] = moved && !insists ? Event::kSkip : runs ? Event::kClash : Event::kFollow;
      if (events[name] == Event::kSkip) {
        effect.notes.push_back(fmt::format("consumer group {} is left alone: {}", name, kHasMoved));
        continue;
      }
    }
    effect.groups.insert(name);
  }
  return events;
}

/// It must not consume here: its retries would take offsets that belong to the source.
Result<> Mirror::apply_settings(const std::string& name,
                                Group& group,
                                const Catalog::SourceGroup& theirs) {
  const auto own = local_.group(name);
  if (own && !own->consume_enable && group.applied == theirs.config) {
    return ok();
  }
  proto::SubscriptionGroupConfig wanted =
      theirs.config.value_or(own.value_or(proto::SubscriptionGroupConfig{.name = name}));
  if (theirs.config && std::exchange(group.enabled, wanted.consume_enable) != group.enabled) {
    state_.changed = true;
  }
  wanted.consume_enable = false;
  const ops::Attributes attributes =
      theirs.config ? ops::attributes_in(wanted.extra) : ops::Attributes();
  wanted.extra.erase("attributesInForce");
  const auto set = [&](const ops::Attributes& edits, bool only_checks) {
    if (own == wanted && edits.empty()) {
      return Result<>(ok());
    }
    proto::SubscriptionGroupConfig edited = wanted;
    edited.extra["attributes"] = json_of(edits);
    return local_.set_group(edited, only_checks);
  };
  Names copied = theirs.config ? group.attributes : Names();
  TENON_TRY(set_accepted(own ? ops::attributes_in(own->extra) : ops::Attributes(),
                         attributes,
                         copied,
                         group.note,
                         set));
  state_.changed = std::exchange(group.attributes, copied) != copied || state_.changed;
  group.applied = theirs.config;
  return ok();
}

/// The source's offsets as they hold here: never beyond what is copied, and only of copied topics.
Offsets Mirror::translated(const Offsets& offsets) const {
  Offsets out;
  for (const auto& [name, queues] : offsets) {
    const auto found = state_.topics.find(name);
    if (found == state_.topics.end() || !found->second.is_copied() || found->second.readable == 0) {
      continue;
    }
    const Topic& topic = found->second;
    for (const auto& [id, offset] : queues) {
      const auto queue = topic.queues.find(static_cast<std::uint32_t>(id));
      if (offset >= 0 && queue != topic.queues.end()) {
        out[name][id] = std::min(
            offset,
            topic.is_promoted() ? queue->second.same_until : local_.end_of(name, queue->first));
      }
    }
  }
  return out;
}

void Mirror::commit(const std::string& name, const Offsets& offsets) {
  for (const auto& [topic, queues] : offsets) {
    for (const auto& [id, offset] : queues) {
      if (local_.offset(name, topic, id) != offset) {
        local_.commit(name, topic, id, offset);
      }
    }
  }
}

/// @param read_ns  the offsets were read after this, and before now
Result<> Mirror::settle_groups(const Catalog& catalog, std::uint64_t read_ns) {
  Names gated;
  for (auto& [name, group] : state_.groups) {
    const auto theirs = catalog.groups.find(name);
    group.gone = theirs == catalog.groups.end();
    if (group.gone) {
      group.latest.clear();
      continue;
    }
    group.latest = theirs->second.offsets;
    group.denied = theirs->second.denied;
    if (group.phase == Phase::kPromoted || group.phase == Phase::kLocal) {
      seed(name, group);
    }
    if (!group.follows()) {
      continue;
    }
    if (const Result<> applied = apply_settings(name, group, theirs->second); !applied) {
      group.note = applied.error().detail;
      continue;
    }
    const auto is_committed = [&, &group_name = name](const auto& entry) {
      return !state_.topics.contains(entry.first) ||
             std::ranges::all_of(entry.second, [&](const auto& one) {
               return local_.offset(group_name, entry.first, one.first) == one.second;
             });
    };
    if (std::ranges::all_of(group.latest, is_committed)) {
      group.pending.reset();
      group.complete_ms = group.denied.empty() ? wall_ms_at(read_ns) : group.complete_ms;
    } else if (!group.pending) {
      group.pending = group.latest;
      group.pending_ns = now_ns();
      gated.insert(name);
    }
  }
  for (Topics* topics : {&state_.topics, &state_.waiting}) {
    for (auto& [name, topic] : *topics) {
      if (topics == &state_.waiting ? !gated.empty() : gated.contains(topic.group)) {
        Copier::recheck(topic);
      }
    }
  }
  return ok();
}

/// An offset may have passed a message that has failed. So it counts only when the retry is here.
void Mirror::commit_pending() {
  if (state_.waiting.empty() || std::ranges::none_of(state_.groups, [](const auto& one) {
        return one.second.pending.has_value();
      })) {
    return;
  }
  std::uint64_t waiting_ns = UINT64_MAX;
  for (const auto& [name, topic] : state_.waiting) {
    waiting_ns = std::min(waiting_ns, caught_ns_of(topic, true));
  }
  std::map<std::string_view, std::uint64_t> failures_ns;
  for (const auto& [name, topic] : state_.topics) {
    // Dead letters are not delivered again, so their topic stops alone.
    if (!topic.group.empty() &&
        (!name.starts_with(proto::kDlqPrefix) || topic.obstacle().empty())) {
      std::uint64_t& oldest = failures_ns.try_emplace(topic.group, UINT64_MAX).first->second;
      oldest = std::min(oldest, caught_ns_of(topic, false));
    }
  }
  for (auto& [name, group] : state_.groups) {
    const std::uint64_t own_ns = failures_ns.try_emplace(name, UINT64_MAX).first->second;
    if (group.pending && group.follows() && std::min(waiting_ns, own_ns) >= group.pending_ns) {
      commit(name, translated(*std::exchange(group.pending, std::nullopt)));
      group.complete_ms = group.denied.empty() ? wall_ms_at(group.pending_ns) : group.complete_ms;
    }
  }
}

/// A consumer group that has moved gets the source's offsets in queues that are copied only later.
/// They rise with the copy, until it commits one itself.
void Mirror::seed(const std::string& name, Group& group) {
  const Offsets before = std::exchange(group.seeded, {});
  for (const auto& [topic, queues] : translated(group.latest)) {
    for (const auto& [id, offset] : queues) {
      if (local_.offset(name, topic, id) == offset_in(before, topic, id) && local_.group(name)) {
        local_.commit(name, topic, id, offset);
        if (offset < offset_in(group.latest, topic, id)) {
          group.seeded[topic][id] = offset;
        }
      }
    }
  }
}

/// A source that does not tell them only has acknowledged messages come again.
Result<> Mirror::read_windows(const Names& groups) {
  std::vector<proto::Command> requests;
  std::vector<std::pair<Group*, std::pair<std::string, std::int32_t>>> asked;
  for (const std::string& name : groups) {
    Group& group = state_.groups.at(name);
    if (!group.follows()) {
      continue;
    }
    group.windows.clear();
    for (const auto& [topic, queues] : translated(group.latest)) {
      for (const auto& entry : queues) {
        requests.push_back(window_request(proto::WindowCode::kGet, name, topic, entry.first));
        asked.emplace_back(&group, std::pair(topic, entry.first));
      }
    }
  }
  TENON_TRY(const auto responses, source_.ask_all(std::move(requests)));
  for (std::size_t i = 0; i < responses.size(); ++i) {
    if (responses[i].code != 0 && refusal_in(responses[i]).code == Errc::kBusy) {
      return refusal_in(responses[i]);
    }
    if (auto window = proto::decode_pop_window(responses[i].body)) {
      asked[i].first->windows[asked[i].second] = std::move(window).value();
    }
  }
  return ok();
}

/// @param own  its local offsets. @param exact  the source's latest take their place
void Mirror::hand_over(const std::string& name, Group& group, Offsets own, bool exact) {
  std::erase_if(own, [this](const auto& entry) { return !state_.topics.contains(entry.first); });
  if (exact && !group.gone) {
    Offsets theirs = group.latest;
    for (const auto& [topic, queues] : own) {
      for (const auto& entry : queues) {
        theirs[topic].try_emplace(entry.first, 0);  // the local one says nothing about this copy
      }
    }
    for (const auto& [topic, queues] : translated(theirs)) {
      for (const auto& [id, offset] : queues) {
        own[topic][id] = offset;
      }
    }
    group.complete_ms = local_.broker().wall_ms();
  } else {
    group.windows.clear();
  }
  // A topic that has moved before it has other offsets, so it reads all that is there.
  for (const auto& entry : group.latest) {
    const auto moved =
        state_.topics.contains(entry.first) ? std::nullopt : local_.topic(entry.first);
    for (std::int32_t id = 0; moved && id < moved->read_queue_count; ++id) {
      own[entry.first][id] = std::max<std::int64_t>(local_.offset(name, entry.first, id), 0);
    }
  }
  commit(name, own);
  for (auto& [queue, window] : group.windows) {
    const auto& [topic, id] = queue;
    window.next = offset_in(translated({{topic, {{id, window.next}}}}), topic, id);
    window.attempts.erase(window.attempts.lower_bound(window.next), window.attempts.end());
  }
  group.handed_over = std::move(own);
  group.pending.reset();
  group.promoted_ns = now_ns();
  group.on(Event::kPromote);
}

void Mirror::install_windows(const std::string& name, Group& group) {
  TENON_CHECK(group.phase == Phase::kOpening, "{} gets its progress while it may consume", name);
  for (const auto& [queue, window] : group.windows) {
    proto::Command request =
        window_request(proto::WindowCode::kSet, name, queue.first, queue.second);
    request.body = encode(window);
    if (const auto set = local_.call(request); !set) {
      log_warn("mirror",
               "acknowledged POP messages come again group={} queue={}/{} reason={}",
               quote_if_needed(name),
               quote_if_needed(queue.first),
               queue.second,
               quote_text(set.error().detail));
    }
  }
}

/// Installs the progress of promoted consumer groups, and only then lets them consume.
Result<> Mirror::open_groups() {
  for (auto& [name, group] : state_.groups) {
    if (group.phase == Phase::kOpening) {
      TENON_TRY(group.handed_over.empty() ? ok() : local_.confirm_offsets(name));
      install_windows(name, group);
      if (auto own = local_.group(name); own && own->consume_enable != group.enabled) {
        own->consume_enable = group.enabled;
        TENON_TRY(local_.set_group(*own));
      }
      group.windows.clear();
      group.on(Event::kOpen);
      state_.changed = true;
    }
    if (!group.handed_over.empty() &&
        std::chrono::nanoseconds(now_ns() - group.promoted_ns) > kHandOverTime) {
      group.handed_over.clear();
      state_.changed = true;
    }
  }
  return ok();
}

bool Mirror::reads(const std::string& name, const Group& group, const std::string& topic) const {
  bool found = group.latest.contains(topic);
  const auto own = found ? std::nullopt : local_.topic(topic);
  for (std::int32_t id = 0; own && !found && id < own->read_queue_count; ++id) {
    found = local_.offset(name, topic, id) >= 0;
  }
  return found;
}

}  // namespace tenon::mirror
