// The deletion records of a store's log, for where `queue_origins` is lost or behind.
#include "light_entries.h"

#include "tenon/plugin/deletion_record.hpp"
#include "tenon/store_tool/folder.h"
#include "tenon/store_tool/log_walk.h"

#include <set>
#include <string>

namespace tenon::store_tool {

void Folder::read_deletion_records() {
  const auto remove = [this](const std::string& topic, std::uint64_t at) {
    if (store::is_readable_topic(topic) && origin_of(topic, store_format::kWholeTopic).phys < at) {
      origins_.add(topic, store_format::kWholeTopic, {at, 0});
      origins_grew_ = true;
    }
  };
  std::set<std::string, std::less<>> lmqs;
  LogWalk walk(log_, log_.first_base(), false, evidence_of(*this));
  for (Frame frame; walk.next(frame) && !walk.cut_at();) {
    if (frame.kind != Frame::Kind::kRecord) {
      continue;
    }
    for_each_light_entry(frame.record,
                         [&](std::string_view name, std::int64_t) { lmqs.emplace(name); });
    if (frame.record.topic != plugin::kDeletionsTopic ||
        !store::parse_record(log_.at(frame.at, frame.bytes), true)) {
      continue;
    }
    for (const plugin::Deletion& deletion : plugin::parse_deletions(as_text(frame.record.body))
                                                .value_or(std::vector<plugin::Deletion>{})) {
      remove(deletion.name, plugin::position_of(deletion, frame.at));
      if (deletion.kind != plugin::Deletion::Kind::kEarlierLmqs || deletion.number > frame.at) {
        lmqs.erase(deletion.kind == plugin::Deletion::Kind::kLmq ? deletion.name : "");
        continue;
      }
      const auto [after, below] = plugin::bounds_of(deletion);
      for (auto it = lmqs.upper_bound(after); it != lmqs.end() && (below.empty() || *it < below);
           ++it) {
        remove(*it, deletion.number);
      }
    }
  }
}

}  // namespace tenon::store_tool
