// Deletes topics, consumer groups and LMQs on a master, with all that belongs to them. Replicated state
// overrides the steps that replicas must hear of.
//
// A deletion is a record in the log, which every node applies: its storage drops the queues, and
// this class follows with the tables. How many records the table of offsets reflects is a note in
// that table, the *count*, so it is stored and copied with it. A broker group writes records once
// it has a count. Until then, and while the log takes nothing, a deletion is only noted in the
// storage and logged later.
//
//   deletions.cpp         what a master is asked to delete
//   deletion_records.cpp  writing and applying the records
#pragma once

#include "log/deletion_log.h"
#include "role/role_deps.h"

#include "tenon/abi/plugin.h"
#include "tenon/base/locks.h"

#include <atomic>
#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// Thread: any that may block on the disk.
class Deletions {
 public:
  static constexpr std::string_view kCapability = "deletion-records";

  explicit Deletions(RoleDeps deps);
  virtual ~Deletions() = default;

  /// Who removes what else belongs to a deleted topic or group, on masters and replicas. Thread: start
  using Forget = std::function<Result<>(std::string_view name)>;
  void on_deleted(Forget topic, Forget group) {
    forget_topic_ = std::move(topic);
    forget_group_ = std::move(group);
  }

  /// Removes the topic with its messages and offsets.
  Result<> delete_topic(const std::string& name);
  /// Removes the queues of topics that are not in the table. @return how many
  Result<std::uint32_t> delete_unlisted();
  Result<> delete_group(std::string_view name, bool with_offsets);
  /// As tenon_host_feature.delete_lmqs.
  Result<> delete_lmqs(std::span<tenon_lmq_state> lmqs, Tenure tenure);

  /// Thread: start
  void log_recovered() TENON_UNCHECKED { count_ = records_.bounds().max_offset; }
  /// Brings the tables in line with the records that are dispatched.
  /// @param to_lead  no later chance comes, so an error is logged and its record passed over
  Result<> apply_records(bool to_lead);
  /// On a master, regularly: begins to write records once every member can read them, and logs the
  /// deletions that only this node knows.
  void tend();
  /// Why tend() has not succeeded in this tenure; empty if it has, or has not tried. Does not block.
  std::string why_not_recorded() const;
  /// On a master: logs those of these earlier deletions that it does not know.
  Result<> learn(std::vector<Deletion> earlier);

 protected:
  using Held = std::shared_ptr<const void>;  ///< keeps puts from topics as long as it lives

  // Without a record.
  virtual Result<> remove_topic(const std::string& name, Held held);
  virtual Result<> remove_group(std::string_view name, bool with_offsets);
  virtual Result<> remove_lmqs(std::span<tenon_lmq_deletion> lmqs, Tenure tenure, Held held);

  /// Does what a record says that this master has written. @param own  by this process, just now
  virtual Result<> carry_out(const DeletionLog::Record& record, bool own, Tenure tenure, Held held)
      TENON_REQUIRES(records_mutex_);
  virtual bool records_groups() const noexcept { return false; }
  virtual void lmqs_deleted(std::span<const tenon_lmq_deletion> /*lmqs*/) {}
  virtual void tables_changed() {}
  /// The next sync of the offsets makes these durable.
  virtual void drop_offsets_of_topic(std::string_view topic) { d_.offsets.remove_topic(topic); }
  virtual void drop_offsets_of_group(std::string_view group) { d_.offsets.remove_group(group); }

  /// @param dropped  is called for each, with false if it had been deleted before
  Result<> drop_lmq_queues(
      std::span<tenon_lmq_deletion> lmqs,
      const std::function<Result<>(std::string_view name, bool fresh)>& dropped);
  Result<> forget_topic(std::string_view name) {
    return forget_topic_ ? forget_topic_(name) : ok();
  }
  Result<> forget_group(std::string_view name) {
    return forget_group_ ? forget_group_(name) : ok();
  }
  /// If so after a record that deleted the topic, the table has its next life.
  bool has_messages(const std::string& topic) const;
  std::int64_t stored_count() const;  ///< -1 = none

  const RoleDeps d_;
  DeletionLog records_{d_.log};
  Mutex records_mutex_;  ///< One thread writes or applies records.

 private:
  Result<> erase_topic(const std::string& name, bool listed);
  Result<std::set<std::string>> kept_topics() const;
  Result<std::uint32_t> drop_unlisted_queues();
  /// Records and carries out the first of these. @return how many; the log takes no record for the others
  Result<std::size_t> record(std::span<const Deletion> deletions, Tenure tenure, const Held& held);
  Result<> begin_records(Tenure tenure) TENON_REQUIRES(records_mutex_);
  Result<> log_earlier(std::span<const Deletion> earlier, Tenure tenure)
      TENON_REQUIRES(records_mutex_);
  void set_count(std::int64_t count) TENON_REQUIRES(records_mutex_);
  void note_misread(std::span<const Deletion> earlier) TENON_REQUIRES(records_mutex_);
  void note_misread(std::string_view topic, std::int32_t queue_id) TENON_REQUIRES(records_mutex_);
  void log_known() TENON_EXCLUDES(records_mutex_);
  // Without records_mutex_: features are told, which may be deleting.
  void rewind_misread();

  Forget forget_topic_{};
  Forget forget_group_{};
  /// for a table of offsets that has none
  std::int64_t count_ TENON_GUARDED_BY(records_mutex_) = 0;
  /// in which the log was seen to have all deletions
  Tenure tended_ TENON_GUARDED_BY(records_mutex_) = ~Tenure{};
  std::atomic<bool> unrecorded_{false};  ///< a deletion has come since
  std::uint64_t begin_at_ns_ TENON_GUARDED_BY(records_mutex_) = 0;
  std::uint64_t tend_at_ns_ TENON_GUARDED_BY(records_mutex_) = 0;
  std::uint64_t tend_pause_ns_ TENON_GUARDED_BY(records_mutex_) = 0;
  mutable Mutex failure_mutex_;  ///< It is taken after records_mutex_.
  std::pair<Tenure, std::string> last_failure_ TENON_GUARDED_BY(failure_mutex_){};
};

}  // namespace tenon::broker
