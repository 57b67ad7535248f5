#include "subject.h"

#include "tenon/base/log.h"
#include "tenon/host/findings.h"
#include "tenon/host/thread_tag.h"

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include <pthread.h>

namespace tenon::kit {
namespace {

constexpr tenon_token kQuiesceToken = 0x7e40;
/// Threads inherit the name of their creator, and those of the host rename themselves.
constexpr const char* kThreadName = "tenon-check";
/// Failures are taken from the log, which outlives an instance and tells of other processes too.
constexpr std::string_view kFailureLine = "a plug-in has failed ";

/// Shows warnings, and keeps what the host had to clean up after a plug-in.
class HostWarnings final : public LogSink {
 public:
  static inline std::atomic<bool> in_use{false};

  static HostWarnings& installed() {
    static auto* const sink = [] {
      std::thread([] {}).join();  // a sanitizer starts its own thread with the first one
      ::pthread_setname_np(::pthread_self(), kThreadName);
      auto* made = new HostWarnings;
      set_log_sink(made);
      in_use = true;
      return made;
    }();
    return *sink;
  }
  bool enabled(LogLevel level, std::string_view) noexcept override {
    return level >= LogLevel::kWarn;
  }
  void write(LogLevel,
             std::string_view,
             std::string_view text,
             const SourceLocation&) noexcept override {
    if (text.starts_with(kFailureLine)) {
      const std::scoped_lock lock(mutex_);
      if (failure_.empty()) {
        failure_ = text.substr(0, text.rfind(" failures="));
      }
    } else if (!text.starts_with("request rejected")) {  // the kit asks a broker for that
      std::fprintf(stderr, "%.*s\n", static_cast<int>(text.size()), text.data());
    }
  }
  std::string failure() {
    const std::scoped_lock lock(mutex_);
    return failure_;
  }
  void note_leftovers(std::string_view text) {
    const std::scoped_lock lock(mutex_);
    last_ = text;
  }
  void require_no_leftovers() {
    const std::scoped_lock lock(mutex_);
    require(last_.empty(), "{}", last_);
  }

 private:
  std::mutex mutex_{};
  std::string last_{};
  std::string failure_{};
};

std::size_t inheriting_threads() {
  std::size_t count = 0;
  std::error_code no_proc;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task", no_proc)) {
    std::ifstream comm(task.path() / "comm");
    std::string name;
    if (comm >> name && name == kThreadName) {
      ++count;
    }
  }
  return count;
}

}  // namespace

Subject::Subject(const Session& session, host::InstanceOptions how)
    : session_(session) {
  HostWarnings::installed();
  how.completion_events = this;
  instance_ = session.create(std::move(how));
  session.calling("init");
  must(instance_->init());
}

Subject::~Subject() {
  [[maybe_unused]] const auto* left_to_the_end_of_the_process = instance_.release();
}

void Subject::activate() {
  session_.calling("activate");
  must(instance_->activate());
}

void Subject::finish() {
  session_.calling("status");
  {
    const host::ThreadTag worker(TENON_AT_WORKER);
    instance_->status();
    session_.calling("findings");
    must(host::list_findings(*instance_, [](const tenon_finding&) {}));
  }
  session_.calling("quiesce");
  const bool pending = !must(instance_->quiesce(kQuiesceToken));
  if (pending) {
    session_.await("the completion of quiesce", [this] { return quiesced_ > 0; });
  }
  session_.calling("deactivate");
  instance_->deactivate();
  HostWarnings::installed().require_no_leftovers();
  require(quiesced_ == (pending ? 1 : 0),
          "the token of quiesce was completed {} times",
          quiesced_.load());
  session_.calling("destroy");
  instance_.reset();
  HostWarnings::installed().require_no_leftovers();
}

void Subject::complete(const tenon_completion* first, std::size_t stride, std::size_t n) noexcept {
  for (std::size_t i = 0; i < n; ++i) {
    if (TENON_AT(tenon_completion, first, stride, i)->token == kQuiesceToken) {
      ++quiesced_;
    }
  }
}

void note_leftovers(std::string_view text) {
  if (HostWarnings::in_use) {
    HostWarnings::installed().note_leftovers(text);
  } else {
    log_warn("host", "{}", text);
  }
}

std::string first_failure() {
  return HostWarnings::in_use ? HostWarnings::installed().failure() : "";
}

void require_no_failure(const Session& session) {
  require(first_failure().empty(), "{}", first_failure());
  std::error_code absent;
  for (const auto& file : std::filesystem::directory_iterator(session.scratch, absent)) {
    if (file.path().extension() != ".log") {
      continue;
    }
    std::ifstream log(file.path());
    for (std::string line; std::getline(log, line);) {
      require(line.find(fmt::format("{}plugin={} ", kFailureLine, session.plugin.id)) ==
                  std::string::npos,
              "{}",
              line);
    }
  }
}

void await_end_of_threads(const Session& session) {
  session.await("the end of the plug-in's threads", [] { return inheriting_threads() <= 1; });
}

void finish_and_replace(const Session& session,
                        Subject& subject,
                        const host::InstanceOptions& how) {
  session.rule("stops and leaves nothing running");
  subject.finish();
  await_end_of_threads(session);
  session.rule("another instance can take its place");
  Subject next(session, how);
  next.activate();
  next.finish();
}

}  // namespace tenon::kit
