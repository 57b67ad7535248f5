#include "state/local_commits.h"

#include "tables/offsets.h"

#include <utility>

namespace tenon::broker {
namespace {

constexpr const char* kBasesMember = "bases";

std::string commit_key(const LocalCommits::Commit& commit) {
  return commit.topic + '@' + commit.group;
}

/// @return -1 if the table has none for the queue of that commit
std::int64_t offset_in(const proto::ConsumerOffsetTable& table,
                       const LocalCommits::Commit& commit) {
  const auto it = table.offsets.find(commit_key(commit));
  return it != table.offsets.end() && it->second.contains(commit.queue_id)
             ? it->second.at(commit.queue_id)
             : -1;
}

}  // namespace

Result<> LocalCommits::load() {
  return file_.load([this](std::string_view text) -> Result<> {
    TENON_TRY(const auto table, proto::decode_consumer_offset_table(text));
    proto::ConsumerOffsetTable bases;
    if (const auto member = table.extra.find(kBasesMember); member != table.extra.end()) {
      TENON_TRY(bases, proto::decode_consumer_offset_table(member->second));
    }
    for (const auto& [key, queues] : table.offsets) {
      const auto [topic, group] = split_offset_key(key);
      for (const auto& [queue_id, offset] : queues) {
        Commit commit{std::string(topic), std::string(group), queue_id, offset};
        commit.base = offset_in(bases, commit);
        note(commit);
      }
    }
    return ok();
  });
}

Result<> LocalCommits::persist() {
  return file_.save_if_changed([this] {
    proto::ConsumerOffsetTable table;
    proto::ConsumerOffsetTable bases;
    for (const Commit& commit : all()) {
      table.offsets[commit_key(commit)][commit.queue_id] = commit.offset;
      bases.offsets[commit_key(commit)][commit.queue_id] = commit.base;
    }
    table.extra[kBasesMember] = proto::encode(bases);
    return proto::encode(table, true);
  });
}

void LocalCommits::note(const Commit& commit) {
  const std::scoped_lock lock(mutex_);
  commits_.try_emplace({commit_key(commit), commit.queue_id}, commit).first->second.offset =
      commit.offset;
  file_.changed();
}

template <class Predicate>
void LocalCommits::erase_if(Predicate gone) {
  const std::scoped_lock lock(mutex_);
  if (std::erase_if(commits_, [&](const auto& entry) { return gone(entry.second); }) > 0) {
    file_.changed();
  }
}

void LocalCommits::overlay(proto::ConsumerOffsetTable& masters) {
  erase_if([&](const Commit& commit) {
    if (!commit.advances(offset_in(masters, commit))) {
      return true;
    }
    masters.offsets[commit_key(commit)][commit.queue_id] = commit.offset;
    return false;
  });
}

std::vector<LocalCommits::Commit> LocalCommits::all() const {
  std::vector<Commit> out;
  const std::scoped_lock lock(mutex_);
  out.reserve(commits_.size());
  for (const auto& entry : commits_) {
    out.push_back(entry.second);
  }
  return out;
}

void LocalCommits::forget(const Commit& commit) {
  const std::scoped_lock lock(mutex_);
  if (const auto it = commits_.find({commit_key(commit), commit.queue_id});
      it != commits_.end() && it->second.offset == commit.offset) {
    commits_.erase(it);
    file_.changed();
  }
}

void LocalCommits::forget_topic(std::string_view topic) {
  erase_if([topic](const Commit& commit) { return commit.topic == topic; });
}

void LocalCommits::forget_group(std::string_view group) {
  erase_if([group](const Commit& commit) { return commit.group == group; });
}

void LocalCommits::forget_changed(const proto::ConsumerOffsetTable& changed) {
  erase_if([&](const Commit& commit) { return offset_in(changed, commit) >= 0; });
}

void LocalCommits::clear() {
  erase_if([](const Commit&) { return true; });
}

}  // namespace tenon::broker
