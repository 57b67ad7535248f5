// start, promote, end and restart. Each can be repeated.
#include "mirror.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/base/text.h"
#include "tenon/feature/dispatch.h"
#include "tenon/ops/changes.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::mirror {
namespace {

using namespace std::chrono_literals;

constexpr auto kCatchUpTime = 5s;  // the tool asks again

std::set<std::string> names_in(const Order& order, std::string_view field) {
  const auto names = split_list(order.request.field(field).value_or(""), ",");
  return {names.begin(), names.end()};
}

Error refused(std::string text) {
  return {Errc::kConflict, std::move(text)};
}

std::int32_t response_code_of(Errc code) {
  using Code = proto::ResponseCode;
  const bool passes = code == Errc::kBusy || code == Errc::kCancelled || code == Errc::kTimeout;
  return passes                    ? Code::kSystemBusy
         : code == Errc::kNotFound ? Code::kQueryNotFound
                                   : Code::kSystemError;
}

}  // namespace

Result<Mirror::Effect> Mirror::carry_out(std::string_view verb, const Order& order) try {
  if (!unreadable_.empty() && !(verb == "end" && order.has("force"))) {
    return refused(unreadable_ + "; tenon mirror end --force makes its topics ordinary ones");
  }
  if (verb == "end") {
    return end(order);
  }
  if (verb == "check") {
    TENON_TRY(locate(state_.topic_patterns));
    TENON_TRY(check_namesakes(order));
    return Effect{};
  }
  if (state_.ending) {
    return refused("the mirror is ending; run tenon mirror end first");
  }
  return verb == "start"     ? start(order)
         : verb == "promote" ? promote(order)
         : verb == "restart" ? restart(order)
                             : refused("verb must be start, promote, end or restart");
} catch (const std::exception& e) {
  abandoned_ = true;
  return Error{Errc::kInternal, e.what()};
}

void Mirror::serve(const Order& order) {
  const std::string_view verb = order.request.field("verb").value_or("");
  Result<Effect> done = carry_out(verb, order);
  // A source that has lost this broker group is no reason to leave it out.
  if (!done && state_.is_active() &&
      (done.error().code == Errc::kNotFound || done.error().code == Errc::kNotReady)) {
    const bool forcible = verb == "promote" || verb == "end";
    done = refused(done.error().detail +
                   (forcible ? "; try again, or use --force if it is lost" : ""));
  }
  const Names ours = names_in(order, "brokers");
  Names theirs = state_.source_groups;
  theirs.insert(source_.broker_groups().begin(), source_.broker_groups().end());
  for (const std::string& name : theirs) {
    if (done && !ours.empty() && !ours.contains(name)) {
      done.value().notes.push_back("nobody copies the source's broker group " + name);
    }
  }
  if (done && !order.has("dryRun") && verb != "check") {
    log_info("mirror",
             "an order is carried out verb={} forced={} topics={} groups={}",
             verb,
             order.has("force"),
             quote_text(ops::some_names(done.value().topics)),
             quote_text(ops::some_names(done.value().groups)));
  }
  publish();
  local_.respond(order.ticket,
                 done ? 0 : response_code_of(done.error().code),
                 done ? outcome_json(done.value()) : done.error().detail);
}

std::string Mirror::outcome_json(const Effect& effect) const {
  std::string text;
  proto::JsonWriter out(text, {.clean_utf8 = true});
  const auto write = [&out](const Names& names, const auto& among, const auto& complete_ms) {
    for (const std::string& name : names) {
      const std::int64_t ms = among.contains(name) ? complete_ms(among.at(name)) : 0;
      out.begin_object().member("name", name).key("complete_ms");
      (ms > 0 ? out.value(ms) : out.null()).end_object();
    }
  };
  out.begin_object().key("topics").begin_array();
  write(effect.topics, state_.topics, complete_ms_of);
  out.end_array().key("groups").begin_array();
  write(effect.groups, state_.groups, [](const Group& group) { return group.complete_ms; });
  out.end_array().key("notes").begin_array();
  for (const std::string& note : effect.notes) {
    out.value(note);
  }
  out.end_array().end_object();
  return text;
}

Result<Mirror::Effect> Mirror::start(const Order& order) {
  if (state_.promoted) {
    return refused("the mirror is promoted; run tenon mirror end before it starts again");
  }
  Patterns topics{names_in(order, "topics")};
  Patterns groups{names_in(order, "groups")};
  topics.all.insert(state_.topic_patterns.all.begin(), state_.topic_patterns.all.end());
  groups.all.insert(state_.group_patterns.all.begin(), state_.group_patterns.all.end());
  if (topics.all.empty()) {
    return refused("no topics are named");
  }
  TENON_TRY(local_.check_all_nodes());
  TENON_TRY(locate(topics));
  TENON_TRY(const Catalog catalog, read_catalog(source_, topics, groups, true));
  Effect effect;
  Names in_use;
  for (const auto& [name, theirs] : catalog.topics) {
    const auto known = state_.topics.find(name);
    effect.topics.insert(name);
    if (!catalog.from_tables && known == state_.topics.end()) {  // a route needs no right
      TENON_TRY(auto response, source_.ask(pull_request(name, 0, 0, 1)));
      if (const auto pulled = Pulled::from(std::move(response)); !pulled) {
        return refused(fmt::format("{} cannot be read: {}", name, pulled.error().detail));
      }
    }
    if (!theirs.refusal.empty()) {
      effect.notes.push_back(fmt::format("{} is not copied: {}", name, theirs.refusal));
    } else if ((known == state_.topics.end() || !known->second.is_ours()) &&
               local_.broker().has_topic(name)) {
      in_use.insert(name);
    }
  }
  for (const auto& entry : catalog.groups) {
    effect.groups.insert(entry.first);
  }
  if (!in_use.empty()) {
    effect.notes.push_back("local topics that are empty or copies will follow, and reject sends: " +
                           ops::some_names(in_use));
  }
  if (!catalog.from_tables) {
    effect.notes.emplace_back(
        "the source hides its lists, so consumer groups get default settings");
  }
  if (const Names lost = lost_groups(order); !lost.empty()) {
    effect.notes.push_back("the mirror forgets the source's broker group " + ops::some_names(lost) +
                           ", which has left its name server");
  }
  if (order.has("dryRun")) {
    return effect;
  }
  state_.source_groups = source_.broker_groups();
  if (topics.all != state_.topic_patterns.all || groups.all != state_.group_patterns.all) {
    state_.waiting.clear();  // they were read for fewer names
  }
  state_.waiting_from = state_.is_active() ? state_.waiting_from : waiting_.end();
  sound_ns_ = now_ns();
  problem_.clear();
  from_tables_ = catalog.from_tables;
  state_.topic_patterns = std::move(topics);
  state_.group_patterns = std::move(groups);
  discover_groups(catalog, true);
  discover_topics(catalog, true);
  TENON_TRY(save_order());
  return effect;
}

/// The named ones, or all. A topic brings the consumer groups that read it, and those their retries.
Mirror::Effect Mirror::chosen(const Order& order) const {
  const Names topics = names_in(order, "topics");
  const Names groups = names_in(order, "groups");
  const bool all = topics.empty() && groups.empty();
  Effect effect;
  for (const auto& [name, group] : state_.groups) {
    const auto is_read = [&, &entry = *state_.groups.find(name)](const std::string& topic) {
      const auto found = state_.topics.find(topic);
      return found != state_.topics.end() &&
             (found->second.group == entry.first || reads(entry.first, entry.second, topic));
    };
    if (all || groups.contains(name) ||
        (group.conflict.empty() && std::ranges::any_of(topics, is_read))) {
      effect.groups.insert(name);
    }
  }
  for (const auto& [name, topic] : state_.topics) {
    if (all || topics.contains(name) || effect.groups.contains(topic.group)) {
      effect.topics.insert(name);
    }
  }
  return effect;
}

/// The source's broker groups that have no namesake at work, and that its name server no longer lists.
Mirror::Names Mirror::lost_groups(const Order& order) const {
  const Names ours = names_in(order, "brokers");
  Names lost = state_.source_groups;
  std::erase_if(lost, [&](const std::string& name) {
    return ours.empty() || ours.contains(name) || source_.broker_groups().contains(name);
  });
  return lost;
}

/// Nobody copies what a broker group of the source has, unless the tool has found its namesake at work.
Result<> Mirror::check_namesakes(const Order& order) {
  if (const Names lost = lost_groups(order); !lost.empty()) {
    return refused(fmt::format(
        "nobody copies the source's broker group {}, and it is down, so its topics are not known; "
        "start it, or if it is retired {}",
        ops::some_names(lost),
        state_.promoted ? "use --force" : "repeat tenon mirror start"));
  }
  const Names ours = names_in(order, "brokers");
  if (ours.empty() || std::ranges::includes(ours, source_.broker_groups())) {
    return ok();
  }
  const auto uncopied = uncopied_topics(source_, state_.topic_patterns, ours);
  if (!uncopied) {
    return Error{
        uncopied.error().code,
        "it is not known what the source's other broker groups hold: " + uncopied.error().detail};
  }
  if (!uncopied.value().empty()) {
    return refused(fmt::format(
        "nobody copies {}; add a broker group of that name here, and run tenon mirror start",
        uncopied.value()));
  }
  return ok();
}

Result<> Mirror::check_promotion(const Effect& effect) {
  const Report report = report_of(state_, now_ns());
  std::vector<proto::Command> requests;
  std::vector<std::string> asked;
  Names needed = effect.topics;
  for (const std::string& name : effect.groups) {
    const Group& group = state_.groups.at(name);
    if (!group.conflict.empty() && !group.gone) {
      return refused(fmt::format("consumer group {} is not copied: {}", name, group.conflict));
    }
    if (!group.follows()) {
      continue;
    }
    if (local_.has_members(name)) {
      return refused(fmt::format("consumer group {} has members here; stop them first", name));
    }
    for (const auto& entry : group.latest) {
      needed.insert(entry.first);
    }
    asked.push_back(name);
    requests.push_back({.code = proto::RequestCode::kGetConsumerListByGroup});
    requests.back().set("consumerGroup", name);
  }
  for (const auto& [name, row] : report.topics) {
    if (needed.contains(name) && row.is_stopped() && !row.open &&
        !state_.topics.at(name).hopeless) {
      return refused(fmt::format("topic {} is not copied: {}", name, row.reason));
    }
  }
  for (const auto& [name, topic] : state_.topics) {
    if (needed.contains(name) && topic.adopting && topic.stop.empty() && !topic.gone) {
      return Error{Errc::kBusy, fmt::format("{} is not compared yet: {}", name, topic.note)};
    }
  }
  TENON_TRY(const auto responses, source_.ask_all(std::move(requests)));
  for (std::size_t i = 0; i < responses.size(); ++i) {
    const proto::Command& response = responses[i];
    if (response.code != 0 && !response.remark.starts_with("no consumer for this group")) {
      return refusal_in(response);
    }
    if (const auto ids = proto::decode_consumer_ids(response.body); ids && !ids.value().empty()) {
      return refused(fmt::format("consumer group {} has members at the source; stop them first: {}",
                                 asked[i],
                                 ops::some_names({ids.value().begin(), ids.value().end()})));
    }
  }
  return ok();
}

/// Until these topics and the waiting messages have all that the source had at that time.
Result<> Mirror::catch_up(const Names& topics, std::uint64_t since_ns) {
  std::vector<std::pair<const std::string*, Topic*>> awaited;
  for (Topics* among : {&state_.topics, &state_.waiting}) {
    for (auto& [name, topic] : *among) {
      if (among == &state_.waiting || (topics.contains(name) && topic.is_ours())) {
        Copier::recheck(topic);
        awaited.emplace_back(&name, &topic);
      }
    }
  }
  copier_.tick();
  for (const auto& [name, topic] : awaited) {
    while (caught_ns_of(*topic, state_.waiting.contains(*name)) < since_ns) {
      if (const std::string& why = topic->stop.empty() ? topic->unread : topic->reason;
          !why.empty()) {
        return refused(fmt::format("topic {} is not copied: {}", *name, why));
      }
      if (std::chrono::nanoseconds(now_ns() - since_ns) > kCatchUpTime) {
        const Rows rows = report_of(state_, now_ns()).topics;
        const auto row = rows.find(*name);
        const std::string why = row == rows.end() ? "" : row->second.reason;
        return Error{
            Errc::kBusy,
            fmt::format("{} is still catching up{}{}", *name, why.empty() ? "" : ": ", why)};
      }
      TENON_TRY(source_.breathe(50ms));
    }
  }
  if (!feature::wait_dispatched(local_.log())) {
    return Error{Errc::kBusy, "the local queues are behind the log"};
  }
  return ok();
}

void Mirror::carry_out_promotion(const Effect& effect, bool forced) {
  for (const std::string& name : effect.groups) {
    Group& group = state_.groups.at(name);
    if (!group.follows()) {
      continue;
    }
    if (!forced) {
      commit(name, translated(group.latest));
      group.complete_ms = local_.broker().wall_ms();
    }
    for (const auto& [topic, queues] : group.latest) {
      for (const auto& entry : queues) {
        if (const std::int64_t offset = local_.offset(name, topic, entry.first); offset >= 0) {
          group.handed_over[topic][entry.first] = offset;
        }
      }
    }
    group.pending.reset();
    group.promoted = true;
    group.promoted_ns = now_ns();
  }
  for (const std::string& name : effect.topics) {
    Topic& topic = state_.topics.at(name);
    open_for_sends(name, topic);
    if (forced && topic.is_ours()) {
      topic.release_to = waiting_.end();
    }
  }
}

void Mirror::leave_out_conflicts(Effect& effect) const {
  for (const auto& [name, topic] : state_.topics) {
    if (!topic.is_ours() && effect.topics.erase(name) > 0) {
      effect.notes.push_back(fmt::format("{} was never copied: {}", name, topic.reason));
    }
  }
  for (const auto& [name, group] : state_.groups) {
    if (!group.conflict.empty() && effect.groups.erase(name) > 0) {
      effect.notes.push_back(
          fmt::format("consumer group {} was never copied: {}", name, group.conflict));
    }
  }
}

Result<Mirror::Effect> Mirror::promote(const Order& order) {
  if (!state_.is_active()) {
    return Error{Errc::kNotFound, "nothing is mirrored"};
  }
  const bool forced = order.has("force");
  if (!forced) {
    TENON_TRY(round());
    TENON_TRY(check_namesakes(order));
    TENON_TRY(check_promotion(chosen(order)));
  }
  if (!forced && !order.has("dryRun")) {
    TENON_TRY(round());  // without members, these offsets are the last
    const Effect effect = chosen(order);
    Names topics = effect.topics;
    for (const std::string& name : effect.groups) {
      const Group& group = state_.groups.at(name);
      if (group.follows() && !group.gone && !local_.group(name)) {
        return refused(fmt::format("consumer group {} is not copied: {}", name, group.note));
      }
      for (const auto& entry : group.latest) {
        topics.insert(entry.first);
      }
    }
    TENON_TRY(catch_up(topics, now_ns()));
    TENON_TRY(check_promotion(effect));
  }
  Effect effect = chosen(order);
  if (!order.has("dryRun")) {
    carry_out_promotion(effect, forced);
    state_.promoted =
        state_.promoted || (names_in(order, "topics").empty() && names_in(order, "groups").empty());
    TENON_TRY(save_order());
    TENON_TRY(open_groups());
  }
  leave_out_conflicts(effect);
  if (const std::string why = why_unprotected(state_); !why.empty()) {
    effect.notes.push_back("waiting messages come only while the source runs: " + why);
  }
  return effect;
}

Result<Mirror::Effect> Mirror::end(const Order& order) {
  if (!state_.is_active() && unreadable_.empty()) {
    // The other broker groups may have yet to end, and must not take this one for uncopied.
    if (local_.end_of(kStateTopic, 0) > 0) {
      return Effect{.notes = {"the mirror has ended already"}};
    }
    return Error{Errc::kNotFound, "nothing is mirrored"};
  }
  if (!order.has("force") && !state_.ending) {
    if (!state_.promoted) {
      return refused("the mirror is not promoted; run tenon mirror promote first");
    }
    TENON_TRY(round());
    TENON_TRY(check_namesakes(order));
    const Result<> caught_up = catch_up(chosen({}).topics, now_ns());
    // Only now: a new master learns it by reading.
    if (const std::string why = why_unprotected(state_); !why.empty()) {
      return refused("messages may still wait at the source, so this needs --force: " + why);
    }
    TENON_TRY(caught_up);
    const std::chrono::milliseconds quiet(order.request.field_long("quietMs").value_or(60'000));
    const auto silence = std::chrono::duration_cast<std::chrono::milliseconds>(
        std::chrono::nanoseconds(now_ns() - std::max(copier_.arrival_ns(), began_ns_)));
    if (silence < quiet) {
      return Error{Errc::kBusy,
                   fmt::format("sends may still reach the source: it has been quiet for {} s of {}",
                               silence / 1s,
                               quiet / 1s)};
    }
  }
  Effect effect = chosen({});
  if (!order.has("dryRun") && !state_.ending) {
    carry_out_promotion(effect, true);
    state_.promoted = state_.ending = true;
    TENON_TRY(save_order());
  }
  leave_out_conflicts(effect);
  if (const std::string why = why_unprotected(state_); !why.empty()) {
    effect.notes.push_back("messages that wait at the source are left there: " + why);
  }
  if (!unreadable_.empty()) {
    effect.notes.emplace_back("consumer groups that followed cannot consume until you enable them");
  }
  TENON_TRY(order.has("dryRun") ? ok() : finish());
  return effect;
}

Result<Mirror::Effect> Mirror::restart(const Order& order) {
  Effect effect;
  const Names only_stopped = names_in(order, "onlyStopped");
  const Rows rows = report_of(state_, now_ns()).topics;
  for (const std::string& name : names_in(order, "topics")) {
    if (const auto found = state_.topics.find(name); found != state_.topics.end()) {
      if (only_stopped.contains(name) && !rows.at(name).is_stopped()) {
        effect.notes.push_back(name + " is not stopped here, and keeps its messages");
        continue;
      }
      if (found->second.collecting || state_.promoted) {
        return refused(fmt::format("{} is promoted, so its messages may be only here", name));
      }
      effect.topics.insert(name);
    }
  }
  if (effect.topics.empty()) {
    return effect;
  }
  // Without an original, the copy is all that is left.
  TENON_TRY(locate(state_.topic_patterns));
  TENON_TRY(const Catalog catalog,
            read_catalog(source_, state_.topic_patterns, state_.group_patterns, from_tables_));
  for (const std::string& name : effect.topics) {
    const auto theirs = catalog.topics.find(name);
    const std::string why =
        theirs == catalog.topics.end() ? "the source has no such topic" : theirs->second.refusal;
    if (!why.empty()) {
      return refused(fmt::format("{} cannot be copied again: {}", name, why));
    }
  }
  if (order.has("dryRun")) {
    return effect;
  }
  const std::uint64_t before = local_.log().log_bounds().frame_end;
  for (const std::string& name : effect.topics) {
    TENON_TRY(local_.delete_topic(name));
  }
  static_cast<void>(feature::wait_dispatched(local_.log()));
  for (auto& [name, topic] : state_.topics) {
    // The retry topics of its POP consumers have gone with it.
    if (effect.topics.contains(name) ||
        (!topic.collecting && before > 0 && local_.log().deleted_at(name) >= before)) {
      topic = new_topic(topic.group);
    }
  }
  TENON_TRY(save_order());
  return effect;
}

}  // namespace tenon::mirror
