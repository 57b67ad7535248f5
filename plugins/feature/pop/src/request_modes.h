// Whether a group pulls or pops a topic whose queues the broker assigns. The modes are attributes of
// the group, and so are stored, replicated and deleted with it:
//
//   request.mode.<topic>   PULL or POP
//   pop.share.<topic>      a member also pops the queues of so many others; absent = all queues
//
// config/messageRequestMode.json is RocketMQ's file, read at a promotion and kept for the way back.
#pragma once

#include "tenon/base/result.h"
#include "tenon/feature/broker.h"

#include <cstdint>
#include <filesystem>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace tenon::pop {

/// Whether it is a topic of this broker, or an LMQ whose name fits into the key of an attribute.
bool can_have_mode(const feature::Broker& broker, std::string_view topic);

struct RequestMode {
  bool pop = false;
  std::int32_t share = -1;
  std::string_view word() const noexcept { return pop ? "POP" : "PULL"; }
};

/// Thread: any that may block.
class RequestModes {
 public:
  explicit RequestModes(feature::Broker& broker);

  RequestMode of(std::string_view group, std::string_view topic) const;
  /// @param group  exists
  Result<> set(std::string_view group, std::string_view topic, RequestMode mode);
  /// All that are set, as RocketMQ writes them.
  std::string json() const;

  /// Takes the modes of RocketMQ's file where a group has none for the topic.
  void lead();
  /// Makes the table of a RocketMQ master that file.
  Result<> mirror(std::string_view json);

 private:
  using ByTopic = std::map<std::string, RequestMode, std::less<>>;
  using ByGroup = std::map<std::string, ByTopic, std::less<>>;

  /// @param group  empty: all
  ByGroup stored(std::string_view group) const;
  Result<> store(std::string_view group, const ByTopic& modes);
  Result<> take_over(std::string_view json);
  Result<> write_file(std::string_view json);
  void update_file();

  feature::Broker& broker_;
  const std::filesystem::path file_;
  std::mutex file_mutex_{};
};

}  // namespace tenon::pop
