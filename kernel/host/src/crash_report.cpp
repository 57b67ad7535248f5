// The handler allocates nothing and takes no lock of ours.
#include "crash_report.h"

#include "thread_calls.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <span>
#include <utility>

#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <unistd.h>

namespace tenon::host {
namespace {

/// A mapped plug-in file, in a list that only grows.
struct NamedCode {
  std::uintptr_t base = 0;
  std::uintptr_t begin = 0;
  std::uintptr_t end = 0;
  const char* plugin = nullptr;
  const char* file = nullptr;
  const NamedCode* next = nullptr;
};

struct CrashSignal {
  int number = 0;
  const char* name = nullptr;
  struct sigaction before{};
};

std::atomic<const NamedCode*> named_code{nullptr};
std::atomic<const char*> crash_log{""};
std::atomic<int> exit_bans{0};
std::atomic<pid_t> server_pid{0};  ///< a child that a plug-in has forked may exit
/// SIGBUS is a fault of the disk, and has a report of its own.
std::array<CrashSignal, 4> crash_signals{
    {{SIGSEGV, "SIGSEGV"}, {SIGILL, "SIGILL"}, {SIGFPE, "SIGFPE"}, {SIGABRT, "SIGABRT"}}};

const NamedCode* code_at(const void* frame) noexcept {
  const auto address = reinterpret_cast<std::uintptr_t>(frame);
  const NamedCode* code = named_code.load();
  while (code != nullptr && (address < code->begin || address >= code->end)) {
    code = code->next;
  }
  return code;
}

template <class... Args>
void write_formatted(int fd, fmt::format_string<Args...> format, Args&&... args) noexcept {
  std::array<char, 1024> line{};
  const auto end = fmt::format_to_n(line.data(), line.size(), format, std::forward<Args>(args)...);
  [[maybe_unused]] const ssize_t written =
      ::write(fd, line.data(), std::min(end.size, line.size()));
}

/// @param signal  null for exit()
void write_crash(int fd, const char* signal, std::span<void* const> frames) noexcept {
  const ThreadCalls* const calls = own_thread_calls();
  Call::Place place = calls != nullptr ? calls->place() : Call::Place{};
  // A thread that a plug-in has started itself is in no call.
  for (std::size_t i = 0; place.plugin == nullptr && i < frames.size(); ++i) {
    if (const NamedCode* code = code_at(frames[i])) {
      place = {code->plugin, "unknown"};
    }
  }
  const char* const what = signal != nullptr ? "crash" : "exit()";
  const char* const key = signal != nullptr ? " signal=" : "";
  const char* const value = signal != nullptr ? signal : "";
  if (place.plugin != nullptr) {
    write_formatted(fd,
                    "critical: {} in a plug-in, the process ends plugin={} function={}{}{}\n",
                    what,
                    place.plugin,
                    place.function,
                    key,
                    value);
  } else {
    write_formatted(
        fd, "critical: {} outside of plug-ins, the process ends{}{}\n", what, key, value);
  }
  for (void* const& frame : frames) {
    if (const NamedCode* code = code_at(frame)) {  // the loader may know it only as a descriptor
      write_formatted(
          fd, "{}(+{:#x})\n", code->file, reinterpret_cast<std::uintptr_t>(frame) - code->base);
    } else {
      ::backtrace_symbols_fd(&frame, 1, fd);
    }
  }
}

void write_everywhere(const char* signal) noexcept {
  std::array<void*, 48> frames{};
  const auto depth =
      static_cast<std::size_t>(::backtrace(frames.data(), static_cast<int>(frames.size())));
  write_crash(STDERR_FILENO, signal, {frames.data(), depth});
  if (const int fd = ::open(crash_log.load(), O_WRONLY | O_APPEND | O_CLOEXEC); fd >= 0) {
    write_crash(fd, signal, {frames.data(), depth});
    ::close(fd);
  }
}

void on_crash(int number, siginfo_t* info, void* /*context*/) {
  const auto signal = std::ranges::find(crash_signals, number, &CrashSignal::number);
  write_everywhere(signal->name);
  ::sigaction(number, &signal->before, nullptr);
  if (info->si_code <= 0) {  // sent; a fault happens again by itself
    static_cast<void>(::raise(number));
  }
}

}  // namespace

void report_crashes(const std::filesystem::path& log_file) {
  crash_log.store(lasting_text(log_file.string()));
  static bool installed = false;
  if (std::exchange(installed, true)) {
    return;
  }
  void* frame = nullptr;
  ::backtrace(&frame, 1);  // the first call loads the unwinder
  server_pid.store(::getpid());
  static_cast<void>(std::atexit(report_exit));
  static_cast<void>(std::at_quick_exit(report_exit));
  for (CrashSignal& signal : crash_signals) {
    struct sigaction action{};
    action.sa_sigaction = on_crash;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK;
    ::sigaction(signal.number, &action, &signal.before);
  }
}

void forbid_exit(bool forbidden) noexcept {
  exit_bans.fetch_add(forbidden ? 1 : -1);
}

void report_exit() noexcept {
  if (exit_bans.load() > 0 && server_pid.load() == ::getpid()) {
    write_everywhere(nullptr);
    ::_exit(EXIT_FAILURE);  // no destructors: the other threads still run
  }
}

void name_code(const void* address, std::string_view plugin, const std::filesystem::path& file) {
  auto* code = new NamedCode{.begin = reinterpret_cast<std::uintptr_t>(address),
                             .plugin = lasting_text(plugin),
                             .file = lasting_text(file.string()),
                             .next = named_code.load()};
  const auto find_object = [](dl_phdr_info* object, std::size_t, void* out) {
    NamedCode& wanted = *static_cast<NamedCode*>(out);
    std::uintptr_t begin = UINTPTR_MAX;
    std::uintptr_t end = 0;
    for (const auto& segment : std::span(object->dlpi_phdr, object->dlpi_phnum)) {
      if (segment.p_type == PT_LOAD) {
        begin = std::min<std::uintptr_t>(begin, object->dlpi_addr + segment.p_vaddr);
        end = std::max<std::uintptr_t>(end, object->dlpi_addr + segment.p_vaddr + segment.p_memsz);
      }
    }
    if (wanted.begin < begin || wanted.begin >= end) {
      return 0;
    }
    wanted.base = object->dlpi_addr;
    wanted.begin = begin;
    wanted.end = end;
    return 1;
  };
  ::dl_iterate_phdr(find_object, code);
  named_code.store(code);
  if (exit_bans.load() > 0) {  // again, to come before the destructors of this file's objects
    static_cast<void>(std::atexit(report_exit));
  }
}

}  // namespace tenon::host
