// The broker's metrics at one moment, in Prometheus's text format. Each series becomes text as it
// arrives: a large broker has 100,000 and more, which as objects would take five times the memory.
#pragma once

#include "broker_link.h"

#include "tenon/base/result.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace tenon::service_http {

/// Each series gets these, unless it has a label of that name.
using ExtraLabels = std::map<std::string, std::string>;

class Snapshot {
 public:
  /// @param detail  TENON_METRICS_...
  static Result<Snapshot> take(const BrokerLink& broker,
                               std::uint32_t detail,
                               ExtraLabels labels = {});

  /// Returns the text in pieces.
  std::vector<std::string> exposition() &&;

 private:
  /// The series of one name, which the format wants together.
  struct Family {
    std::uint32_t kind = 0;
    std::string_view with_unit{};  ///< its second name, if it has one
    std::vector<std::string> pieces{};

    void append(std::string_view text);
  };

  struct NameHash : std::hash<std::string_view> {
    using is_transparent = void;
  };

  void add(tenon_metric metric);
  /// Adds the CPU time of each thread, with the labels of the process's own `metric`.
  void add_threads(tenon_metric metric);
  /// @return the second name of its family
  std::string_view write(const tenon_metric& metric);

  ExtraLabels extra_labels_{};
  std::vector<tenon_kv> labels_{};  ///< of the series that is being added
  std::vector<Family> families_{};
  std::unordered_map<std::string, std::size_t, NameHash, std::equal_to<>> by_name_{};
  std::string lines_{};  ///< of the series that is being added
  bool out_of_memory_ = false;
};

}  // namespace tenon::service_http
