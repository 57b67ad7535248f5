#include "thread_times.h"

#include <filesystem>
#include <fstream>
#include <sstream>

#include <unistd.h>

namespace tenon::service_http {

std::map<std::string, double> thread_cpu_seconds() {
  constexpr int kFieldsBetweenNameAndTimes = 11;
  const auto ticks_per_second = static_cast<double>(::sysconf(_SC_CLK_TCK));
  std::map<std::string, double> seconds;
  std::map<std::string, int> namesakes;
  std::error_code error;
  // Linux lists the oldest thread first, so a new thread renames no other.
  for (std::filesystem::directory_iterator at("/proc/self/task", error), end; !error && at != end;
       at.increment(error)) {
    std::string line;
    std::getline(std::ifstream(at->path() / "stat"), line);
    const std::size_t name_begin = line.find('(') + 1;
    const std::size_t name_end = line.rfind(')');
    if (name_end == std::string::npos) {
      continue;  // The thread has just ended.
    }
    std::istringstream fields(line.substr(name_end + 1));
    std::string skipped;
    for (int i = 0; i < kFieldsBetweenNameAndTimes; ++i) {
      fields >> skipped;
    }
    if (double user = 0, system = 0; fields >> user >> system) {
      std::string name = line.substr(name_begin, name_end - name_begin);
      if (const int number = ++namesakes[name]; number > 1) {
        name.append("#").append(std::to_string(number));
      }
      seconds[name] = (user + system) / ticks_per_second;
    }
  }
  return seconds;
}

}  // namespace tenon::service_http
