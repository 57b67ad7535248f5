// One part of the check as the child process sees it: the plug-in, and the line to the parent.
#pragma once

#include "tenon/kit/check.h"

#include <fmt/format.h>

#include <filesystem>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::kit {

/// First byte of what the child tells its parent; a text and a NUL follow.
enum class Note : char { kRule = 'R', kCall = 'C', kSkipped = 'S', kFailed = 'F', kEnd = 'E' };

/// The plug-in broke the present rule; ends the part.
class Violation : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

template <class... Args>
void require(bool holds, fmt::format_string<Args...> problem, Args&&... args) {
  if (!holds) {
    throw Violation(fmt::format(problem, std::forward<Args>(args)...));
  }
}

/// The value of what the host did with the plug-in; its error is a violation.
template <class T>
T must(Result<T> result) {
  if (result.has_error()) {
    throw Violation(result.error().detail);
  }
  return std::move(result).value();
}

/// A status for reports.
std::string status_text(tenon_status status);

/// Thread: the child's main one.
class Session {
 public:
  Session(const CheckOptions& asked,
          const host::PluginInfo& info,
          std::filesystem::path directory,
          int parent);

  /// What follows, up to the next rule, belongs to this one. A failure breaks the one before.
  void rule(std::string_view text) const;
  void skip(std::string_view reason) const { notify_parent(Note::kSkipped, reason); }
  /// Names the function that runs next, in case it crashes or hangs.
  void calling(std::string_view function) const { notify_parent(Note::kCall, function); }
  void notify_parent(Note note, std::string_view text) const;

  /// Calls a function that takes a tenon_error; a failure must be described in it.
  tenon_status attempt(std::string_view function,
                       const std::function<tenon_status(tenon_error*)>& call) const;
  /// The same for one that has no reason to fail.
  tenon_status succeed(std::string_view function,
                       const std::function<tenon_status(tenon_error*)>& call) const;
  /// Calls a function whose status the contract prescribes.
  void expect(std::string_view function,
              tenon_status wanted,
              const std::function<tenon_status()>& call) const;
  /// Runs `work` on several threads at once, with these TENON_AT_... bits.
  void concurrently(std::string_view function,
                    std::uint32_t tags,
                    const std::function<void()>& work) const;
  /// Polls until `done`; `what` completes "... did not happen".
  void await(std::string_view what, const std::function<bool()>& done) const;

  bool offers(std::string_view iid) const;
  /// An instance of the plug-in, created only. Adds the directories and, if none are given, the
  /// plug-in's options.
  std::unique_ptr<host::Instance> create(host::InstanceOptions how = {}) const;

  const CheckOptions& options;
  const host::PluginInfo& plugin;
  const std::filesystem::path scratch;
  const std::unique_ptr<host::PluginRegistry> registry;

 private:
  int parent_;
};

/// The parts: one for the instance as such, and one or more for each interface.
void check_life_cycle(const Session& session);
void check_allocator(const Session& session);
void check_feature(const Session& session);
void check_filter(const Session& session);
void check_interceptor(const Session& session);
void check_replication(const Session& session);
void check_replication_in_group(const Session& session);
void check_replication_port(const Session& session);
void check_selector(const Session& session);
void check_service(const Session& session);
void check_storage(const Session& session);
void check_storage_in_broker(const Session& session);
void check_storage_wrapper(const Session& session);
void check_txn_check(const Session& session);

}  // namespace tenon::kit
