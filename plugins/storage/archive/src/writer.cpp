#include "writer.h"

#include "merge.h"
#include "upload.h"

#include "tenon/base/log.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::chrono::seconds kSafeTimeout{2};
constexpr std::size_t kDeletionsInRound = 1000;

std::string table_json(const Context& context, std::uint32_t table, std::string_view member) {
  std::map<std::string, std::string> rows;
  context.for_each_config(
      table, [&](std::string_view name, std::string_view row) { rows.emplace(name, row); });
  std::string text;
  proto::JsonWriter json(text);
  json.begin_object().key(member).begin_object();
  for (const auto& [name, row] : rows) {
    json.key(name).raw(row);
  }
  json.end_object().end_object();
  return text;
}

}  // namespace

Writer::Writer(const Context& context, Markers& markers, Topics& topics, const ArchiveState& known)
    : context_(context),
      markers_(markers),
      topics_(topics),
      lead_(known.lead),
      output_(context, markers, lead_, known.catalog ? known.catalog->self.root() : ""),
      draft_(known.catalog ? *known.catalog : Catalog{}) {
  for (auto& [name, topic] : draft_.topics) {
    for (auto& [id, queue] : topic.queues) {
      queue.pieces = std::vector<Piece>();
    }
  }
  draft_.cluster = context.broker.text("broker.cluster");
  draft_.broker = context.broker.text("broker.name");
  draft_.segment_bytes = context.local.info().segment_bytes;
  output_.names() = draft_.live_names();
  round_ms_ = context.steady_ms();
}

Result<bool> Writer::recover_marker(const Context& context, Markers& markers, std::uint64_t lead) {
  TENON_TRY(auto listed, context.bucket.list(Output::prefix_of(context)));
  std::erase_if(listed, [](const ListedObject& o) { return !is_catalog_name(o.name); });
  std::ranges::sort(listed, std::greater(), [](const ListedObject& o) {
    return std::tie(o.modified_ms, o.name);
  });
  for (const ListedObject& object : listed) {
    TENON_TRY(const Catalog catalog, read_catalog(context.bucket, {object.name, object.bytes}));
    if (catalog.log_end <= markers.led_from()) {
      TENON_TRY(const std::uint64_t end, markers.append(lead, catalog.self));
      log_warn("archive", "the log names no catalog, so the newest counts name={}", object.name);
      std::ignore = context.broker.log().wait_safe(end, kSafeTimeout);
      return true;
    }
  }
  if (!listed.empty()) {
    return Error{Errc::kConflict, "every catalog is ahead of this log; see tenon archive restore"};
  }
  return false;
}

bool Writer::is_round_due() const {
  const auto topics = topics_.all();
  const auto is_outdated = [&](const auto& named) {
    const Topic& topic = *named.second;
    const ArchivedTopic* entry = topic.entry_in(&draft_);
    return entry != nullptr ? entry->policy != topic.policy
                            : topic.uploads || draft_.topics.contains(topic.name);
  };
  return more_ || context_.steady_ms() - round_ms_ >= context_.options.upload_every_ms ||
         context_.local.segment_of(context_.broker.log().state().safe_end) > round_segment_ ||
         std::ranges::any_of(*topics, is_outdated);
}

/// Begins, expires and ends the topic's entry.
void Writer::update_entry(const Topic& topic, std::uint64_t log_min) {
  if (topic.entry_in(&draft_) == nullptr) {
    changed_ = draft_.topics.erase(topic.name) > 0 || topic.uploads || changed_;
    if (!topic.uploads) {
      return;
    }
    draft_.topics[topic.name] = {
        std::max(topic.deleted_at, log_min), topic.policy, context_.host.wall_ms()};
  }
  ArchivedTopic& entry = draft_.topics.at(topic.name);
  const auto kept = std::ranges::find_if(
      entry.objects, [&](const ObjectPtr& object) { return object->last_ms() >= topic.expiry_ms; });
  const auto expired = static_cast<std::uint32_t>(kept - entry.objects.begin());
  entry.objects.erase(entry.objects.begin(), kept);
  entry.compaction.clean_objects -= std::min(expired, entry.compaction.clean_objects);
  changed_ = std::exchange(entry.policy, topic.policy) != topic.policy || expired > 0 || changed_;
  if (expired > 0) {
    log_info("archive", "objects have expired topic={} count={}", topic.name, expired);
  }
  if (!topic.uploads && entry.objects.empty()) {
    draft_.topics.erase(topic.name);
    changed_ = true;
  }
}

Result<> Writer::upload() {
  const tenon_log_bounds log = context_.local.log_bounds();
  const std::uint64_t safe_end =
      context_.broker.log().wait_safe(log.dispatched, kSafeTimeout)
          ? log.dispatched
          : std::min(log.dispatched, context_.broker.log().state().safe_end);
  round_segment_ = context_.local.segment_of(safe_end);
  topics_.refresh();
  const auto topics = topics_.all();
  // Entries that were never published, of topics that have lost their policy since.
  std::erase_if(draft_.topics, [&](const auto& named) { return !topics->contains(named.first); });
  UploadOutcome outcome;
  round_ms_ = context_.steady_ms();
  for (const auto& [name, shared] : *topics) {
    const Topic topic = topics_.as_trusted(*shared);
    update_entry(topic, log.min_phys);
    if (topic.uploads) {
      const auto uploaded = upload_topic(output_, topic, safe_end, draft_.topics.at(name), outcome);
      changed_ = changed_ || outcome.changed;
      TENON_TRY(uploaded);
    }
  }
  if (!draft_.topics.empty()) {
    Tables now = tables();
    changed_ = changed_ || now != draft_.tables;
    draft_.tables = std::move(now);
  }
  TENON_TRY(publish());
  more_ = outcome.more;
  problem_ = outcome.problem;
  return ok();
}

Result<> Writer::merge() {
  const std::int64_t began_ms = context_.steady_ms();
  for (auto& [name, entry] : draft_.topics) {
    if (!is_archived(context_, entry.policy) || !is_merge_due(context_, entry)) {
      continue;
    }
    const auto merged = merge_topic(output_, name, entry);
    if (!merged) {
      TENON_TRY(output_.check_leads());
      problem_ = fmt::format("the objects of {} are not merged: {}", name, merged.error().detail);
    } else if (merged.value()) {
      changed_ = true;
      if (context_.steady_ms() - began_ms > 10'000) {
        more_ = true;  // uploads have their turn
        break;
      }
    }
  }
  return publish();
}

Tables Writer::tables() const {
  std::vector<std::string> groups;
  context_.for_each_config(TENON_CONFIG_GROUP, [&](std::string_view name, std::string_view) {
    groups.emplace_back(name);
  });
  const tenon_host_feature& api = context_.broker.api();
  proto::ConsumerOffsetTable offsets;
  for (const auto& [name, topic] : draft_.topics) {
    for (const auto& [id, queue] : topic.queues) {
      for (const std::string& group : groups) {
        if (const auto offset = api.offset(api.ctx, plugin::str(group), plugin::str(name), id);
            offset >= 0) {
          offsets.offsets[fmt::format("{}@{}", name, group)][static_cast<std::int32_t>(id)] =
              std::min(offset, queue.next);
        }
      }
    }
  }
  return {table_json(context_, TENON_CONFIG_TOPIC, "topicConfigTable"),
          table_json(context_, TENON_CONFIG_GROUP, "subscriptionGroupTable"),
          proto::encode(offsets)};
}

Result<> Writer::publish() {
  if (!changed_) {
    return ok();
  }
  const bool whole = !base_ || bytes_since_base_ > base_->self.bytes;
  ++draft_.sequence;
  Catalog next = draft_;
  next.self = {};
  next.base = whole ? CatalogName{} : base_->self;
  next.written_ms = context_.host.wall_ms();
  next.trusted_ms = topics_.trusted_ms();
  next.log_end = context_.local.log_bounds().dispatched;
  std::set<std::string> live = next.live_names();
  std::ranges::set_difference(
      output_.names(), live, std::inserter(next.retired, next.retired.end()));
  const std::string content = encode_catalog(next, whole ? nullptr : &*base_);
  TENON_TRY(next.self, output_.put_catalog(next.sequence, content));
  // Read back, so that no marker names a catalog on which every node would fail.
  TENON_TRY(markers_.load(next.self, true));
  TENON_TRY(const std::uint64_t end, markers_.append(lead_, next.self));

  live.insert(next.self.name);
  output_.names() = std::move(live);
  draft_ = std::move(next);
  changed_ = false;
  bytes_since_base_ = whole ? 0 : bytes_since_base_ + content.size();
  if (whole) {
    base_ = draft_;
  }
  std::ignore = context_.broker.log().wait_safe(end, kSafeTimeout);  // or a later follow() sees it
  TENON_TRY(markers_.follow(true));
  topics_.refresh();
  return ok();
}

Result<> Writer::delete_retired() {
  const CatalogPtr safe = markers_.known().safe;
  const std::int64_t now_ms = context_.steady_ms();
  std::vector<std::string> due;
  for (const std::string& name : draft_.retired) {
    if (safe && safe->retired.contains(name) &&
        now_ms - retired_ms_.try_emplace(name, now_ms).first->second >=
            context_.options.delete_after_ms) {
      due.push_back(name);
    }
  }
  if (due.empty()) {
    return ok();
  }
  // A pair can have two masters, and the other's catalogs may name what this one has retired.
  TENON_TRY(const auto catalogs, context_.bucket.list(output_.root() + "catalog/"));
  for (const ListedObject& other : catalogs) {
    if (!output_.names().contains(other.name) && !draft_.retired.contains(other.name) &&
        other.modified_ms > context_.broker.trusted_ms() - context_.options.delete_after_ms) {
      log_info("archive",
               "nothing is deleted while another writer's catalog is recent name={}",
               other.name);
      return ok();
    }
  }
  for (const std::string& name : std::span(due).first(std::min(due.size(), kDeletionsInRound))) {
    TENON_TRY(output_.check_leads());
    TENON_TRY(context_.bucket.remove(name));
    draft_.retired.erase(name);
    retired_ms_.erase(name);
  }
  more_ = more_ || due.size() > kDeletionsInRound;
  return ok();
}

Result<> Writer::step() {
  // Topics must have seen the last catalog, or upload() would take its entries for unpublished.
  const CatalogPtr read = markers_.known().catalog;
  if ((read ? read->self : CatalogName{}) != draft_.self || !(changed_ || is_round_due())) {
    return ok();
  }
  more_ = true;
  TENON_TRY(upload());
  if (!more_) {
    TENON_TRY(merge());
  }
  if (const auto deleted = delete_retired(); !deleted) {
    problem_ = "retired objects are not deleted: " + deleted.error().detail;
  }
  return ok();
}

}  // namespace tenon::archive
