// What administrators ask for: permissions, topics, key-value configuration, properties.
#include "answer.h"
#include "processor.h"

#include "tenon/base/log.h"
#include "tenon/base/properties.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace tenon::namesrv {
namespace {

using proto::RequestCode;
using proto::ResponseCode;

/// Keys that may not be changed from outside (spec: remoting §8.8).
constexpr std::array<std::string_view, 4> kBlackList = {
    "configBlackList", "configStorePath", "kvConfigPath", "rocketmqHome"};

constexpr std::size_t kPropertiesMaxBytes = std::size_t{64} << 10;

}  // namespace

bool Processor::handle_admin(Request request, Answer& answer) {
  const auto field = [&request](std::string_view key) {
    return request.field(key).value_or(std::string_view{});
  };
  switch (request.code) {
    case RequestCode::kWipeWritePermOfBroker: {
      const std::unique_lock lock(mutex_);
      answer.fields.emplace_back("wipeTopicCount",
                                 std::to_string(table_.wipe_write_permission(field("brokerName"))));
      return true;
    }
    case RequestCode::kAddWritePermOfBroker: {
      const std::unique_lock lock(mutex_);
      answer.fields.emplace_back("addTopicCount",
                                 std::to_string(table_.add_write_permission(field("brokerName"))));
      return true;
    }
    case RequestCode::kDeleteTopicInNamesrv: {
      const std::unique_lock lock(mutex_);
      table_.delete_topic(field("topic"), field("clusterName"), field("brokerNames"));
      return true;
    }
    case RequestCode::kPutKvConfig:
      put_kv(request, answer);
      return true;
    case RequestCode::kGetKvConfig:
      get_kv(request, answer);
      return true;
    case RequestCode::kDeleteKvConfig:
      delete_kv(request, answer);
      return true;
    case RequestCode::kGetKvlistByNamespace:
      list_kv(request, answer);
      return true;
    case RequestCode::kUpdateNamesrvConfig:
      update_config(request, answer);
      return true;
    case RequestCode::kGetNamesrvConfig:
      get_config(answer);
      return true;
    default:
      return false;
  }
}

void Processor::put_kv(Request request, Answer& answer) {
  const auto space = request.field("namespace");
  const auto key = request.field("key");
  if (!space || !key) {
    answer.fail(ResponseCode::kSystemError, "namespace or key is null");
    return;
  }
  const auto saved = kv_.put(*space, *key, request.field("value").value_or(std::string_view{}));
  if (!saved && saved.error().code == Errc::kLimit) {
    answer.reject(saved.error().detail);
  } else if (!saved) {
    log_error("ns", "key-value configuration not saved: {}", saved.error().detail);
    answer.fail(ResponseCode::kSystemError, saved.error().detail);
  }
}

void Processor::get_kv(Request request, Answer& answer) {
  answer.has_header = true;
  const std::string_view space = request.field("namespace").value_or(std::string_view{});
  const std::string_view key = request.field("key").value_or(std::string_view{});
  if (auto value = kv_.get(space, key)) {
    answer.fields.emplace_back("value", std::move(*value));
  } else {
    answer.fail(ResponseCode::kQueryNotFound,
                fmt::format("No config item, Namespace: {} Key: {}", space, key));
  }
}

void Processor::delete_kv(Request request, Answer& answer) {
  const auto saved = kv_.erase(request.field("namespace").value_or(std::string_view{}),
                               request.field("key").value_or(std::string_view{}));
  if (!saved) {
    log_error("ns", "key-value configuration not saved: {}", saved.error().detail);
    answer.fail(ResponseCode::kSystemError, saved.error().detail);
  }
}

void Processor::list_kv(Request request, Answer& answer) {
  const std::string_view space = request.field("namespace").value_or(std::string_view{});
  if (const auto table = kv_.list(space)) {
    answer.body = proto::encode_kv_table(*table);
  } else {
    answer.fail(ResponseCode::kQueryNotFound, fmt::format("No config item, Namespace: {}", space));
  }
}

/// Only orderMessageEnable can be changed at run time. Keys of RocketMQ that mean nothing here are
/// accepted, and the remark says so.
void Processor::update_config(Request request, Answer& answer) {
  if (request.body.size() > kPropertiesMaxBytes) {
    answer.reject(fmt::format(
        "{} bytes of properties, the limit is {}", request.body.size(), kPropertiesMaxBytes));
    return;
  }
  const auto lines = parse_java_properties(as_text(request.body));
  for (const Property& line : lines) {
    const std::string& key = line.name;
    const std::string& value = line.value;
    if (std::find(kBlackList.begin(), kBlackList.end(), key) != kBlackList.end()) {
      answer.fail(ResponseCode::kNoPermission, "Can not update config in black list.");
      return;
    }
    if (key == "orderMessageEnable" && value != "true" && value != "false") {
      answer.reject(fmt::format("orderMessageEnable must be true or false, not {}", value));
      return;
    }
    for (const auto& [fixed, ours, now] : fixed_keys()) {
      if (key == fixed && value != std::to_string(now)) {
        answer.reject(fmt::format(
            "{} cannot be changed at run time; set {} and restart the name server", key, ours));
        return;
      }
    }
  }
  const auto fixed = fixed_keys();
  std::string ignored;
  for (const auto& line : lines) {
    if (line.name == "orderMessageEnable") {
      order_enabled_.store(line.value == "true", std::memory_order_relaxed);
      log_info("ns", "configuration changed orderMessageEnable={}", line.value);
    } else if (std::none_of(fixed.begin(), fixed.end(), [&line](const FixedKey& f) {
                 return f.key == line.name;
               })) {
      ignored.append(ignored.empty() ? "" : ", ").append(line.name);
    }
  }
  if (!ignored.empty()) {
    answer.remark = "no effect on this name server: " + ignored;
    answer.problem = answer.remark;
  }
}

std::array<Processor::FixedKey, 3> Processor::fixed_keys() const {
  return {{{"listenPort", "namesrv.listen_port", port_},
           {"scanNotActiveBrokerInterval", "namesrv.scan_interval_ms", config_.scan_interval_ms},
           {"serverChannelMaxIdleTimeSeconds",
            "namesrv.idle_timeout_ms",
            config_.idle_timeout_ms / 1000}}};
}

void Processor::get_config(Answer& answer) {
  answer.body = fmt::format(
      "listenPort={}\n"
      "kvConfigPath={}\n"
      "orderMessageEnable={}\n"
      "clusterTest=false\n"
      "productEnvName=center\n"
      "scanNotActiveBrokerInterval={}\n"
      "serverChannelMaxIdleTimeSeconds={}\n",
      port_,
      config_.kv_config_path,
      order_enabled_.load(std::memory_order_relaxed),
      config_.scan_interval_ms,
      config_.idle_timeout_ms / 1000);
}

}  // namespace tenon::namesrv
