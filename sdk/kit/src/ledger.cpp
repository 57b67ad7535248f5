#include "ledger.h"

#include "tenon/base/clock.h"
#include "tenon/ops/reader.h"
#include "tenon/proto/message.h"

#include <algorithm>
#include <utility>

namespace tenon::kit {
namespace {

constexpr std::int32_t kQueuesOfTopic = 2;
constexpr std::size_t kNumberDigits = 8;

std::string body_of(std::size_t number, std::size_t bytes) {
  std::string body = fmt::format("{:0{}}", number, kNumberDigits);
  body.resize(bytes, static_cast<char>('a' + number % 26));
  return body;
}

std::string place_text(const std::tuple<std::string, std::int32_t, std::int64_t>& place) {
  const auto& [topic, queue, offset] = place;
  return fmt::format("offset {} of queue {} of topic {}", offset, queue, topic);
}

Problem problem_of(const ops::Result<proto::Command>& response, std::string_view what, int node) {
  return response.has_value()
             ? ""
             : fmt::format("broker {} does not {}: {}", node, what, response.error().detail);
}

}  // namespace

void Ledger::create_topic(int node, const std::string& topic) {
  const std::string queues = std::to_string(kQueuesOfTopic);
  const ops::Request request{proto::RequestCode::kUpdateAndCreateTopic,
                             {{"topic", topic},
                              {"defaultTopic", "TBW102"},
                              {"readQueueNums", queues},
                              {"writeQueueNums", queues},
                              {"perm", "6"},
                              {"topicFilterType", "SINGLE_TAG"}}};
  site_.settle([&] { return problem_of(site_.call(node, request), "create a topic", node); });
  topics_.insert(topic);
}

void Ledger::delete_topic(int node, const std::string& topic) {
  const ops::Request request{proto::RequestCode::kDeleteTopicInBroker, {{"topic", topic}}};
  site_.settle([&] { return problem_of(site_.call(node, request), "delete a topic", node); });
  const std::scoped_lock lock(mutex_);
  for (Sent& sent : sent_) {
    sent.deleted = sent.deleted || sent.topic == topic;
  }
}

Problem Ledger::try_send(int node, const Sending& what) {
  std::unique_lock lock(mutex_);
  const std::size_t first = sent_.size();
  const std::size_t end = first + static_cast<std::size_t>(what.count);
  const std::int32_t queue = sends_++ % kQueuesOfTopic;
  sent_.resize(end, {what.topic, queue, what.bytes});
  lock.unlock();

  using Codes = std::vector<std::int32_t>;
  const bool batch = what.count > 1;
  std::string body = batch ? "" : body_of(first, what.bytes);
  for (std::size_t number = first; batch && number < end; ++number) {
    proto::append_batch_entry(body, 0, body_of(number, what.bytes), "TAGS\1Batched\2");
  }
  const auto response = site_.call(
      node,
      {batch ? proto::RequestCode::kSendBatchMessage : proto::RequestCode::kSendMessageV2,
       {{"a", "TENON_CHECK"},
        {"b", what.topic},
        {"c", what.topic},
        {"d", "1"},
        {"e", std::to_string(queue)},
        {"f", "0"},
        {"g", std::to_string(system_clock().wall_ms())},
        {"h", "0"},
        {"i", "WAIT\1true\2"},
        {"m", batch ? "true" : "false"}},
       what.needs_copy ? Codes{}
                       : Codes{proto::ResponseCode::kSlaveNotAvailable,
                               proto::ResponseCode::kFlushSlaveTimeout},
       std::move(body)});
  if (response.has_error()) {
    return fmt::format("a send to broker {} gets no SEND_OK: {}", node, response.error().detail);
  }
  const std::string_view ids = response.value().field("msgId").value_or("");
  const auto id = proto::parse_offset_message_id(ids.substr(0, ids.find(',')));
  std::int64_t offset = response.value().field_long("queueOffset").value_or(-1);
  lock.lock();
  for (std::size_t number = first; number < end; ++number) {
    sent_[number].acknowledged = what.needs_copy;
    sent_[number].offset = offset++;
    sent_[number].phys = id ? static_cast<std::uint64_t>(id.value().phys_offset) : UINT64_MAX;
  }
  return {};
}

void Ledger::send(int node, const Sending& what, int times) {
  for (; times > 0; --times) {
    site_.settle([&] { return try_send(node, what); });
  }
}

std::size_t Ledger::acknowledged() const {
  const std::scoped_lock lock(mutex_);
  return static_cast<std::size_t>(std::ranges::count(sent_, true, &Sent::acknowledged));
}

Problem Ledger::read(int node, const std::string& topic, Contents& out) {
  ops::Cluster client = site_.client(node);
  const auto queues = ops::topic_queues(client, topic);
  if (queues.has_error()) {
    return fmt::format("cannot be read: {}", queues.error().detail);
  }
  for (const ops::QueueRange& queue : queues.value()) {
    out.ends[{topic, queue.queue}] = queue.end;
    ops::Reader reader(client, topic, {queue}, {});
    for (std::int64_t offset = queue.begin; offset < queue.end; ++offset) {
      const Place place{topic, queue.queue, offset};
      const auto next = reader.next();
      if (next.has_error()) {
        return fmt::format("fails a pull at {}: {}", place_text(place), next.error().detail);
      }
      if (!next.value() || next.value()->offset != offset) {
        return fmt::format("gives consumers no message for {}", place_text(place));
      }
      const std::string& body = next.value()->body;
      const auto number =
          static_cast<std::size_t>(proto::parse_long(body.substr(0, kNumberDigits)).value_or(-1));
      const std::scoped_lock lock(mutex_);
      if (number >= sent_.size() || body != body_of(number, sent_[number].bytes) ||
          sent_[number].topic != topic || sent_[number].queue != queue.queue) {
        return fmt::format("serves at {} what nobody has sent there", place_text(place));
      }
      if (sent_[number].deleted) {
        return fmt::format("serves at {} a message from before the topic was deleted",
                           place_text(place));
      }
      out.messages[place] = {number, static_cast<std::uint64_t>(next.value()->phys)};
    }
  }
  return {};
}

Problem Ledger::audit(int node, Contents& out) {
  for (const std::string& topic : topics_) {
    if (const Problem problem = read(node, topic, out); !problem.empty()) {
      return fmt::format("broker {} {}", node, problem);
    }
  }
  out.min = site_.status(node).min;
  std::set<std::size_t> numbers;
  for (const auto& [place, served] : out.messages) {
    if (!numbers.insert(served.number).second) {
      return fmt::format("broker {} serves a message a second time at {}", node, place_text(place));
    }
  }
  const std::scoped_lock lock(mutex_);
  for (std::size_t number = 0; number < sent_.size(); ++number) {
    const Sent& sent = sent_[number];
    if (!sent.acknowledged || sent.deleted) {
      continue;
    }
    const Place place{sent.topic, sent.queue, sent.offset};
    const auto found = out.messages.find(place);
    if (found != out.messages.end() ? found->second.number != number : sent.phys >= out.min) {
      return fmt::format("a send got SEND_OK for {}, but broker {} has {} message there",
                         place_text(place),
                         node,
                         found == out.messages.end() ? "no" : "another");
    }
    if (const std::int64_t end = out.ends[{sent.topic, sent.queue}]; end <= sent.offset) {
      return fmt::format("the message at {} has expired, and broker {} would go on at offset {}",
                         place_text(place),
                         node,
                         end);
    }
  }
  return {};
}

Problem Ledger::audit(int node) {
  Contents contents;
  return audit(node, contents);
}

Problem Ledger::compare(int replica, int master) {
  Contents copy;
  Contents original;
  if (Problem problem = audit(master, original); !problem.empty()) {
    return problem;
  }
  if (Problem problem = audit(replica, copy); !problem.empty()) {
    return problem;
  }
  for (const auto& [place, served] : original.messages) {
    const auto found = copy.messages.find(place);
    if (found == copy.messages.end() || found->second.number != served.number) {
      return fmt::format("at {}, the replica {}",
                         place_text(place),
                         found == copy.messages.end() ? "lacks the master's message"
                                                      : "serves another message than the master");
    }
  }
  for (const auto& [place, served] : copy.messages) {
    if (served.phys >= original.min && !original.messages.contains(place)) {
      return fmt::format("at {}, the replica serves a message that the master lacks",
                         place_text(place));
    }
  }
  return {};
}

}  // namespace tenon::kit
