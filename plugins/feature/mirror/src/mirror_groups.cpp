// The settings and offsets of consumer groups.
#include "mirror.h"

#include <algorithm>

namespace tenon::mirror {
namespace {

/// Far longer than commits take to reach the disk and the replicas.
constexpr std::chrono::seconds kHandOverTime{60};

}  // namespace

/// @param adopts  an operator asks for it, so a local consumer group without members may follow
void Mirror::discover_groups(const Catalog& catalog, bool adopts) {
  for (const auto& [name, theirs] : catalog.groups) {
    const auto known = state_.groups.find(name);
    if (state_.promoted ||
        (known != state_.groups.end() && (!adopts || known->second.conflict.empty()))) {
      continue;
    }
    Group& group =
        state_.groups[name] = {.enabled = !theirs.config || theirs.config->consume_enable,
                               .started_ms = local_.broker().wall_ms()};
    if (local_.has_members(name)) {
      group.conflict = "it has members here; stop them, and run tenon mirror start again";
    } else if (!adopts && local_.group(name)) {
      group.conflict = "a local consumer group has this name; tenon mirror start adopts it";
    }
    state_.changed = true;
  }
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
  wanted.extra.erase("attributesInForce");
  const auto set = [&](const ops::Attributes& attributes) {
    if (wanted.extra.contains("attributes")) {
      wanted.extra["attributes"] = json_of(attributes);
    }
    return own == wanted ? Result<>(ok()) : local_.set_group(wanted);
  };
  TENON_TRY(set_accepted(ops::attributes_in(wanted.extra), group.note, set));
  group.applied = theirs.config;
  return ok();
}

/// The source's offsets as they hold here: never beyond what is copied, and only of copied topics.
Offsets Mirror::translated(const Offsets& offsets) const {
  Offsets out;
  for (const auto& [name, queues] : offsets) {
    const auto found = state_.topics.find(name);
    if (found == state_.topics.end() || !found->second.stop.empty() ||
        found->second.readable == 0) {
      continue;
    }
    const Topic& topic = found->second;
    for (const auto& [id, offset] : queues) {
      const auto queue = topic.queues.find(static_cast<std::uint32_t>(id));
      if (offset >= 0 && queue != topic.queues.end()) {
        out[name][id] = std::min(
            offset,
            topic.collecting ? queue->second.same_until : local_.end_of(name, queue->first));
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
    if (!group.follows() || group.gone) {
      continue;
    }
    group.latest = theirs->second.offsets;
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
      group.complete_ms = wall_ms_at(read_ns);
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
    if (!topic.group.empty()) {
      std::uint64_t& oldest = failures_ns.try_emplace(topic.group, UINT64_MAX).first->second;
      oldest = std::min(oldest, caught_ns_of(topic, false));
    }
  }
  for (auto& [name, group] : state_.groups) {
    const std::uint64_t own_ns = failures_ns.try_emplace(name, UINT64_MAX).first->second;
    if (group.pending && group.follows() && std::min(waiting_ns, own_ns) >= group.pending_ns) {
      commit(name, translated(*std::exchange(group.pending, std::nullopt)));
      group.complete_ms = wall_ms_at(group.pending_ns);
    }
  }
}

/// Lets promoted consumer groups consume.
Result<> Mirror::open_groups() {
  for (auto& [name, group] : state_.groups) {
    if (group.promoted && !group.opened) {
      if (auto own = local_.group(name); own && own->consume_enable != group.enabled) {
        own->consume_enable = group.enabled;
        TENON_TRY(local_.set_group(*own));
      }
      group.opened = state_.changed = true;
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
