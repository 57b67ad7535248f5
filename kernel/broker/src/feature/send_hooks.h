// The features' part in a send: the chain of on_send, the two hooks around the append, and the fields
// of the response. A send without a trigger comes to none of this.
#pragma once

#include "feature/bundled.h"
#include "feature/feature.h"
#include "feature/triggers.h"
#include "util/arena.h"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// What the features have made of a send. Views into the request or the arena.
struct SendPlan {
  FeatureSet concerned = 0;
  std::string_view properties{};
  std::string_view producer_group{};
  std::int32_t sys_flag = 0;
  std::uint32_t reserve_bytes = 0;
  bool edited = false;
  const Feature* diverted_by = nullptr;
  std::uint32_t queue_id = 0;  ///< of the send's own topic
  // Of a diversion.
  std::string_view topic{};
  std::uint32_t diverted_queue_id = 0;
  std::string_view added{};  ///< properties that follow REAL_TOPIC and REAL_QID
};

struct SendRejection {
  std::int32_t code = 0;
  std::string remark{};
};

using ResponseFields = std::vector<std::pair<std::string, std::string>>;

/// add() for each feature in order, seal(), then the rest from any thread.
class SendHooks {
 public:
  static constexpr std::size_t kFeaturesMax = 31;

  void add(const Feature& feature);
  void seal();
  bool has(std::string_view plugin_id) const;

  const Triggers& triggers() const noexcept { return triggers_; }
  /// Whether one of these features has admit or appended.
  bool watches_append(FeatureSet features) const noexcept { return (features & admitting_) != 0; }

  /// Runs the chain. Does not allocate unless the send is rejected.
  /// @param plan  `concerned` and `producer_group` are set; receives the rest
  std::optional<SendRejection> on_send(tenon_record record, Arena& arena, SendPlan& plan) const;
  /// As tenon_host_feature.route.
  tenon_status route(const Feature& from,
                     const tenon_record& record,
                     tenon_verdict& verdict,
                     tenon_error* error) const;

  /// With the append lock. @return false: the send is not to be stored, and gets this receipt
  bool admit(FeatureSet features,
             const tenon_record& record,
             tenon_send_receipt& receipt) const noexcept;
  void appended(FeatureSet features,
                const tenon_record& record,
                const tenon_send_receipt& receipt) const noexcept;
  static void annotate(const Feature& feature, std::string_view properties, ResponseFields& out);

 private:
  /// The remark if the message needs a feature that is not loaded.
  std::optional<std::string> unmet(FeatureSet concerned, const tenon_record& record) const;
  /// A diversion is rejected if it keeps the message from a later feature that the message needs.
  std::optional<SendRejection> check_diversion(std::string_view topic, const SendPlan& plan) const;

  std::vector<const Feature*> features_{};
  Triggers triggers_{};
  FeatureSet admitting_ = 0;
  std::vector<Demand> unmet_{};
};

}  // namespace tenon::broker
