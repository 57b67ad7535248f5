// An entry of the dead letters' journal: its marks never overlap, and it is written and read again as
// the same.
#include "tenon/base/check.h"
#include "tenon/letters/journal.h"

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace letters = tenon::letters;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto entry = letters::decode_entry({reinterpret_cast<const char*>(data), size});
  if (!entry || entry->marks.empty()) {
    return 0;
  }
  letters::Marks marks;
  for (const letters::Mark& mark : entry->marks) {
    letters::add_mark(marks, mark);
  }
  std::int64_t before = INT64_MIN;
  for (const auto& [end, mark] : marks) {
    TENON_CHECK(before <= mark.begin && mark.begin < end && end == mark.end, "marks overlap");
    before = end;
  }
  const auto bodies = letters::encode_entries(entry->queue, entry->marks[0].state, entry->marks);
  const auto again = letters::decode_entry(bodies[0]);
  TENON_CHECK(again && (bodies.size() > 1 || again->marks == entry->marks), "changed");
  return 0;
}
