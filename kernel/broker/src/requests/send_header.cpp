#include "requests/send_header.h"

#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <array>
#include <charconv>
#include <cstring>

namespace tenon::broker {
namespace {

bool spells_true(std::string_view v) noexcept {
  return v.size() == 4 && (v[0] | 0x20) == 't' && (v[1] | 0x20) == 'r' && (v[2] | 0x20) == 'u' &&
         (v[3] | 0x20) == 'e';
}

/// Copies views of header fields into the struct; remembers which required ones came.
class HeaderReader {
 public:
  explicit HeaderReader(SendHeader& out)
      : out_(out) {}

  void take(char letter, std::string_view value) {
    switch (letter) {
      case 'a':
        out_.group = value;
        break;
      case 'b':
        out_.topic = value;
        break;
      case 'c':
        out_.default_topic = value;
        break;
      case 'd':
        out_.default_queue_count = proto::parse_int(value).value_or(out_.default_queue_count);
        break;
      case 'e':
        number(letter, proto::parse_int(value), out_.queue_id);
        break;
      case 'f':
        number(letter, proto::parse_int(value), out_.sys_flag);
        break;
      case 'g':
        number(letter, proto::parse_long(value), out_.born_ms);
        break;
      case 'h':
        number(letter, proto::parse_int(value), out_.flag);
        break;
      case 'i':
        out_.properties = value;
        break;
      case 'j':
        out_.reconsume_times = proto::parse_int(value).value_or(0);
        break;
      case 'k':
        out_.unit_mode = spells_true(value);
        break;
      case 'l':
        out_.max_reconsume_times = proto::parse_int(value);
        break;
      case 'm':
        out_.batch = spells_true(value);
        break;
      default:
        return;
    }
    seen_ |= 1u << (letter - 'a');
  }

  /// The first required letter without a value; 0 if all came.
  char missing() const noexcept {
    for (const char letter : {'e', 'f', 'g', 'h'}) {
      if ((seen_ & (1u << (letter - 'a'))) == 0) {
        return letter;
      }
    }
    return 0;
  }
  char bad() const noexcept { return bad_; }

 private:
  template <class T>
  void number(char letter, std::optional<T> parsed, T& out) {
    out = parsed.value_or(0);
    bad_ = parsed ? bad_ : letter;
  }

  SendHeader& out_;
  std::uint32_t seen_ = 0;
  char bad_ = 0;
};

/// Long name of a one-letter field (SendMessageRequestHeaderV2).
std::string_view long_name(char letter) {
  static constexpr std::array<std::string_view, 13> kNames{"producerGroup",
                                                           "topic",
                                                           "defaultTopic",
                                                           "defaultTopicQueueNums",
                                                           "queueId",
                                                           "sysFlag",
                                                           "bornTimestamp",
                                                           "flag",
                                                           "properties",
                                                           "reconsumeTimes",
                                                           "unitMode",
                                                           "maxReconsumeTimes",
                                                           "batch"};
  return kNames.at(static_cast<std::size_t>(letter - 'a'));
}

char letter_of(std::string_view name) {
  for (char letter = 'a'; letter <= 'm'; ++letter) {
    if (long_name(letter) == name) {
      return letter;
    }
  }
  return 0;
}

void put(char*& at, std::string_view text) noexcept {
  std::memcpy(at, text.data(), text.size());
  at += text.size();
}

void put_property(char* begin, char*& at, std::string_view name, std::string_view value) noexcept {
  if (at != begin) {
    *at++ = proto::kPropertySeparator;
  }
  put(at, name);
  *at++ = proto::kNameValueSeparator;
  put(at, value);
}

void put_number(char* begin, char*& at, std::string_view name, std::int64_t value) noexcept {
  char text[24];
  const auto end = std::to_chars(text, text + sizeof text, value).ptr;
  put_property(begin, at, name, {text, static_cast<std::size_t>(end - text)});
}

/// Room for the names and numbers that the broker adds.
constexpr std::size_t kAddedPropertyBytes = 176;

bool names_broker(std::string_view name) noexcept {
  return name == proto::prop::kCluster || name == proto::prop::kMsgRegion ||
         name == proto::prop::kTraceSwitch;
}

void put_broker(char* begin, char*& at, const PropertyChanges& changes) noexcept {
  if (!changes.region.empty()) {
    put_property(begin, at, proto::prop::kMsgRegion, changes.region);
    put_property(begin, at, proto::prop::kTraceSwitch, changes.trace_on ? "true" : "false");
  }
  put_property(begin, at, proto::prop::kCluster, changes.cluster);
}

}  // namespace

Result<> parse_send_header(const proto::CommandView& command, SendHeader& out) {
  HeaderReader reader(out);
  const bool long_names = command.code == proto::RequestCode::kSendMessage ||
                          command.code == proto::RequestCode::kSendReplyMessage;
  for (const proto::Field& field : command.fields) {
    if (long_names) {
      if (const char letter = letter_of(field.key); letter != 0) {
        reader.take(letter, field.value);
      }
    } else if (field.key.size() == 1) {
      reader.take(field.key[0], field.value);
    }
  }
  if (const char bad = reader.bad(); bad != 0) {
    return Error{Errc::kInvalid,
                 fmt::format("the custom field <{}> is not a number",
                             long_names ? long_name(bad) : std::string_view(&bad, 1))};
  }
  if (const char missing = reader.missing(); missing != 0) {
    return Error{Errc::kInvalid,
                 fmt::format("the custom field <{}> is null",
                             long_names ? long_name(missing) : std::string_view(&missing, 1))};
  }
  return ok();
}

SendProperties scan_properties(std::string_view text, const Triggers& triggers) noexcept {
  SendProperties p;
  p.features = triggers.always();
  for (proto::PropertyIterator it(text); it.next();) {
    const std::string_view name = it.name();
    p.features |= triggers.of(name);
    if (name == proto::prop::kTags) {
      p.tags = it.value();
    } else if (name == proto::prop::kKeys) {
      p.keys = it.value();
    } else if (name == proto::prop::kUniqKey) {
      p.uniq_key = it.value();
    } else if (name == proto::prop::kInnerMultiDispatch) {
      p.names_lmqs = true;
    }
  }
  return p;
}

std::string_view rewrite_properties(std::string_view text,
                                    const PropertyChanges& changes,
                                    Arena& arena) {
  constexpr std::string_view kDeadLetterDelay = "-1";
  const std::size_t bound = text.size() + changes.cluster.size() + changes.region.size() +
                            changes.real_topic.size() + kAddedPropertyBytes;
  char* const begin = arena.take_text(bound + changes.added.size());
  char* at = begin;
  const bool redirected = !changes.real_topic.empty();
  for (proto::PropertyIterator it(text); it.next();) {
    const std::string_view name = it.name();
    // Trap: a message that goes to another topic first keeps WAIT (store §3.3).
    const bool drop =
        (!redirected && name == proto::prop::kWait) || names_broker(name) ||
        (changes.dead_letter && name == proto::prop::kDelay) ||
        (redirected && (name == proto::prop::kRealTopic || name == proto::prop::kRealQueueId));
    if (!drop) {
      put_property(begin, at, name, it.value());
    }
  }
  if (changes.dead_letter) {
    put_property(begin, at, proto::prop::kDelay, kDeadLetterDelay);
  }
  put_broker(begin, at, changes);
  if (!changes.real_topic.empty()) {
    put_property(begin, at, proto::prop::kRealTopic, changes.real_topic);
    put_number(begin, at, proto::prop::kRealQueueId, changes.real_queue_id);
  }
  if (!changes.added.empty()) {
    *at++ = proto::kPropertySeparator;
    put(at, changes.added);
  }
  return {begin, static_cast<std::size_t>(at - begin)};
}

std::string_view batch_properties(std::string_view text,
                                  const PropertyChanges& changes,
                                  Arena& arena) {
  char* const begin = arena.take_text(text.size() + changes.cluster.size() + changes.region.size() +
                                      kAddedPropertyBytes);
  char* at = begin;
  put_broker(begin, at, changes);
  for (proto::PropertyIterator it(text); it.next();) {
    if (!names_broker(it.name())) {
      put_property(begin, at, it.name(), it.value());
    }
  }
  return {begin, static_cast<std::size_t>(at - begin)};
}

}  // namespace tenon::broker
