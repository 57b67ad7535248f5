// An instance under test, taken through its life cycle with the rules that hold for all interfaces.
#pragma once

#include "session.h"

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

namespace tenon::kit {

/// Constructor (create and init), interface(), activate(), the calls of the part, finish().
class Subject final : private host::CompletionEvents {
 public:
  explicit Subject(const Session& session, host::InstanceOptions how = {});
  /// Without finish() the instance is left as it is: a broken one may not survive its end.
  ~Subject() override;

  template <class Table>
  host::Interface<Table> interface(const char* iid) {
    session_.calling("get_interface");
    return must(instance_->interface<Table>(iid));
  }
  host::Instance& instance() { return *instance_; }

  void activate();
  /// Asks for the status, then quiesce, deactivate and destroy; nothing may be left running.
  void finish();

 private:
  void complete(const tenon_completion* first, std::size_t stride, std::size_t n) noexcept override;

  const Session& session_;
  std::atomic<int> quiesced_{0};
  std::unique_ptr<host::Instance> instance_{};
};

/// For RegistryOptions::on_leftovers: the next Subject::finish() fails with this text.
void note_leftovers(std::string_view text);

/// The first failure, such as an exception, that a host in this process has logged; else empty.
std::string first_failure();
/// Also reads the logs of the brokers that the part has run.
void require_no_failure(const Session& session);

/// Of those that the plug-in has started without the host.
void await_end_of_threads(const Session& session);

/// The end of most parts: the instance stops cleanly, and another one can take its place.
void finish_and_replace(const Session& session,
                        Subject& subject,
                        const host::InstanceOptions& how = {});

}  // namespace tenon::kit
