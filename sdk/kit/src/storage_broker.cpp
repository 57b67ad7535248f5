// tenon.storage/1 under a real broker, which is killed.
#include "ledger.h"
#include "store_client.h"
#include "subject.h"

#include <thread>
#include <vector>

namespace tenon::kit {
namespace {

constexpr int kLoneNode = 1;
/// The kit fills a segment to see it expire.
constexpr std::uint64_t kFillableBytes = 16 << 20;

struct StorageTraits {
  bool deletes = false;
  std::uint64_t segment_bytes = 0;
};

StorageTraits storage_traits(const Session& session) {
  Subject subject(session);
  const auto t = subject.interface<tenon_storage>(TENON_STORAGE_IID);
  auto info = sized<tenon_storage_info>();
  if (t->describe != nullptr) {
    session.expect("describe", TENON_OK, [&] { return t->describe(t.self, &info); });
  }
  return {t->drop_topic != nullptr || t->drop_topics != nullptr, info.segment_bytes};
}

class LoneSite {
 public:
  LoneSite(const Session& session, std::uint64_t segment_bytes)
      : durable((session.plugin.flags & TENON_PLUGIN_OWNS_STATE) != 0),
        site_(session,
              [&session](const Ports&, int) {
                return plugin_table(session, "storage", session.options.options);
              }),
        large_bytes_(std::clamp<std::uint64_t>(
            (segment_bytes == 0 ? kFillableBytes : segment_bytes) / 8, 100, 256 << 10)) {
    start();
  }

  void serves_single_messages() {
    ledger_.create_topic(kLoneNode, "Checked");
    ledger_.send(kLoneNode, {}, 6);
    ledger_.send(kLoneNode, {.bytes = large_bytes_}, 2);
    audit();
  }

  void serves_batches() {
    ledger_.send(kLoneNode, {.count = 2}, 2);
    ledger_.send(kLoneNode, {.count = 7}, 2);
    ledger_.send(kLoneNode, {}, 2);
    audit();
  }

  void survives_kills() {
    for (int round = 0; round < 3; ++round) {
      const std::size_t wanted = ledger_.acknowledged() + 30;
      std::vector<std::jthread> senders;
      for (const Sending& what :
           {Sending{}, Sending{.count = 3}, Sending{.bytes = large_bytes_ / 8 + 100}}) {
        senders.emplace_back([this, what](const std::stop_token& stop) {
          while (!stop.stop_requested()) {
            if (!ledger_.try_send(kLoneNode, what).empty()) {
              std::this_thread::sleep_for(std::chrono::milliseconds(20));
            }
          }
        });
      }
      site_.settle([&] { return ledger_.acknowledged() >= wanted ? "" : "sends get no SEND_OK"; });
      site_.kill(kLoneNode);
      senders.clear();
      start();
      audit();
    }
  }

  void keeps_deletions() {
    const Sending doomed{.topic = "Deleted"};
    ledger_.create_topic(kLoneNode, doomed.topic);
    // First the next life of the topic begins after the kill, then before it.
    for (const bool kills_first : {true, false}) {
      ledger_.send(kLoneNode, doomed, 4);
      ledger_.delete_topic(kLoneNode, doomed.topic);
      if (kills_first) {
        kill_and_start();
      }
      ledger_.create_topic(kLoneNode, doomed.topic);
      audit();
      ledger_.send(kLoneNode, doomed, 1);
      kill_and_start();
      audit();
    }
  }

  void expires_segments(std::uint64_t segment_bytes) {
    const Sending early{.topic = "Expired"};
    ledger_.create_topic(kLoneNode, early.topic);
    ledger_.send(kLoneNode, early, 4);
    const std::uint64_t behind_early = site_.status(kLoneNode).end;
    for (std::uint64_t bytes = 0; bytes <= segment_bytes; bytes += large_bytes_) {
      ledger_.send(kLoneNode, {.bytes = large_bytes_});
    }
    site_.settle([&] {
      const bool asked =
          site_.call(kLoneNode, {proto::RequestCode::kDeleteExpiredCommitlog}).has_value();
      return asked && site_.status(kLoneNode).min >= behind_early
                 ? ""
                 : "a full segment has expired, but the log's first position has not passed it";
    });
    audit();
    kill_and_start();
    audit();
    ledger_.send(kLoneNode, early, 2);
    audit();
  }

  const bool durable;

 private:
  void start() {
    site_.launch(kLoneNode, 0);
    site_.await_start(kLoneNode);
  }
  void kill_and_start() {
    if (durable) {
      site_.kill(kLoneNode);
      start();
    }
  }
  void audit() {
    site_.settle([this] { return ledger_.audit(kLoneNode); });
  }

  Site site_;
  Ledger ledger_{site_};
  const std::size_t large_bytes_;
};

}  // namespace

void check_storage_in_broker(const Session& session) {
  session.rule("a real broker serves the messages that it has acknowledged");
  if (const Problem absence = Site::absence(); !absence.empty()) {
    session.skip(absence);
    return;
  }
  const StorageTraits traits = storage_traits(session);
  LoneSite site(session, traits.segment_bytes);
  site.serves_single_messages();
  session.rule("each message of a batch has an offset of its own");
  site.serves_batches();
  const std::string_view also = site.durable ? ", also after a kill" : "";
  if (site.durable) {
    session.rule("a kill in the midst of sends loses nothing that was acknowledged");
    site.survives_kills();
  }
  session.rule(fmt::format("a deleted topic's messages stay deleted{}", also));
  if (traits.deletes) {
    site.keeps_deletions();
  } else {
    session.skip("it has neither drop_topic nor drop_topics");
  }
  session.rule(fmt::format("expired segments go, and their queues keep their offsets{}", also));
  if (traits.segment_bytes > 0 && traits.segment_bytes <= kFillableBytes) {
    site.expires_segments(traits.segment_bytes);
  } else {
    session.skip("describe must give a segment size of at most 16 MiB; choose one with --option");
  }
}

}  // namespace tenon::kit
