// What a topic's name, or a message, belongs to.
// Thread: any. Results are views into the arguments.
#pragma once

#include <boost/container/small_vector.hpp>

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tenon::acl {

/// Where the tool and the console record what became of dead letters: the tag of a message in this
/// topic names a consumer group, and the offset of this group passes over that group's letters.
inline constexpr std::string_view kLetterJournal = "TENON_DLQ_JOURNAL";
inline constexpr std::string_view kLetterKeeper = "tenon_cli_dlq";

/// The server at which a request has arrived. A name server has neither member.
struct Server {
  std::string_view cluster{};
  std::span<const std::string> feature_topics{};  ///< those that its features have declared
};

struct Lineage {
  enum class Form : std::uint8_t {
    kOrdinary,
    kLmq,          ///< %LMQ%name, or %LMQ%$topic$name
    kRetries,      ///< %RETRY%group, or %RETRY%group+topic
    kDeadLetters,  ///< %DLQ%group
    kWaiting,      ///< the broker's; its messages wait to enter their REAL_TOPIC
    kShared,       ///< the broker's; it holds messages of other topics, or tells of them
    kReplies,      ///< anybody's replies to requests on any topic
  };
  Form form = Form::kOrdinary;
  std::string_view group{};  ///< empty: none
  std::string_view topic{};  ///< the one whose messages it holds; empty: the name does not tell
};

Lineage lineage_of(std::string_view topic, const Server& server = {}) noexcept;

/// The topic that `group` pops from "%RETRY%group_topic" or "%RETRY%group+topic". Empty for any
/// other name.
std::string_view popped_topic(std::string_view name, std::string_view group) noexcept;

/// The topic that a waiting message is bound for, and else the one in which it is stored.
std::string_view target_of(std::string_view topic, std::string_view properties) noexcept;

using TopicNames = boost::container::small_vector<std::string_view, 4>;
/// Where a message is stored, where it is bound, and where it was first sent.
TopicNames origins_of(std::string_view topic, std::string_view properties, const Server& server);
/// The items of INNER_MULTI_DISPATCH, split exactly as the storage does it. Removes the first.
std::string_view take_lmq(std::string_view& list) noexcept;

}  // namespace tenon::acl
