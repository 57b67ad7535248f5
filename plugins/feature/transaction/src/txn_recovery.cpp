// What is undecided after a start: op records and halves from the saved positions on, and committed
// messages whose op record was lost with the process.
#include "txn_service.h"

#include "tenon/base/log.h"
#include "tenon/feature/log_scan.h"
#include "tenon/feature/queue_walk.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tenon::feature {
namespace {

/// How far back a commit can lie whose op record was still to be written.
constexpr std::uint64_t kWalkBytes = 64u * 1024 * 1024;
/// Offsets that RocketMQ saved may be ahead of the log. It copies each undecided half once a minute, so
/// what they say about the halves of the last minutes is looked up in the log.
constexpr std::int64_t kHalfMarginMs = 600'000;
/// Op records that are read to learn whether a commit comes after a rollback.
constexpr std::int64_t kRollbackSearchMax = 100'000;

bool names(std::string_view list, std::int64_t offset) {
  std::vector<std::int64_t> offsets;
  parse_op_body(list, offsets);
  return std::ranges::find(offsets, offset) != offsets.end();
}

Result<> expect_all_read(std::string_view topic, std::int64_t stopped_at, std::int64_t end) {
  if (stopped_at >= end) {
    return ok();
  }
  return Error{Errc::kIo,
               fmt::format("the queue of {} cannot be read at offset {}, so it is unknown which "
                           "transactions are undecided; see the log and start again",
                           topic,
                           stopped_at)};
}

}  // namespace

Result<> TxnService::load() {
  broker_.ensure_topic(kHalfTopic, TENON_TOPIC_CREATE);
  broker_.ensure_topic(kOpTopic, TENON_TOPIC_CREATE);

  const tenon_queue_bounds halves = log_.bounds(log_.open_queue(kHalfTopic, 0));
  const tenon_queue_bounds ops = log_.bounds(log_.open_queue(kOpTopic, 0));
  const Positions from = find_positions();
  const std::int64_t half_from = std::clamp(from.half, halves.min_offset, halves.max_offset);
  const std::int64_t op_from = std::clamp(from.op, ops.min_offset, ops.max_offset);
  const std::scoped_lock lock(mutex_);
  table_.reset(half_from, op_from);
  table_.know_rollbacks_from(halves.max_offset);
  waiting_ops_.clear();
  waiting_rollbacks_.clear();
  waiting_from_.reset();
  offered_ = {};
  TENON_TRY(load_ops(op_from, ops.max_offset));
  TENON_TRY(const ByPhys undecided, load_halves(half_from, halves.max_offset));
  table_.linked();
  loaded_ = true;
  if (!undecided.empty()) {
    find_commits_without_op(undecided, from.commits_from);
    log_info("broker",
             "records of undecided transactions read count={} floor={} op_floor={}",
             undecided.size(),
             table_.floor(),
             table_.op_floor());
  }
  return ok();
}

TxnService::Positions TxnService::find_positions() {
  const Checkpoints::Start begin = checkpoints_.start();
  if (begin.from) {
    const std::vector<std::int64_t>& v = begin.from->values;
    return {v.at(0), v.at(1), static_cast<std::uint64_t>(v.at(2))};
  }
  Positions from{.commits_from = log_.log_bounds().frame_end};
  const tenon_queue queue = log_.open_queue(kHalfTopic, 0);
  const tenon_queue_bounds halves = log_.bounds(queue);
  std::int64_t newest_ms = 0;
  std::int64_t recent = 0;
  if (begin.log_changed || log_.time_of(queue, halves.max_offset - 1, &newest_ms) < 0 ||
      log_.offset_by_time(queue, newest_ms - kHalfMarginMs, TENON_BOUNDARY_LOWER, &recent) < 0) {
    return from;
  }
  const tenon_host_feature& api = broker_.api();
  const std::int64_t committed =
      api.offset(api.ctx, plugin::str(kTransactionGroup), plugin::str(kHalfTopic), 0);
  from.half = std::max(std::min(committed, recent), halves.min_offset);
  if (QueueSlice slice; read_entries(log_, queue, from.half, slice)) {
    from.op = first_entry_from(log_, log_.open_queue(kOpTopic, 0), slice.entries[0].phys).first;
  }
  return from;
}

/// Trap: what is not read here is asked about, and perhaps committed, once more.
Result<> TxnService::load_ops(std::int64_t from, std::int64_t end) {
  std::vector<std::int64_t> offsets;
  const auto read = [&](std::int64_t at, const Stored& op) {
    offsets.clear();
    if (op && proto::find_property(op->properties, proto::prop::kTags) == "d" &&
        !parse_op_body(as_text(op->body), offsets)) {
      log_warn("broker", "op record of a transaction is damaged queue_offset={}", at);
    }
    table_.op_read(at, offsets);
    return true;
  };
  const tenon_queue queue = log_.open_queue(kOpTopic, 0);
  return expect_all_read(kOpTopic, visit_records(log_, queue, from, INT64_MAX, read), end);
}

Result<TxnService::ByPhys> TxnService::load_halves(std::int64_t from, std::int64_t end) {
  const tenon_queue queue = log_.open_queue(kHalfTopic, 0);
  ByPhys undecided;
  std::unordered_map<std::uint64_t, std::int64_t> by_identity;  // of those, their offset
  const auto read = [&](std::int64_t at, const Stored& record) {
    const auto half = record ? read_half(*record) : std::nullopt;
    if (!half) {
      return true;  // the next round reports it
    }
    table_.half_read(at, half->root, half->checks > 0 ? half->uniq_key : std::string_view{});
    if (table_.undecided(at)) {
      undecided[record->phys_offset] = {half->root, record->born_ms};
    }
    // Trap: Java's copy does not name its original, which only Java's offset says is done.
    const std::uint64_t identity = identity_of(*record);
    if (const auto older = by_identity.find(identity);
        older != by_identity.end() && half->checks > 0 && half->root == at) {
      table_.replaced(older->second);
      by_identity.erase(older);
    }
    if (table_.undecided(at)) {
      by_identity[identity] = at;
    }
    return true;
  };
  TENON_TRY(expect_all_read(kHalfTopic, visit_records(log_, queue, from, end, read), end));
  return undecided;
}

bool TxnService::find_rollback(const Half& half, std::int64_t root) const {
  const tenon_queue queue = log_.find_queue(kOpTopic, 0);
  const auto phys = static_cast<std::uint64_t>(half.record.phys_offset);
  const std::int64_t from = first_entry_from(log_, queue, phys).first;
  bool found = false;
  visit_records(log_, queue, from, from + kRollbackSearchMax, [&](std::int64_t, const Stored& op) {
    if (!op) {
      return true;
    }
    if (names(proto::find_property(op->properties, txn_prop::kRolledBack).value_or(""), root)) {
      found = true;  // if it was given up, a commit may follow
    } else if (names(as_text(op->body), root) ||
               names(as_text(op->body), half.record.queue_offset)) {
      found = false;
      return false;
    }
    return true;
  });
  return found;
}

/// A decision beyond the reach of the search is missed, and a commit then delivers the message again.
bool TxnService::find_given_up(const Half& half, std::int64_t root) const {
  const auto search = [this](std::string_view topic, std::int64_t phys, const auto& matches) {
    const tenon_queue queue = log_.find_queue(topic, 0);
    const std::int64_t from = first_entry_from(log_, queue, static_cast<std::uint64_t>(phys)).first;
    const std::int64_t end = std::min(from + kRollbackSearchMax, log_.bounds(queue).max_offset);
    std::optional<std::int64_t> found;
    visit_records(log_, queue, from, end, [&](std::int64_t, const Stored& record) {
      if (record && matches(*record)) {
        found = record->phys_offset;
      }
      return !found;
    });
    return found;
  };
  const std::uint64_t identity = identity_of(half.record);
  const auto aside =
      search(kCheckMaxTopic, half.record.phys_offset, [&](const proto::MessageView& m) {
        const auto first = proto::find_property(m.properties, txn_prop::kFirstOffset);
        return identity_of(m) == identity && (!first || proto::parse_long(*first) == root);
      });
  bool noted = false;  // giving up is noted as a rollback
  return aside && !search(kOpTopic, *aside, [&](const proto::MessageView& op) {
           return names(proto::find_property(op.properties, txn_prop::kRolledBack).value_or(""),
                        root)
                      ? std::exchange(noted, true)
                      : names(as_text(op.body), root);
         });
}

void TxnService::find_commits_without_op(const ByPhys& undecided, std::uint64_t commits_from) {
  const std::uint64_t end = log_.log_bounds().frame_end;
  std::uint64_t from = commits_from;
  for (const std::string_view topic : {kHalfTopic, kOpTopic}) {
    const std::uint64_t wanted = end - std::min(end, kWalkBytes);
    from = std::min(from, first_entry_from(log_, log_.open_queue(topic, 0), wanted).second);
  }
  const auto first =
      std::min_element(undecided.begin(), undecided.end(), [](const auto& a, const auto& b) {
        return a.first < b.first;
      });
  from = std::max(from, static_cast<std::uint64_t>(first->first));
  std::vector<std::int64_t> roots;
  const std::atomic<bool> never{false};
  scan_log(log_, from, never, [&](const proto::MessageView& m) {
    if ((m.sys_flag & proto::sys_flag::kTransactionMask) != proto::sys_flag::kTransactionCommit) {
      return;
    }
    // Trap: a retry of a committed message has the type too, and the prepared offset 0.
    const auto half = undecided.find(m.prepared_offset);
    if (half != undecided.end() && half->second.born_ms == m.born_ms) {
      roots.push_back(half->second.root);
    }
  });
  for (const std::int64_t root : roots) {
    if (const auto latest = table_.latest(root)) {
      log_info("broker", "committed message found without its op record half_offset={}", *latest);
      if (write_ops({*latest}) < 0) {
        waiting_from_ = from;
        write_op_later(*latest);
      }
      table_.resolve(root, *latest);
    }
  }
}

}  // namespace tenon::feature
