// A broker with its plug-ins, as tenon-broker and `tenon dev` run it.
#pragma once

#include "config/broker_program.h"
#include "servers/log_scope.h"
#include "servers/reloader.h"
#include "support/stop_signal.h"

#include "tenon/base/result.h"
#include "tenon/broker/broker.h"
#include "tenon/host/plugin_registry.h"
#include "tenon/host/watchdog.h"

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>

namespace tenon::app {

/// Keeps what the broker looks at alive as long as the broker. Thread: main.
class BrokerNode {
 public:
  using ReadProgram = std::function<Result<BrokerProgram>()>;

  /// A fault of the storage makes `stop` wake up. Slots that are not required and cannot be loaded
  /// are left out with a warning.
  /// @param read  gives the program anew for SIGHUP and `tenon broker reload`. Thread: any
  static Result<std::unique_ptr<BrokerNode>> start(BrokerProgram program,
                                                   ReadProgram read,
                                                   LogScope& log,
                                                   StopSignal& stop);

  broker::Broker& broker() { return *broker_; }
  void stop() { broker_->stop(); }

 private:
  BrokerNode(BrokerProgram program, ReadProgram read, LogScope& log);

  void add_table(const std::string& name, broker::PluginKind kind);
  Result<> change_setting(const Candidate& fresh, const std::string& path);
  std::map<std::string, std::string> note_overridden(std::span<const std::string> names);

  BrokerProgram program_;
  const ReadProgram read_;
  host::Watchdog watchdog_;
  std::unique_ptr<host::PluginRegistry> registry_;
  Reloader reloader_;
  std::atomic<bool> started_{false};
  std::unique_ptr<broker::Broker> broker_;
};

}  // namespace tenon::app
