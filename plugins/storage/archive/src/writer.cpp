#include "writer.h"

#include "tenon/archive/inventory.h"
#include "tenon/base/check.h"
#include "tenon/base/log.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::chrono::seconds kSafeTimeout{2};
constexpr std::size_t kDeletionsAtOnce = 16;
/// For so long at most, a catalog waits for jobs that still run.
constexpr std::int64_t kCatalogWaitMs = 2000;

using Rows = std::map<std::string, std::string, std::less<>>;

/// @param rows  in place of the broker's
std::string table_json(const Context& context,
                       std::uint32_t table,
                       std::string_view member,
                       Rows rows = {}) {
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

/// A restore must not get a retention that nobody has confirmed, so the catalog keeps its attributes.
Rows unconfirmed_rows(const Context& context, const Catalog& catalog) {
  Rows rows;
  context.for_each_config(TENON_CONFIG_TOPIC, [&](std::string_view name, std::string_view row) {
    if (catalog.find(name) != nullptr && is_unconfirmed(context, name, row)) {
      rows.emplace(name, row);
    }
  });
  Rows archived = rows.empty() ? Rows() : archived_rows(catalog);
  for (auto& [name, row] : rows) {
    auto now = proto::decode_topic_config(row);
    if (const auto before = proto::decode_topic_config(archived[name]); now && before) {
      now.value().extra = before.value().extra;
      row = proto::encode(now.value());
    }
  }
  return rows;
}

}  // namespace

struct Writer::Deletion : Job {
  using Job::Job;
  std::vector<std::string> names{};
  std::vector<std::uint8_t> removed{};  ///< for each name
};

Writer::Writer(const Context& context,
               Markers& markers,
               Topics& topics,
               Overdue& overdue,
               const ArchiveState& known)
    : context_(context),
      markers_(markers),
      topics_(topics),
      overdue_(overdue),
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
  adopt_leftovers();
}

/// A stop can leave objects that no catalog names, and nobody checks an archive that was never asked
/// for. So the next catalog retires them, unless the log is older than the archive.
void Writer::adopt_leftovers() {
  const auto is_wanted = [this](const auto& one) {
    return is_archived(context_, one.second.policy);
  };
  if (!context_.options.default_location || !context_.broker.text("replication.plugin").empty() ||
      draft_.self.name.empty() || std::ranges::any_of(draft_.topics, is_wanted)) {
    return;
  }
  const auto listed = context_.bucket.list(output_.root());
  const auto is_ahead = [this](const ListedObject& one) {
    return is_catalog_name(one.name) && CatalogName{one.name}.sequence() > draft_.sequence + 1;
  };
  if (!listed || std::ranges::any_of(listed.value(), is_ahead)) {
    return;
  }
  for (const ListedObject& object : listed.value()) {
    if (object.name.starts_with(output_.root() + "topics/") &&
        object.name.find('.') == std::string::npos && !draft_.retired.contains(object.name)) {
      output_.names().insert(object.name);
    }
  }
}

Result<bool> Writer::recover_marker(const Context& context, Markers& markers, std::uint64_t lead) {
  TENON_TRY(auto listed, context.bucket.list(Output::prefix_of(context)));
  std::erase_if(listed, [](const ListedObject& o) { return !is_catalog_name(o.name); });
  sort_newest_first(context.bucket, listed);
  for (const ListedObject& object : listed) {
    TENON_TRY(const Catalog catalog, read_catalog(context.bucket, {object.name, object.bytes}));
    if (catalog.log_end <= markers.led_from()) {
      TENON_TRY(const std::uint64_t end, markers.append(lead, catalog));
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

/// Trap: the table has a topic for a moment after the log has its deletion, so a round may take it
/// for created again. No further deletion would end that entry.
bool Writer::is_void(const Topic& topic, const ArchivedTopic& entry) const {
  const auto is_empty = [this](const auto& queue) {
    return context_.local.bounds(queue.second.handle).max_offset == 0;
  };
  return entry.queues.empty() && entry.objects.empty() && !context_.broker.has_topic(topic.name) &&
         std::ranges::all_of(topic.queues, is_empty);
}

/// An object stays while the log has a part of it, or the copy that follows it would begin within a
/// segment, which could then never go.
std::function<bool(const ObjectPtr&)> Writer::needless_in(const Topic& topic) const {
  const auto plan = topics_.plan();
  const auto found = plan->needless_below.find(topic.name);
  if (topic.uploads || found == plan->needless_below.end()) {
    return [](const ObjectPtr&) { return false; };
  }
  return [plan, &below = found->second, log_min = context_.local.log_bounds().min_phys](
             const ObjectPtr& object) {
    return object->end_phys <= log_min && std::ranges::all_of(object->spans, [&](const Span& span) {
             return below.contains(span.queue_id) && span.end <= below.at(span.queue_id);
           });
  };
}

bool Writer::is_round_due() const {
  const auto topics = topics_.all();
  const auto is_outdated = [&](const auto& named) {
    const Topic& topic = *named.second;
    const ArchivedTopic* entry = topic.entry_in(&draft_);
    if (entry == nullptr) {
      return topic.writes() || draft_.topics.contains(topic.name);
    }
    const bool shrinks =
        objects_beyond(topic.bytes_max, *entry) > 0 ||
        (!topic.uploads && std::ranges::any_of(entry->objects, needless_in(topic)));
    return entry->policy != topic.policy || is_void(topic, *entry) ||
           (shrinks && !merges_.runs(topic.name));
  };
  return round_wanted_ || round_plan_ != topics_.plan() ||
         context_.counters.flushes_asked > round_flushes_ ||
         context_.steady_ms() - round_ms_ >= context_.options.upload_every_ms ||
         context_.local.segment_of(context_.broker.log().state().safe_end) > round_segment_ ||
         std::ranges::any_of(*topics, is_outdated);
}

/// Begins, expires and ends the topic's entry.
void Writer::update_entry(const Topic& topic, std::uint64_t log_min) {
  if (topic.entry_in(&draft_) == nullptr) {
    uploads_.cancel(topic.name);
    merges_.cancel(topic.name);
    changed_ = draft_.topics.erase(topic.name) > 0 || topic.writes() || changed_;
    if (!topic.writes()) {
      return;
    }
    draft_.topics[topic.name] = {
        std::max(topic.deleted_at, log_min), topic.policy, context_.host.wall_ms()};
  }
  ArchivedTopic& entry = draft_.topics.at(topic.name);
  if (merges_.runs(topic.name) && entry.policy == topic.policy) {
    return;  // its objects expire after the merge
  }
  merges_.cancel(topic.name);
  const auto kept = std::ranges::find_if(
      entry.objects.begin() + static_cast<std::ptrdiff_t>(objects_beyond(topic.bytes_max, entry)),
      entry.objects.end(),
      [&](const ObjectPtr& object) { return object->last_ms() >= topic.expiry_ms; });
  const auto expired = static_cast<std::uint32_t>(kept - entry.objects.begin());
  entry.objects.erase(entry.objects.begin(), kept);
  entry.compaction.clean_objects -= std::min(expired, entry.compaction.clean_objects);
  changed_ = std::exchange(entry.policy, topic.policy) != topic.policy || expired > 0 || changed_;
  if (expired > 0) {
    log_info("archive", "objects have expired topic={} count={}", topic.name, expired);
  }
  changed_ = std::erase_if(entry.objects, needless_in(topic)) > 0 || changed_;
  if ((!topic.writes() && entry.objects.empty()) || is_void(topic, entry)) {
    draft_.topics.erase(topic.name);
    changed_ = true;
  }
}

void Writer::begin_round() {
  round_flushes_ = context_.counters.flushes_asked;
  const tenon_log_bounds log = context_.local.log_bounds();
  const std::uint64_t safe_end =
      context_.broker.log().wait_safe(log.dispatched, kSafeTimeout)
          ? log.dispatched
          : std::min(log.dispatched, context_.broker.log().state().safe_end);
  round_segment_ = context_.local.segment_of(safe_end);
  round_plan_ = topics_.plan();
  topics_.refresh();
  const auto topics = topics_.all();
  // Entries that were never published, of topics that have lost their policy since.
  std::erase_if(draft_.topics, [&](const auto& named) { return !topics->contains(named.first); });
  const std::int64_t due_ms = round_ms_ + context_.options.upload_every_ms;
  round_ms_ = context_.steady_ms();
  for (const auto& [name, topic] : *topics) {
    update_entry(topics_.as_trusted(*topic), log.min_phys);
  }
  uploads_.make_due(draft_, safe_end, std::min(due_ms, round_ms_));
  round_wanted_ = false;
  round_ends_ = true;
}

void Writer::start_merges() {
  while (merges_.can_start() && !topics_.doubts_tables()) {
    const std::string name = merges_.next();
    if (const TopicPtr topic = topics_.find(name); topic && topic->entry_in(&draft_) != nullptr) {
      update_entry(topics_.as_trusted(*topic), context_.local.log_bounds().min_phys);
      if (const ArchivedTopic* entry = draft_.find(name)) {
        merges_.start(name, *entry);
      }
    }
  }
}

/// One catalog serves many jobs, but a slow job does not hold back what the others have done.
Result<> Writer::publish_when_ready() {
  if (!changed_ && !round_ends_) {
    return ok();
  }
  const std::int64_t now_ms = context_.steady_ms();
  publish_by_ms_ = publish_by_ms_.value_or(
      now_ms + std::min(kCatalogWaitMs, context_.options.upload_every_ms / 2));
  if (now_ms < publish_by_ms_ && (uploads_.any_runs() || (!round_ends_ && merges_.any_waits()))) {
    return ok();
  }
  publish_by_ms_ = now_ms;  // after an error, the next step tries at once
  if (!draft_.topics.empty()) {
    Tables now = tables();
    changed_ = changed_ || now != draft_.tables;
    draft_.tables = std::move(now);
  }
  changed_ = uploads_.put_position_map() || changed_;
  TENON_TRY(publish());
  uploads_.published();
  context_.counters.flushes_done = round_flushes_;
  publish_by_ms_.reset();
  if (std::exchange(round_ends_, false)) {
    merges_.line_up(draft_);
  }
  if (const auto begun = delete_retired(); !begun) {
    deletion_problem_ = begun.error().detail;
  }
  return ok();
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
  if (context_.broker.flag(kTablesDoubtful) && !draft_.tables.topics.empty()) {
    return {draft_.tables.topics, draft_.tables.groups, proto::encode(offsets)};
  }
  return {table_json(
              context_, TENON_CONFIG_TOPIC, "topicConfigTable", unconfirmed_rows(context_, draft_)),
          table_json(context_, TENON_CONFIG_GROUP, "subscriptionGroupTable"),
          proto::encode(offsets)};
}

Result<> Writer::publish() {
  if (!changed_) {
    return ok();
  }
  const bool whole = !base_ || bytes_since_base_ > base_->self.bytes;
  TENON_CHECK(whole || base_->base.name.empty(), "a catalog would need more than two requests");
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
  TENON_TRY(const std::uint64_t end, markers_.append(lead_, next));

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
  if (deletion_ || context_.broker.log().is_doubtful()) {
    return ok();
  }
  const std::set<std::string> maps = useful_position_maps(draft_);
  const CatalogPtr safe = markers_.known().safe;
  const std::int64_t now_ms = context_.steady_ms();
  std::vector<std::string> due;
  for (const std::string& name : draft_.retired) {
    if (safe && safe->retired.contains(name) && !maps.contains(name) &&
        now_ms - retired_ms_.try_emplace(name, now_ms).first->second >=
            context_.delete_after_ms()) {
      due.push_back(name);
    }
  }
  if (due.empty()) {
    deletion_problem_.clear();
    return ok();
  }
  // A pair can have two masters, and the other's catalogs may name what this one has retired.
  TENON_TRY(const auto catalogs, context_.bucket.list(output_.root() + "catalog/"));
  TENON_TRY(ownership_.confirm(draft_, catalogs));
  for (const ListedObject& other : catalogs) {
    if (!output_.names().contains(other.name) && !draft_.retired.contains(other.name) &&
        other.modified_ms > context_.broker.trusted_ms() - context_.delete_after_ms()) {
      log_info("archive",
               "nothing is deleted while another writer's catalog is recent name={}",
               other.name);
      deletion_problem_.clear();
      return ok();
    }
  }
  const auto job = std::make_shared<Deletion>(output_);
  job->removed.resize(due.size());
  job->names = std::move(due);
  jobs_.start(Jobs::Lane::kDeletion, job, [job] {
    return in_parallel(job->names.size(), kDeletionsAtOnce, [&](std::size_t i) -> Result<> {
      TENON_TRY(job->output.check_leads());
      TENON_TRY(job->output.context().bucket.remove(job->names[i]));
      job->removed[i] = 1;
      return ok();
    });
  });
  deletion_ = job;
  return ok();
}

void Writer::collect_deletion() {
  if (!deletion_ || !deletion_->done) {
    return;
  }
  const std::shared_ptr<Deletion> job = std::move(deletion_);
  for (std::size_t i = 0; i < job->names.size(); ++i) {
    if (job->removed[i] != 0) {
      draft_.retired.erase(job->names[i]);
      retired_ms_.erase(job->names[i]);
    }
  }
  deletion_problem_ = job->result || !output_.check_leads() ? "" : job->result.error().detail;
}

void Writer::note_due_upload() {
  DueUpload earliest = uploads_.earliest_due();
  if (!draft_.topics.empty()) {
    earliest.take_earlier(round_ms_ + context_.options.upload_every_ms, "");
  }
  overdue_.expect(lead_, std::move(earliest));
}

std::string Writer::problem() const {
  std::string text = uploads_.problem();
  text = text.empty() ? merges_.problem() : text;
  return text.empty() && !deletion_problem_.empty()
             ? "retired objects are not deleted: " + deletion_problem_
             : text;
}

Result<> Writer::step() {
  // Topics must have seen the last catalog, or a round would take its entries for unpublished.
  const CatalogPtr read = markers_.known().catalog;
  if ((read ? read->self : CatalogName{}) != draft_.self) {
    return ok();
  }
  TENON_TRY(const bool is_catalog_due, ownership_.claim(draft_));
  changed_ = changed_ || is_catalog_due;
  if (uploads_.collect(draft_)) {
    changed_ = round_ends_ = true;
  }
  changed_ = merges_.collect(draft_) || changed_;
  collect_deletion();
  if (is_round_due()) {
    begin_round();
  }
  uploads_.start(draft_);
  note_due_upload();
  TENON_TRY(publish_when_ready());
  note_due_upload();
  start_merges();
  return context_.counters.crowds_store ? delete_retired() : ok();
}

}  // namespace tenon::archive
