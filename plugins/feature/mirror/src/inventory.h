// What the source has that is unread or waits, and is missing here. It changes nothing on either side.
// What is not copied at all is counted by the code of `tenon broker drain`.
#pragma once

#include "local.h"
#include "source.h"
#include "state.h"
#include "waiting.h"

#include "tenon/ops/backlog.h"

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace tenon::mirror {

/// What an order would do, or has done.
struct Effect {
  Names topics{};
  Names groups{};
  std::vector<std::string> notes{};
  Names missing{};  ///< sentences; only a forced order passes over them
  Names absent{};   ///< this cluster's broker groups that the order does not reach
};

/// Adds to the notes of an effect and to what is missing, for its topics and consumer groups.
/// The copies have just caught up. Thread: the mirror's.
class Inventory final : private ops::Transport {
 public:
  Inventory(const State& state, Source& source, Local& local, Effect& effect)
      : state_(state),
        source_(source),
        local_(local),
        effect_(effect) {}

  /// Asks the source nothing.
  void count_in_copies();
  Result<> count_uncopied();
  /// What the source would still deliver, and the mirror cannot take over.
  Result<> count_undecided(Waiting& waiting);

 private:
  using Backlogs = std::vector<ops::Backlog>;
  using Question = std::pair<std::int32_t, decltype(proto::Command::fields)>;
  using Visit = std::function<void(const proto::MessageView&)>;

  ops::Result<proto::Command> call(const ops::Broker& broker, proto::Command request) override;
  ops::Result<std::optional<proto::TopicRoute>> route(const std::string& topic) override;
  ops::Result<> delete_route(const proto::KvTable& fields) override;

  Result<> read_ahead(Names topics);
  Names unselected_of(const std::string& name) const;  ///< of a consumer group's topics
  bool is_stranger(const std::string& group) const;
  Result<> note_unseen();
  Result<> known(std::string_view what, const ops::Result<>& counted);
  void count_expired(const std::string& name, const Topic& topic, const std::string& group);
  ops::Result<Backlogs> backlog_of(const std::string& topic);
  ops::Result<> count_unselected(const std::string& group, const std::string& topic);
  ops::Result<> count_waiting(const std::string& topic, std::string sentence);
  ops::Result<> count_skipped(const std::string& name, const Topic& topic);
  ops::Result<> count_strangers(const std::string& topic, const proto::Command& readers);
  ops::Result<> count_closed();
  ops::Result<> count_transactions();
  ops::Result<> count_late_pop_retries(const std::string& group, const Offsets& latest);
  ops::Result<> count_late_retries(Waiting& waiting);
  ops::Result<> count_revivals();
  ops::Result<std::int64_t> committed(std::string_view group,
                                      std::string_view topic,
                                      std::int32_t id);
  ops::Result<> scan(std::string_view topic,
                     std::int32_t id,
                     std::int64_t from,
                     const Visit& visit);

  const State& state_;
  Source& source_;
  Local& local_;
  Effect& effect_;
  ops::Cluster cluster_{*this, {{.name = source_.broker()}}};
  std::map<std::string, Backlogs> backlogs_{};
  std::map<Question, proto::Command> answers_{};
  std::optional<std::set<Question>> unanswered_{};  ///< while it reads ahead
  Names unselected_{};                              ///< topics that the consumer groups read too
};

}  // namespace tenon::mirror
