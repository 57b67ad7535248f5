// The records in which a RocketMQ 5 broker notes popped messages; each line is "TAG BODY".
#include "tenon/base/check.h"
#include "tenon/feature/revive_log.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

using namespace tenon;
using namespace tenon::feature;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  Unacknowledged joined;
  std::vector<ReviveRecord> check_points;
  for (std::string_view rest(reinterpret_cast<const char*>(data), size); !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    const std::string_view tag = line.substr(0, line.find(' '));
    const auto record = parse_revive_record(tag, line.substr(tag.size()));
    if (record && record.value().check_point) {
      joined.add(check_points.emplace_back(record.value()));
    } else if (record) {
      joined.settle(record.value());
    }
  }
  for (const auto& [queue, messages] : joined.messages()) {
    std::int64_t before = -1;
    for (const Unacknowledged::Message& message : messages) {
      TENON_CHECK(message.offset > before && message.visible_ms >= message.pop_ms,
                  "a message is out of order, twice there, or visible before its pop");
      before = message.offset;
    }
  }
  for (const ReviveRecord& check_point : check_points) {
    joined.settle(check_point);
  }
  TENON_CHECK(joined.messages().empty(), "a message outlives its check points");
  return 0;
}
