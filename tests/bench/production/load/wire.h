// The two requests of the generator, a send and a pull, in RocketMQ's and in Kafka's protocol.
// There is no client library, because its own costs would grow with the number of queues.
#pragma once

#include <array>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace production {

using Int = std::int64_t;

[[noreturn]] inline void fail(const std::string& what) {
  std::fprintf(stderr, "%s\n", what.c_str());
  std::_Exit(1);
}

/// Writes big-endian fields.
struct Writer {
  std::string bytes{};

  Writer& number(int width, Int value) {
    while (width-- > 0) {
      bytes += static_cast<char>(value >> (8 * width));
    }
    return *this;
  }
  Writer& varint(Int value) {
    for (value = (value << 1) ^ (value >> 63); value >= 0x80; value >>= 7) {
      number(1, value | 0x80);
    }
    return number(1, value);
  }
  Writer& raw(std::string_view text) {
    bytes += text;
    return *this;
  }
  Writer& sized(int width, std::string_view text) {
    return number(width, std::ssize(text)).raw(text);
  }
};

/// Reads such fields, and ends the program if one is incomplete.
struct Reader {
  std::string_view rest{};

  std::string_view raw(Int size) {
    if (size < 0 || size > std::ssize(rest)) {
      fail("a response is cut short");
    }
    const std::string_view text = rest.substr(0, static_cast<std::size_t>(size));
    rest.remove_prefix(text.size());
    return text;
  }
  Reader& skip(Int size) {
    raw(size);
    return *this;
  }
  Int number(int width) {
    Int value = 0;
    for (const char byte : raw(width)) {
      value = value << 8 | static_cast<unsigned char>(byte);
    }
    return value;
  }
  Int varint() {
    Int value = 0;
    for (Int shift = 0, byte = 0x80; byte >= 0x80 && shift < 64; shift += 7) {
      byte = number(1);
      value |= (byte & 0x7F) << shift;
    }
    return (value >> 1) ^ -(value & 1);
  }
  std::string_view sized(int width) { return raw(number(width)); }
};

struct Request {
  Int id = 0;
  std::string topic{};
  Int queue = 0;
};

struct Message {
  std::string_view body{};
  std::string_view properties{};
  Int born_ms = 0;
};

struct Response {
  Int id = 0;
  std::string error{};
  Int end = 0;                                             ///< the offset after the queue's last
  std::vector<std::pair<Int, std::string_view>> bodies{};  ///< with their offsets
};

/// Frames are without their leading length here.
struct Remoting {
  using Fields = std::initializer_list<std::pair<std::string_view, std::string_view>>;
  static constexpr Int kSend = 310;
  static constexpr Int kPull = 11;
  static constexpr Int kNoNewMessage = 19;
  static constexpr Int kBinary = 1;
  static constexpr Int kVersion = 409;

  static std::string frame(Int code, Int id, Fields fields, std::string_view body) {
    Writer table;
    for (const auto& [name, value] : fields) {
      table.sized(2, name).sized(4, value);
    }
    Writer header;
    header.number(2, code).number(1, 0).number(2, kVersion).number(4, id);
    header.number(4, 0).sized(4, "").sized(4, table.bytes);  // flags, remark and fields
    return std::move(Writer().number(1, kBinary).sized(3, header.bytes).raw(body).bytes);
  }

  static std::string send(const Request& request, const Message& message) {
    return frame(kSend,
                 request.id,
                 {{"a", "load"},
                  {"b", request.topic},
                  {"c", "TBW102"},
                  {"d", "8"},
                  {"e", std::to_string(request.queue)},
                  {"f", "0"},
                  {"g", std::to_string(message.born_ms)},
                  {"h", "0"},
                  {"i", message.properties}},
                 message.body);
  }

  static std::string pull(const Request& request, Int offset) {
    return frame(kPull,
                 request.id,
                 {{"consumerGroup", "TOOLS_CONSUMER"},
                  {"topic", request.topic},
                  {"queueId", std::to_string(request.queue)},
                  {"queueOffset", std::to_string(offset)},
                  {"maxMsgNums", "32"},
                  {"sysFlag", "4"},
                  {"commitOffset", "0"},
                  {"suspendTimeoutMillis", "0"},
                  {"subscription", "*"},
                  {"subVersion", "0"},
                  {"expressionType", "TAG"}},
                 "");
  }

  /// Java responds in JSON even to some binary requests.
  static Response json_header(const std::string& header) {
    const auto after = [&](std::string_view name, Int otherwise) -> Int {
      const std::size_t at = header.find(name);
      return at == std::string::npos ? otherwise : std::atoll(&header[at + name.size()]);
    };
    const Int code = after(R"("code":)", -1);
    return {.id = after(R"("opaque":)", -1),
            .error = code == 0 || code == kNoNewMessage ? "" : header,
            .end = after(R"("maxOffset":")", 0)};
  }

  static Response binary_header(Reader header) {
    const Int code = header.number(2);
    Response response{.id = header.skip(3).number(4)};
    const std::string_view remark = header.skip(4).sized(4);
    if (code != 0 && code != kNoNewMessage) {
      response.error = "code " + std::to_string(code) + ": " + std::string(remark);
    }
    for (Reader table{header.sized(4)}; !table.rest.empty();) {
      const std::string_view name = table.sized(2);
      if (const std::string_view value = table.sized(4); name == "maxOffset") {
        response.end = std::stoll(std::string(value));
      }
    }
    return response;
  }

  static Response sent(Reader in) { return pulled(in); }

  static Response pulled(Reader in) {
    Response response = in.number(1) == kBinary ? binary_header({in.sized(3)})
                                                : json_header(std::string(in.sized(3)));
    while (!in.rest.empty()) {
      Reader record{in.raw(in.number(4) - 4)};
      const Int offset = record.skip(16).number(8);
      response.bodies.emplace_back(offset, record.skip(56).sized(4));  // both hosts have IPv4
    }
    return response;
  }
};

/// Version 3 of Produce and version 4 of Fetch, with one record in a batch.
struct Kafka {
  static constexpr Int kFetchBytes = 1 << 20;
  static constexpr Int kTimeoutMs = 60'000;

  static std::uint32_t crc32c(std::string_view bytes) {
    static const auto table = [] {
      std::array<std::uint32_t, 256> all{};
      for (std::uint32_t i = 0; i < all.size(); ++i) {
        all[i] = i;
        for (int bit = 0; bit < 8; ++bit) {
          all[i] = (all[i] >> 1) ^ ((all[i] & 1) * 0x82F63B78U);
        }
      }
      return all;
    }();
    std::uint32_t crc = ~0U;
    for (const char byte : bytes) {
      crc = (crc >> 8) ^ table[(crc ^ static_cast<unsigned char>(byte)) & 0xFF];
    }
    return ~crc;
  }

  static std::string batch_of(const Message& message) {
    Writer record;
    record.number(3, 0).varint(-1);  // It has no attributes, deltas or key.
    record.varint(std::ssize(message.body)).raw(message.body).varint(0);
    Writer checked;
    checked.number(6, 0).number(8, message.born_ms).number(8, message.born_ms);
    checked.number(8, -1).number(6, -1);  // The producer has no id, epoch or sequence.
    checked.number(4, 1).varint(std::ssize(record.bytes)).raw(record.bytes);
    Writer batch;
    batch.number(4, -1).number(1, 2).number(4, crc32c(checked.bytes)).raw(checked.bytes);
    return std::move(Writer().number(8, 0).sized(4, batch.bytes).bytes);
  }

  static Writer& partition(Writer& out, const Request& request) {
    return out.number(4, 1).sized(2, request.topic).number(4, 1).number(4, request.queue);
  }

  static std::string send(const Request& request, const Message& message) {
    Writer out;
    out.number(2, 0).number(2, 3).number(4, request.id).sized(2, "load");
    out.number(2, -1).number(2, -1).number(4, kTimeoutMs);  // no transaction, and acks=all
    return std::move(partition(out, request).sized(4, batch_of(message)).bytes);
  }

  static std::string pull(const Request& request, Int offset) {
    Writer out;
    out.number(2, 1).number(2, 4).number(4, request.id).sized(2, "load");
    out.number(4, -1).number(8, 0).number(4, kFetchBytes).number(1, 0);  // It does not wait.
    return std::move(partition(out, request).number(8, offset).number(4, kFetchBytes).bytes);
  }

  static std::string partition_error(Reader& in) {
    in.skip(4).sized(2);
    const Int code = in.skip(8).number(2);
    return code == 0 ? "" : "error " + std::to_string(code);
  }

  static Response sent(Reader in) { return {.id = in.number(4), .error = partition_error(in)}; }

  static Response pulled(Reader in) {
    Response response{
        .id = in.number(4), .error = partition_error(in.skip(4)), .end = in.number(8)};
    for (in.skip(16); in.rest.size() >= 12;) {
      const Int offset = in.number(8);
      const Int size = in.number(4);
      if (size > std::ssize(in.rest)) {
        break;  // The limit of the fetch has cut this batch.
      }
      Reader batch{in.raw(size)};
      batch.skip(49).varint();
      response.bodies.emplace_back(offset, batch.raw(batch.skip(4).varint()));
    }
    return response;
  }
};

}  // namespace production
