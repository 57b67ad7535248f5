// Deletes topics, consumer groups and LMQs on a master, with all that belongs to them. Replicated state
// overrides the steps that replicas must hear of.
#pragma once

#include "role/role_deps.h"

#include "tenon/abi/plugin.h"

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::broker {

/// Thread: any that may block on the disk.
class Deletions {
 public:
  explicit Deletions(RoleDeps deps)
      : d_(deps) {}
  virtual ~Deletions() = default;

  /// Who removes what else belongs to a deleted topic or group, on masters and replicas. Thread: start
  using Forget = std::function<Result<>(std::string_view name)>;
  void on_deleted(Forget topic, Forget group) {
    forget_topic_ = std::move(topic);
    forget_group_ = std::move(group);
  }

  /// Removes the topic with its messages and offsets. @return false if the storage cannot record a
  /// deletion, so that the caller has to drop the queues
  virtual Result<bool> delete_topic(const std::string& name);
  virtual Result<> delete_group(std::string_view name, bool with_offsets);
  /// As tenon_host_feature.delete_lmqs.
  Result<> delete_lmqs(std::span<tenon_lmq_state> lmqs, Tenure tenure);

 protected:
  virtual Result<> forget_offsets(std::string_view topic);
  virtual Result<> remove_group(std::string_view name, bool with_offsets);
  /// @param held  keeps puts from these LMQs as long as it lives
  virtual Result<> remove_lmqs(std::span<tenon_lmq_deletion> lmqs,
                               Tenure tenure,
                               std::shared_ptr<const void> held);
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

  const RoleDeps d_;

 private:
  Forget forget_topic_{};
  Forget forget_group_{};
};

}  // namespace tenon::broker
