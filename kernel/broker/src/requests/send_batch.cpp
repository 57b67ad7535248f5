// Batches of messages in one send (spec: broker §5.4, store §4.5, remoting §6.1).
#include "log/split_batch.h"
#include "requests/remarks.h"
#include "requests/send.h"
#include "requests/send_wishes.h"
#include "tables/limits.h"

#include "tenon/host/plugin_registry.h"
#include "tenon/proto/batch_positions.h"
#include "tenon/proto/properties.h"
#include "tenon/record/convert.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {

/// What one pass over the entries of a batch finds.
struct BatchSurvey {
  std::size_t count = 0;
  std::size_t longest_properties = 0;
  bool whole = false;      ///< the body ends with an entry
  bool misstated = false;  ///< an entry begins with another size than it has
  bool may_wish = false;   ///< may_have_wish() of an entry
};

/// A batch as it has come.
struct SentBatch {
  std::optional<proto::BatchCodec> codec{};  ///< nothing: its sender knows of no packed batches
  std::span<const std::byte> body{};

  bool is_compressed() const noexcept { return codec && codec != proto::BatchCodec::kNone; }
};

namespace {

using Code = proto::ResponseCode;

/// The names that a producer has set, sorted; without those that every batch and message has.
std::vector<std::string_view> chosen_names(std::string_view properties) {
  namespace prop = proto::prop;
  std::vector<std::string_view> names;
  for (proto::PropertyIterator it(properties); it.next();) {
    const std::string_view name = it.name();
    if (name != prop::kCluster && name != prop::kMsgRegion && name != prop::kTraceSwitch &&
        name != prop::kUniqKey && name != "WAIT") {
      names.push_back(name);
    }
  }
  std::ranges::sort(names);
  return names;
}

/// Whether a message of the batch has a property of its own with one of these names.
bool any_entry_has(std::span<const std::byte> body, std::span<const std::string_view> sorted) {
  proto::BatchReader reader(body);
  for (proto::BatchEntry entry; !sorted.empty() && reader.next(entry);) {
    for (proto::PropertyIterator it(entry.properties); it.next();) {
      if (std::ranges::binary_search(sorted, it.name())) {
        return true;
      }
    }
  }
  return false;
}

/// Those properties of the batch that a message lacks: clients take the last property of a name, and
/// Java 5 gives the batch an id and a tag too. Neighbours mostly lack the same.
class InheritedProperties {
 public:
  explicit InheritedProperties(std::string_view outer)
      : outer_(outer),
        names_(chosen_names(outer)) {
    if (proto::find_property(outer, proto::prop::kUniqKey)) {
      names_.insert(std::ranges::lower_bound(names_, proto::prop::kUniqKey), proto::prop::kUniqKey);
    }
  }

  std::string_view by(std::string_view own) {
    found_.clear();
    for (proto::PropertyIterator it(own); !names_.empty() && it.next();) {
      if (std::ranges::binary_search(names_, it.name())) {
        found_.push_back(it.name());
      }
    }
    if (found_.empty()) {
      return outer_;
    }
    if (found_ != left_out_) {
      left_out_ = found_;
      std::ranges::sort(found_);
      text_.clear();
      for (proto::PropertyIterator it(outer_); it.next();) {
        if (!std::ranges::binary_search(found_, it.name())) {
          proto::append_property(text_, it.name(), it.value());
        }
      }
    }
    return text_;
  }

 private:
  std::string_view outer_;
  std::vector<std::string_view> names_;  ///< sorted
  std::vector<std::string_view> found_{};
  std::vector<std::string_view> left_out_{};  ///< of text_
  std::string text_{};
};

std::uint32_t entry_bytes(const proto::BatchEntry& entry) noexcept {
  return static_cast<std::uint32_t>(proto::kBatchEntryFixedBytes + entry.body.size() +
                                    entry.properties.size());
}

/// Features, storages and consumers may go by an entry's stated size.
std::span<const std::byte> with_true_sizes(std::span<const std::byte> body, Arena& arena) {
  std::byte* const copy = arena.take(body.size());
  std::memcpy(copy, body.data(), body.size());
  std::byte* at = copy;
  proto::BatchReader reader(body);
  for (proto::BatchEntry entry; reader.next(entry); at += entry_bytes(entry)) {
    store_be(at, entry_bytes(entry));
  }
  return {copy, body.size()};
}

BatchSurvey survey_batch(std::span<const std::byte> body) noexcept {
  BatchSurvey survey;
  const std::byte* at = body.data();
  proto::BatchReader reader(body);
  for (proto::BatchEntry entry; reader.next(entry); ++survey.count) {
    survey.longest_properties = std::max(survey.longest_properties, entry.properties.size());
    survey.misstated = survey.misstated || load_be<std::uint32_t>(at) != entry_bytes(entry);
    survey.may_wish = survey.may_wish || may_have_wish(entry.properties);
    at += entry_bytes(entry);
  }
  survey.whole = reader.ok();
  return survey;
}

/// Each entry is stored with the properties of the whole batch, so a small request can grow large.
/// @param shared_bytes  of the topic and these properties
Result<> check_batch_growth(std::size_t body_bytes, std::size_t count, std::size_t shared_bytes) {
  constexpr std::size_t kRecordHeaderBytes =
      155;  // with IPv6 hosts and the names of added properties
  TENON_TRY(check_count("messages in one batch", count, limit::kBatchEntries));
  return check_count(
      "bytes in a batch once each message has its header and the shared properties",
      body_bytes + count * (kRecordHeaderBytes - proto::kBatchEntryFixedBytes + shared_bytes),
      limit::kBatchStoredBytes);
}

/// Else each message gets its own: a reader could not take the record apart, or the properties that
/// it shares would say what only those of a message can.
bool fits_one_record(const SendHeader& header,
                     const BatchSurvey& survey,
                     std::string_view shared,
                     std::size_t properties_max_bytes) noexcept {
  constexpr std::size_t kOffsetPropertiesBytes = 64;
  for (proto::PropertyIterator it(shared); it.next();) {
    if (it.name() == proto::prop::kTags || it.name() == proto::prop::kKeys ||
        it.name().starts_with("INNER_")) {
      return false;
    }
  }
  constexpr std::int32_t kExcluded = proto::sys_flag::kCompressed | proto::sys_flag::kNeedUnwrap;
  return survey.count > 1 && survey.count <= proto::kInnerBatchMaxMessages &&
         (header.sys_flag & kExcluded) == 0 &&
         survey.longest_properties + shared.size() + kOffsetPropertiesBytes <= properties_max_bytes;
}

/// Messages for which no feature has named a write queue get that of the batch, which then becomes
/// that of its first message. @return whether they have several
bool settle_queues(std::span<std::uint64_t> queues,
                   const Topic& topic,
                   std::int32_t& queue_id) noexcept {
  bool several = false;
  for (std::uint64_t& queue : queues) {
    if (std::cmp_greater_equal(queue, topic.config().write_queue_count)) {
      queue = static_cast<std::uint64_t>(queue_id);
    }
    several = several || queue != queues.front();
  }
  if (!queues.empty()) {
    queue_id = static_cast<std::int32_t>(queues.front());
  }
  return several;
}

/// Makes an inner batch a packed one. A frame may be padded to any size, while limits and quotas count
/// the entries, so only a smaller one is stored. It also needs a byte for each message's position. LZ4
/// has no padding that all clients read, but it gets so small only if the messages have no ids.
void pack(const SentBatch& sent, tenon_record& record, Arena& arena) {
  record.flags |= TENON_RECORD_PACKED;
  std::span<const std::byte> frame = sent.body;
  if (sent.codec == proto::BatchCodec::kZstd && frame.size() < record.count) {
    const std::size_t bytes = record.count + proto::kEmptyZstdBlockBytes;
    frame = proto::pad_zstd_frame(frame, {arena.take(bytes), bytes});
  }
  if (sent.is_compressed() && frame.size() >= record.count && frame.size() < record.body.len) {
    record.flags |= sent.codec == proto::BatchCodec::kLz4 ? TENON_RECORD_LZ4 : TENON_RECORD_ZSTD;
    record.uniq_key = host::abi_str(as_text(frame));
  }
}

}  // namespace

/// All that follows sees the batch inflated, and only a packed batch is stored as it has come.
bool SendProcessor::add_batch(IoState& io,
                              const Request& request,
                              const SendHeader& header,
                              Target& target) {
  SentBatch sent{proto::batch_codec_of(request.command), request.command.body};
  if (const auto named =
          sent.codec ? std::nullopt : request.command.field(proto::kBatchCodecField)) {
    refuse(request,
           Code::kMessageIllegal,
           fmt::format("the batch has the codec '{}', and this broker knows {}",
                       excerpt(*named),
                       proto::kBatchCodecs));
    return false;
  }
  proto::CommandView plain = request.command;
  if (sent.codec && sent.is_compressed()) {
    const auto inflated =
        io.bodies.plain(request.command, *sent.codec, s_.config.message_max_bytes);
    io.bodies.forget();
    if (inflated.has_error()) {
      refuse(request, Code::kMessageIllegal, inflated.error().detail);
      return false;
    }
    plain.body = inflated.value();
  }
  const BatchSurvey survey = survey_batch(plain.body);
  if (!survey.whole) {
    fail(request, remark::kBatchCut);
    return false;
  }
  if (survey.misstated) {
    plain.body = with_true_sizes(plain.body, io.batch.arena);
    sent = {sent.codec ? std::optional(proto::BatchCodec::kNone) : std::nullopt, plain.body};
  }
  return add_plain_batch(
      io, {request.connection, plain, request.keep}, header, target, sent, survey);
}

bool SendProcessor::add_plain_batch(IoState& io,
                                    const Request& request,
                                    const SendHeader& header,
                                    Target& target,
                                    const SentBatch& sent,
                                    const BatchSurvey& survey) {
  const SendProperties outer = scan_properties(header.properties, s_.features.sends().triggers());
  SendPlan plan{.concerned = outer.features | target.topic->triggers(),
                .properties = header.properties};
  bool split = false;
  if (plan.concerned != 0) {
    std::byte* const room = io.batch.arena.take(survey.count * sizeof(std::uint64_t));
    target.queues = {reinterpret_cast<std::uint64_t*>(room), survey.count};
    std::ranges::fill(target.queues, TENON_NO_LIMIT);
    if (!consult_features(io, request, header, target, plan)) {
      return false;
    }
    split = settle_queues(target.queues, *target.topic, target.queue_id);
    target.answer_queue_id = target.queue_id;
  }
  const auto wishing = survey.may_wish ? request.command.body : std::span<const std::byte>();
  if (const auto refusal = check_batch_wishes(s_.clock, plan.properties, wishing)) {
    refuse(request, refusal->code, refusal->remark);
    return false;
  }
  if (auto fits = check_batch_growth(request.command.body.size(),
                                     survey.count,
                                     header.topic.size() + plan.properties.size() +
                                         s_.config.cluster.size() + s_.config.region_id.size());
      fits.has_error()) {
    refuse(request, Code::kMessageIllegal, fits.error().detail);
    return false;
  }
  tenon_record record = base_record(request, header, target);
  const std::string_view shared = batch_properties(
      plan.properties,
      {.cluster = s_.config.cluster, .region = s_.config.region_id, .trace_on = s_.config.trace_on},
      io.batch.arena);
  const bool illegal = survey.count == 0 ||
                       survey.longest_properties + shared.size() > s_.config.properties_max_bytes ||
                       (header.sys_flag & proto::sys_flag::kTransactionMask) != 0 ||
                       request.command.body.size() > s_.config.message_max_bytes;
  const bool as_one = !split && target.topic->keeps_batches() && s_.log.takes_inner_batches() &&
                      fits_one_record(header, survey, shared, s_.config.properties_max_bytes) &&
                      !any_entry_has(request.command.body, chosen_names(shared));
  if (illegal || !(as_one ? keep_batch(io, request, shared, survey, target, record)
                          : encode_batch(io, request, shared, survey, record))) {
    refuse(request,
           Code::kMessageIllegal,
           fmt::format(remark::kMessageIllegal, s_.config.message_max_bytes));
    return false;
  }
  if (target.hooked != nullptr) {
    target.hooked->properties = shared;
  }
  // The next batch is inflated into the same memory, and features may take messages out of this one.
  if (as_one && (sent.is_compressed() ||
                 (target.hooked != nullptr && target.hooked->records.ptr != nullptr))) {
    // Rounded up, so that the arena's blocks fit the next batches too.
    auto* const copy = reinterpret_cast<std::uint8_t*>(
        io.batch.arena.take(std::bit_ceil(std::size_t{record.body.len})));
    std::memcpy(copy, record.body.ptr, record.body.len);
    record.body.ptr = copy;
  }
  if (as_one && target.topic->packs_batches() && s_.log.takes_packed_batches()) {
    pack(sent, record, io.batch.arena);
  }
  if (split) {
    split_batch(record, target.queues);
    io.batch.admission = true;
  } else if (target.hooked == nullptr ||
             !s_.features.sends().watches_append(target.hooked->features)) {
    // Not otherwise: a feature that admits sends may take messages out of the batch.
    const std::size_t notes_bytes =
        ((record.flags & TENON_RECORD_PACKED) != 0 ? 320 : 64) + 32 * survey.count;
    s_.log.survey_batch(record, {io.batch.arena.take(notes_bytes), notes_bytes});
  }
  const std::size_t index = io.batch.pending.size();
  push(io, request, target, record, outer);
  if (io.batch.pending.size() > index) {
    io.batch.pending[index].one_id = as_one && sent.codec;
  }
  return true;
}

/// Leaves the client's entries as they are, as the body of an inner batch.
bool SendProcessor::keep_batch(IoState& io,
                               const Request& request,
                               std::string_view outer,
                               const BatchSurvey& survey,
                               const Target& target,
                               tenon_record& record) {
  Arena& arena = io.batch.arena;
  if (target.hooked != nullptr && s_.features.sends().watches_append(target.hooked->features)) {
    tenon_record shown = record;
    if (!encode_batch(
            io, request, proto::without_property(outer, proto::prop::kUniqKey), survey, shown)) {
      return false;
    }
    target.hooked->records = shown.body;
  }
  record.flags |= TENON_RECORD_INNER_BATCH;
  record.count = static_cast<std::uint32_t>(survey.count);
  record.properties = record::bytes_of(outer);
  record.inner_phys =
      reinterpret_cast<std::uint64_t*>(arena.take(survey.count * sizeof(std::uint64_t)));
  return true;
}

/// Turns the client's entries into records as they lie in the log; the storage patches offsets and
/// times. False: the properties of an entry are too long.
bool SendProcessor::encode_batch(IoState& io,
                                 const Request& request,
                                 std::string_view outer,
                                 const BatchSurvey& survey,
                                 tenon_record& record) {
  Arena& arena = io.batch.arena;
  proto::MessageRecord m;
  m.topic = host::text(record.topic);
  m.queue_id = static_cast<std::int32_t>(record.queue_id);
  m.sys_flag = record.sys_flag;
  m.born_ms = record.born_ms;
  m.born_host = request.connection->peer();
  m.store_host = record::from_abi(record.store_host);
  m.reconsume_times = record.reconsume_times;
  const std::size_t fixed = proto::encoded_message_bytes(m) + outer.size() + 1;
  const std::size_t count = survey.count;
  // An upper bound, so that the records lie in one piece.
  std::byte* const begin =
      arena.take(request.command.body.size() + count * (fixed - proto::kBatchEntryFixedBytes));
  std::byte* at = begin;
  // Trap: Java 5's automatic batch has the keys of all its messages, which are not for one without.
  std::string without_keys;
  if (proto::find_property(outer, proto::prop::kKeys) &&
      any_entry_has(request.command.body, {&proto::prop::kKeys, 1})) {
    without_keys = proto::without_property(outer, proto::prop::kKeys);
    outer = without_keys;
  }
  InheritedProperties inherited(outer);
  const proto::BatchEncoder encoder(m);
  proto::BatchReader reader(request.command.body);
  for (proto::BatchEntry entry; reader.next(entry);) {
    const std::string_view shared = inherited.by(entry.properties);
    if (proto::BatchEncoder::properties_bytes(entry, shared) > s_.config.properties_max_bytes) {
      return false;
    }
    at += encoder.encode(entry, shared, at);
  }
  record.flags |= TENON_RECORD_BATCH;
  record.count = static_cast<std::uint32_t>(count);
  record.body = {reinterpret_cast<const std::uint8_t*>(begin),
                 static_cast<std::size_t>(at - begin)};
  record.inner_phys = reinterpret_cast<std::uint64_t*>(arena.take(count * sizeof(std::uint64_t)));
  return true;
}

}  // namespace tenon::broker
