#include "convert.h"

#include "metadata.h"

#include "tenon/base/endian.h"
#include "tenon/proto/properties.h"

#include <doctest/doctest.h>

#include <functional>
#include <string>

using namespace tenon;
using namespace tenon::service_grpc;

namespace {

constexpr std::int64_t kNowMs = 1'700'000'000'000;
constexpr SendLimits kLimits{.body_max_bytes = 100, .delay_max_ms = 60'000};

pb::Message plain_message() {
  pb::Message message;
  message.mutable_topic()->set_name("Orders");
  message.mutable_system_properties()->set_message_id("ID");
  message.set_body("body");
  return message;
}

void add_property(pb::Message& message, const std::string& key, const std::string& value) {
  pb::Message::Property& added = *message.add_user_properties();
  added.set_key(key);
  added.set_value(value);
}

pb::Code code_after(const std::function<void(pb::Message&, pb::SystemProperties&)>& change) {
  pb::Message message = plain_message();
  change(message, *message.mutable_system_properties());
  SendFields fields;
  return to_send_fields(message, kLimits, kNowMs, fields).code;
}

pb::Code code_of_property(const std::string& key, const std::string& value) {
  return code_after([&](auto& message, auto&) { add_property(message, key, value); });
}

pb::Message received(std::string_view properties,
                     std::string_view body = "body",
                     std::int32_t sys_flag = 0) {
  proto::MessageView record;
  record.topic = "Orders";
  record.properties = properties;
  record.body = as_bytes(body);
  record.sys_flag = sys_flag;
  pb::Message message;
  to_message(record, 1000, message);
  return message;
}

}  // namespace

TEST_SUITE("grpc/convert") {
  TEST_CASE("every part of a message survives the stored form") {
    pb::Message message = plain_message();
    add_property(message, "colour", "grün");
    pb::SystemProperties& system = *message.mutable_system_properties();
    system.set_tag("new");
    system.add_keys("k1");
    system.add_keys("k2");
    system.set_born_host("shop");
    system.set_trace_context("00-ab");
    pb::MessageType type = pb::NORMAL;
    SUBCASE("normal") {}
    SUBCASE("FIFO") {
      system.set_message_group("order-1");
      type = pb::FIFO;
    }
    SUBCASE("delayed") {
      set_ms(*system.mutable_delivery_timestamp(), kNowMs + 1234);
      type = pb::DELAY;
    }
    SUBCASE("priority 0") {
      system.set_priority(0);
      type = pb::PRIORITY;
    }
    SUBCASE("lite") {
      system.set_lite_topic("chat-7");
      type = pb::LITE;
    }
    SUBCASE("transactional") {
      system.set_message_type(type = pb::TRANSACTION);
    }
    SendFields fields;
    REQUIRE_FALSE(to_send_fields(message, kLimits, kNowMs, fields).failed());
    CHECK(fields.type == type);
    CHECK(fields.born_ms == kNowMs);
    CHECK(fields.sys_flag == (type == pb::TRANSACTION ? proto::sys_flag::kTransactionPrepared : 0));

    pb::Message back = received(fields.properties);
    pb::SystemProperties& got = *back.mutable_system_properties();
    CHECK(got.body_digest().checksum() == "841A2D689AD86BD1611447453C22C6FC");
    CHECK(got.delivery_attempt() == 1);
    got.clear_body_digest();
    got.clear_body_encoding();
    got.clear_born_timestamp();
    got.clear_store_timestamp();
    got.clear_store_host();
    got.clear_queue_offset();
    got.clear_delivery_attempt();
    system.set_message_type(type);
    CHECK(back.SerializeAsString() == message.SerializeAsString());
  }

  TEST_CASE("no text can add a stored property") {
    const std::string attack = "x\2DELAY\0013";
    CHECK(code_of_property(attack, "v") == pb::ILLEGAL_MESSAGE_PROPERTY_KEY);
    CHECK(code_of_property("k", attack) == pb::ILLEGAL_MESSAGE_PROPERTY_KEY);
    CHECK(code_after([&](auto&, auto& s) { s.set_tag(attack); }) == pb::ILLEGAL_MESSAGE_TAG);
    CHECK(code_after([&](auto&, auto& s) { s.add_keys(attack); }) == pb::ILLEGAL_MESSAGE_KEY);
    CHECK(code_after([&](auto&, auto& s) { s.set_message_id(attack); }) == pb::ILLEGAL_MESSAGE_ID);
    CHECK(code_after([&](auto&, auto& s) { s.set_message_group(attack); }) ==
          pb::ILLEGAL_MESSAGE_GROUP);
    CHECK(code_after([&](auto&, auto& s) { s.set_lite_topic(attack); }) == pb::ILLEGAL_LITE_TOPIC);
    CHECK(code_after([&](auto&, auto& s) { s.set_born_host(attack); }) == pb::BAD_REQUEST);
    CHECK(code_after([&](auto&, auto& s) { s.set_trace_context(attack); }) == pb::BAD_REQUEST);
    for (const char* name : {"DELAY", "__SHARDINGKEY", "INNER_MULTI_DISPATCH", "POP_CK", "", " "}) {
      CHECK_MESSAGE(code_of_property(name, "1") == pb::ILLEGAL_MESSAGE_PROPERTY_KEY, name);
    }
    CHECK(code_of_property("k", "\xc2\x85") == pb::ILLEGAL_MESSAGE_PROPERTY_KEY);  // U+0085
    CHECK(code_of_property("k", "\xff") == pb::ILLEGAL_MESSAGE_PROPERTY_KEY);
    CHECK(code_of_property("k", "\xc2\xa0") == pb::OK);
  }

  TEST_CASE("a byte that is not printable is found at any place of a text") {
    for (std::size_t at = 0; at < 19; ++at) {
      for (int byte = 0; byte < 256; ++byte) {
        std::string text(19, at % 2 == 0 ? ' ' : '~');
        text[at] = static_cast<char>(byte);
        CHECK((code_of_property("k", text) == pb::OK) == (byte >= 0x20 && byte < 0x7f));
      }
    }
  }

  TEST_CASE("each limit is legal, and one more is not") {
    for (const std::size_t over : {0u, 1u}) {
      const auto expected = [over](pb::Code refusal) { return over == 0 ? pb::OK : refusal; };
      CHECK(code_after([&](auto& m, auto&) { m.set_body(std::string(100 + over, 'x')); }) ==
            expected(pb::MESSAGE_BODY_TOO_LARGE));
      CHECK(code_of_property("k", std::string(16'383 + over, 'x')) ==
            expected(pb::MESSAGE_PROPERTIES_TOO_LARGE));
      CHECK(code_after([&](auto& m, auto&) {
              for (std::size_t i = 0; i < 128 + over; ++i) {
                add_property(m, std::to_string(i), "v");
              }
            }) == expected(pb::MESSAGE_PROPERTIES_TOO_LARGE));
      CHECK(code_after([&](auto&, auto& s) { s.set_message_group(std::string(63 + over, 'x')); }) ==
            expected(pb::ILLEGAL_MESSAGE_GROUP));
      CHECK(code_after([&](auto&, auto& s) {
              set_ms(*s.mutable_delivery_timestamp(), kNowMs + 60'000 + (over == 0 ? 0 : 1));
            }) == expected(pb::ILLEGAL_DELIVERY_TIME));
      CHECK(check_topic(std::string(127 + over, 't')).code == expected(pb::ILLEGAL_TOPIC));
      CHECK(check_group(std::string(255 + over, 'g')).code == expected(pb::ILLEGAL_CONSUMER_GROUP));
    }
    CHECK(code_after([](auto&, auto& s) {
            s.mutable_delivery_timestamp()->set_seconds(INT64_MAX);
          }) == pb::ILLEGAL_DELIVERY_TIME);
  }

  TEST_CASE("what a remoting producer has stored becomes readable for every client") {
    const std::string text(1000, 'x');
    const std::string packed = proto::compress(as_bytes(text), proto::Compression::kZstd).value();
    constexpr std::int32_t kZstd = proto::sys_flag::kCompressed | proto::sys_flag::kCompressionZstd;
    const pb::Message message = received("name\1gr\xfcn", packed, kZstd);
    CHECK(message.body() == text);
    CHECK(message.system_properties().body_encoding() == pb::SystemProperties::IDENTITY);
    CHECK(message.user_properties(0).value() == R"(gr\xfcn)");
    CHECK(message.system_properties().message_id().size() == 32);

    const std::string large =
        proto::compress(as_bytes(text + "x"), proto::Compression::kZstd).value();
    const pb::Message as_stored = received({}, large, kZstd);
    CHECK(as_stored.body() == large);
    CHECK(as_stored.system_properties().body_encoding() == pb::SystemProperties::GZIP);
  }

  TEST_CASE("a message group has the queue that RocketMQ's proxy gives it") {
    CHECK(queue_of_group("order-1", 1) == 0);
    CHECK(queue_of_group("order-1", 16) == 3);
    CHECK(queue_of_group("order-2", 4) == 2);
    CHECK(queue_of_group("order-2", 16) == 11);
    CHECK(queue_of_group("g", 8) == 1);
    CHECK(queue_of_group("g", 16) == 12);
  }

  TEST_CASE("handles and ids name their broker") {
    const auto handle = parse_receipt_handle("5 1796010785934 15000 0 0 broker-b 3 7 4096");
    REQUIRE(handle);
    CHECK(handle->broker_name == "broker-b");
    CHECK(handle->queue_id == 3);
    CHECK(handle->queue_offset == 7);
    CHECK_FALSE(parse_receipt_handle("5 1796010785934 15000 0 0 broker-b 3"));
    CHECK_FALSE(parse_receipt_handle(""));

    const std::string text = to_string(TransactionId{"a:b", 12, 4096});
    const auto id = parse_transaction_id(text);
    REQUIRE(id);
    CHECK(id->broker_name == "a:b");
    CHECK(id->queue_offset == 12);
    CHECK(id->phys_offset == 4096);
    CHECK_FALSE(parse_transaction_id("12:4096:"));

    CHECK(broker_of_recall_handle("djEgVCBicm9rZXItYSAxIElE") == "broker-a");  // v1 T broker-a 1 ID
    CHECK_FALSE(broker_of_recall_handle("djEgVA=="));                          // v1 T
  }

  TEST_CASE("the bodies of a send are told from the rest without parsing it") {
    pb::SendMessageRequest request;
    *request.add_messages() = plain_message();
    request.add_messages()->set_body(std::string(5000, '\x22'));
    const std::string bytes = request.SerializeAsString();
    CHECK(bytes_beside_bodies(bytes) == bytes.size() - 5004);
    CHECK(bytes_beside_bodies(bytes.substr(0, 100)) == 96);

    // Unknown fields of each wire type come first. The group holds what looks like a message.
    const std::string unknown =
        "\x78\x80\x01"
        "\x79........"
        "\x7A\x02.."
        "\x7B\x0A\x04\x22\x02..\x7C"
        "\x7D....";
    REQUIRE(request.ParseFromString(unknown + bytes));
    CHECK(bytes_beside_bodies(unknown + bytes) == unknown.size() + bytes.size() - 5004);
    CHECK(bytes_beside_bodies("\x7C" + bytes) == 1 + bytes.size());
  }

  TEST_CASE("headers as the clients write them") {
    Metadata metadata;
    metadata.add("authorization", "MQv2-HMAC-SHA1 Credential=old, Signature=00");
    metadata.add(
        "authorization",
        "MQv2-HMAC-SHA1 Credential=key//Rocketmq, SignedHeaders=x-mq-date-time,Signature=f0");
    CHECK(metadata.credentials.access_key == "key");
    CHECK(metadata.credentials.signature == "f0");
    metadata.add("authorization", "nonsense");
    CHECK(metadata.credentials.access_key.empty());
    metadata.add("grpc-timeout", "2999001u");
    CHECK(metadata.timeout_ms == 3000);
    metadata.add("grpc-timeout", "525600H");
    CHECK(metadata.timeout_ms == 1'892'160'000'000);
    metadata.add("grpc-timeout", "3");
    CHECK_FALSE(metadata.timeout_ms);
  }
}
