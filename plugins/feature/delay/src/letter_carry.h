// Carries pending dead letters forward, so that they do not hold the log (tenon/letters/journal.h).
//
// Under the lock that a resend takes, it appends the copies, marks the originals in the journal, waits
// until both are safe, and commits the offset behind the originals. Whichever step is the last before a
// crash, no letter is lost. A copy names its original, so the next attempt does not make another.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/feature/carrying.h"

#include <cstdint>
#include <set>
#include <string>
#include <utility>

namespace tenon::feature {

/// For tenon_feature.lead: takes the counts of copies from the journal.
void restore_copy_counts(Broker& broker);

/// Thread: one at a time, which may block.
class LetterCarrier {
 public:
  void relieve(Broker& broker, const tenon_relief& relief);

 private:
  CarryPlanner planner_{};
  std::uint64_t tenure_ = 0;
  /// The queues whose last carry of that tenure has ended well, so that no copy lacks its commit.
  std::set<std::pair<std::string, std::uint32_t>> settled_{};
};

}  // namespace tenon::feature
