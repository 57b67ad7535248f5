// A follower passes an operator's command to the leader, which the operator may not be able to
// reach. It asks again every second; the leader runs the command once and repeats the result.
#include "address.h"
#include "driver.h"

#include "tenon/abi/host.h"

#include <fmt/format.h>

namespace tenon::raft {

namespace {

constexpr std::uint32_t kRelaySilenceSeconds = 5;
constexpr std::uint32_t kRelaySettleSeconds = 2;

bool is_for_the_leader(Command::Verb verb) {
  using Verb = Command::Verb;
  return verb == Verb::kTransfer || verb == Verb::kAdd || verb == Verb::kPromote ||
         verb == Verb::kRemove;
}

}  // namespace

bool Driver::relays(Operation& op) {
  const NodeId leader = peers_.live_leader();
  if (op.relay.leader == 0 && !op.acted && !op.command.from_peer && node_.led_term == 0 &&
      leader != 0 && leader != node_.settings.node && is_for_the_leader(op.command.verb)) {
    op.relay.leader = leader;
    op.relay.id = node_.env.broker.random() | 1;
    op.acted = true;
  }
  return op.relay.leader != 0;
}

Driver::CommandResult Driver::advance_relay(Operation& op) {
  Relaying& relay = op.relay;
  if (relay.result) {
    // The operator is shown this node's view, which should contain the outcome.
    const Message& result = *relay.result;
    const bool current = applier_.applied().index >= result.commit &&
                         node_.state.term >= result.term && peers_.live_leader() != 0;
    if (result.relayed.status == TENON_OK && !current &&
        node_.now - op.acted_at <= node_.seconds(kRelaySettleSeconds)) {
      return {};
    }
    return std::pair(result.relayed.status, result.relayed.text);
  }
  if (node_.now - peers_.of(relay.leader).heard > node_.seconds(kRelaySilenceSeconds)) {
    return std::pair(std::int32_t{TENON_TIMEOUT},
                     fmt::format("node {} got the command as the leader and is gone; it may have "
                                 "taken effect, see `tenon raft status`",
                                 relay.leader));
  }
  if (node_.now >= relay.ask_at) {
    relay.ask_at = node_.now + node_.seconds(1);
    Message m;
    m.type = Type::kCommand;
    m.to = relay.leader;
    m.force = op.command.force;
    m.term = node_.state.term;
    m.relayed = {.id = relay.id,
                 .verb = static_cast<std::uint8_t>(op.command.verb),
                 .node = op.command.node,
                 .text = op.command.address};
    sender_.transmit(m);
  }
  return {};
}

void Driver::receive_relayed(const Message& m) {
  if (m.type == Type::kCommandResult) {
    if (operation_ && operation_->relay.leader == m.from && operation_->relay.id == m.relayed.id &&
        !operation_->relay.result) {
      operation_->relay.result = m;
      operation_->acted_at = node_.now;
    }
    return;
  }
  const auto verb = static_cast<Command::Verb>(m.relayed.verb);
  const bool complete = (verb == Command::Verb::kTransfer || m.relayed.node != 0) &&
                        (verb != Command::Verb::kAdd || parse_address(m.relayed.text));
  if (node_.members().find(m.from) == nullptr || !is_for_the_leader(verb) || !complete) {
    return;
  }
  Peer& asker = peers_[m.from];
  if (std::exchange(asker.relayed_id, m.relayed.id) == m.relayed.id) {
    if (asker.result) {
      sender_.transmit(*asker.result);
    }
    return;
  }
  asker.result.reset();
  const auto respond = [this, &asker, to = m.from, id = m.relayed.id](std::int32_t status,
                                                                      const std::string& text) {
    if (asker.relayed_id == id) {
      Message& result = asker.result.emplace();
      result.type = Type::kCommandResult;
      result.to = to;
      result.term = node_.state.term;
      result.commit = applier_.applied().index;
      result.relayed = {.id = id, .status = status, .text = text};
      sender_.transmit(result);
    }
  };
  command({verb, m.relayed.node, m.relayed.text, respond, true, m.force});
}

}  // namespace tenon::raft
