// QUERY_MESSAGE: the messages of a topic that have a key.
#include "reports.h"

#include "tenon/base/endian.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace tenon::reports {
namespace {

struct Hold {
  tenon_hold raw{};
  Hold() = default;
  Hold(const Hold&) = delete;
  Hold& operator=(const Hold&) = delete;
  ~Hold() {
    if (raw.release != nullptr) {
      raw.release(raw.owner, raw.id);
    }
  }
};

/// Records in the order of the log: by the position of what is stored, and then by queue offset.
using Matches = std::map<std::pair<std::int64_t, std::int64_t>, std::string>;

/// The messages of a record that have the key, each as a record; the last query.max.
Matches matches_in(const tenon_view& view, const tenon_key_query& query) {
  const auto bytes = std::as_bytes(std::span(view.ptr, view.ptr == nullptr ? 0 : view.len));
  const auto m = proto::decode_message(bytes);
  Matches found;
  if (!m || m.value().topic != plugin::text(query.topic)) {
    return found;
  }
  const std::string_view key = plugin::text(query.key);
  const bool whole = has_key(m.value().properties, key);
  proto::InnerBatch batch(m.value());
  if (whole && batch.count() == 0) {
    found[{m.value().phys_offset, 0}] = as_text(bytes);
  }
  while (batch.next()) {
    if (whole || has_key(batch.message().properties, key)) {
      batch.append_record(found[{m.value().phys_offset, batch.message().queue_offset}]);
    }
    if (found.size() > query.max) {
      found.erase(found.begin());
    }
  }
  return found;
}

Result<tenon_key_query> parse_query(const Inspector& s, const Request& c) {
  tenon_key_query q{};
  q.size = sizeof q;
  TENON_TRY(const auto topic, need_text(c, "topic"));
  TENON_TRY(const auto key, need_text(c, "key"));
  TENON_TRY(const auto wanted, need_int(c, "maxNum"));
  TENON_TRY(q.begin_ms, need_long(c, "beginTimestamp"));
  TENON_TRY(q.end_ms, need_long(c, "endTimestamp"));
  if (c.field("indexType") == "T") {
    return Error{Errc::kUnsupported, "this broker indexes keys and ids, but no tags"};
  }
  q.topic = plugin::str(topic);
  q.key = plugin::str(key);
  const bool unique = c.field_bool("_UNIQUE_KEY_QUERY").value_or(false);
  q.max = static_cast<std::uint32_t>(
      unique ? s.broker.number("query.unique_query_max")
             : std::clamp<std::int64_t>(wanted, 0, s.broker.number("query.query_max")));
  return q;
}

/// What the storage has for a query.
struct KeyMatches {
  std::string records{};  ///< in the order of the log
  tenon_key_result found{};
};

/// Trap: a storage may answer by hashes: it is asked for more until enough records match.
Result<KeyMatches> find_by_key(const Inspector& s, const tenon_key_query& asked) {
  constexpr std::uint32_t kCandidatesMax = 16'384;
  constexpr std::size_t kBytesMax = (16 << 20) - 4096;  // clients take no larger frame
  const auto failed = [](tenon_status status) {
    const auto code = static_cast<Errc>(status);
    return Error{code, fmt::format("the storage cannot search by key: {}", to_string(code))};
  };
  KeyMatches out;
  out.found.size = sizeof out.found;
  for (tenon_key_query query = asked; query.max > 0; query.max *= 4) {
    std::vector<tenon_extent> extents(query.max);
    if (const tenon_status status = s.query_keys(query, extents.data(), out.found); status < 0) {
      return failed(status);
    }
    extents.resize(std::min<std::size_t>(out.found.count, extents.size()));
    if (extents.empty()) {
      break;
    }
    std::vector<tenon_view> views(extents.size());
    Hold hold;
    std::uint64_t next_file = 0;
    if (const tenon_status status =
            s.log.fetch(extents.data(), extents.size(), 0, views.data(), &next_file, &hold.raw);
        status < 0) {
      return status == TENON_IO ? Error{Errc::kIo,
                                        "a message with this key is damaged or cannot be read; see "
                                        "this broker's log"}
                                : failed(status);
    }
    Matches matches;
    std::size_t bytes = 0;
    const auto has_room = [&] { return matches.size() < asked.max && bytes <= kBytesMax; };
    for (std::size_t i = 0; i < views.size() && has_room(); ++i) {
      for (auto found = matches_in(views[i], asked); !found.empty() && has_room();) {
        auto newest = found.extract(std::prev(found.end()));
        bytes += newest.mapped().size();
        if (bytes <= kBytesMax || matches.empty()) {
          matches.insert(std::move(newest));
        }
      }
    }
    if (matches.size() == asked.max || bytes > kBytesMax || extents.size() < query.max ||
        query.max >= kCandidatesMax) {
      for (const auto& [place, record] : matches) {
        out.records += record;
      }
      break;
    }
  }
  return out;
}

}  // namespace

bool has_key(std::string_view properties, std::string_view key) {
  const std::string_view keys = proto::find_property(properties, proto::prop::kKeys).value_or("");
  return proto::find_property(properties, proto::prop::kUniqKey) == key ||
         fmt::format(" {} ", keys).find(fmt::format(" {} ", key)) != std::string::npos;
}

Result<Reply> query_message(const Inspector& s, const Request& request) {
  TENON_TRY(const auto query, parse_query(s, request));
  auto matches = find_by_key(s, query);
  const bool no_index = matches.has_error() && matches.error().code == Errc::kUnsupported;
  if (matches.has_error() && !no_index) {
    return matches.error();
  }
  Reply reply;
  tenon_key_result found{};
  if (!no_index) {
    reply.body = s.shown_records(plugin::text(query.topic), matches.value().records);
    found = matches.value().found;
  }
  // Trap: Java tells how far the index is only with something found, else 0.
  const bool any = !reply.body.empty();
  reply.fields = {{"indexLastUpdatePhyoffset",
                   std::to_string(any ? static_cast<std::int64_t>(found.last_update_phys) : 0)},
                  {"indexLastUpdateTimestamp", std::to_string(any ? found.last_update_ms : 0)}};
  if (reply.body.empty()) {
    reply.code = proto::ResponseCode::kQueryNotFound;
    reply.remark = "can not find message, maybe time range not correct";
    if (no_index) {
      reply.remark += ": this broker keeps no key index (option key_index of its storage)";
    }
  }
  return reply;
}

}  // namespace tenon::reports
