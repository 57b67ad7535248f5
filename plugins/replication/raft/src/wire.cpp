#include "wire.h"

#include "codec.h"

namespace tenon::raft::wire {

namespace {

constexpr std::uint32_t kMagic = 0x52515246;
constexpr std::uint8_t kHeadVersion = 1;
constexpr std::uint64_t kMaxNumber = std::uint64_t{1} << 62;  // sums of two do not overflow
constexpr const char* kOtherVersion = "it speaks another version of the Raft protocol";

std::string frame(const Head& kind, const Writer& fields, std::size_t payload_bytes) {
  Writer head;
  head.put(kMagic, kHeadVersion, static_cast<std::uint8_t>(kind.type));
  head.put(static_cast<std::uint8_t>(kind.speaks - 1), static_cast<std::uint8_t>(kind.wire - 1));
  head.put(static_cast<std::uint32_t>(fields.out.size()),
           static_cast<std::uint32_t>(payload_bytes),
           crc_of(fields.out));
  head.put(crc_of(head.out));
  return head.out + fields.out;
}

Reader fields_of(const Head& head, std::string_view body) {
  require(body.size() == head.body_bytes(), "the frame is truncated");
  const std::string_view fields = body.substr(0, head.field_bytes);
  require(crc_of(fields) == head.field_crc, "the checksum of the fields is wrong");
  return Reader(fields);
}

void decode_entries(Reader& in, Message& m) {
  Reader payload(m.payload.view);
  std::uint64_t term = m.log_term;
  std::uint64_t log_end = 0;
  for (auto left = in.next<std::uint32_t>(); left > 0; --left) {
    Entry e{.index = m.index + 1 + m.entries.size()};
    in.get(e.term, e.start, e.length, e.crc, e.node);
    e.kind = static_cast<Kind>(in.next<std::uint16_t>());
    require(e.kind <= Kind::kRemove, "an entry is of an unknown kind");
    require(e.term > 0 && e.term >= term && e.term <= m.term,
            "the terms of entries are out of order");
    require(e.changes_members() == (e.node != 0), "an entry names the wrong node");
    require(e.start < kMaxNumber &&
                (e.in_log() ? e.length >= 8 : e.kind != Kind::kEmpty || e.length == 0),
            "an entry has an impossible extent");
    if (e.in_log()) {
      require(log_end == 0 || e.start == log_end, "entries leave a gap in the log");
      log_end = e.end();
    }
    const std::string_view bytes = payload.take(e.payload_bytes());
    require(e.kind == Kind::kFiller || crc_of(bytes) == e.crc, "the checksum of an entry is wrong");
    if (e.changes_members()) {
      require(!Reader(bytes).members().list.empty(), "a member change leaves no member");
    }
    term = e.term;
    m.entries.push_back(e);
  }
  require(payload.rest().empty(), "the payload is longer than its entries");
}

void decode_report(Reader& in, std::uint8_t wire, Report& r) {
  r.address = in.text();
  r.broker_address = in.text();
  in.get(r.log_end, r.last_index, r.last_term);
  r.fit = in.next<std::uint8_t>() != 0;
  if (wire == 1) {
    return;
  }
  require(wire == kVersion, kOtherVersion);
  r.registered = in.next<std::uint8_t>() != 0;
  r.full = in.next<std::uint8_t>() != 0;
  in.get(r.arriving, r.log_start.emplace(), r.doubt.rank);
  r.failed_as_leader = in.next<std::uint8_t>() != 0;
  r.doubt.reason = in.text();
}

void decode_by_type(Reader& in, std::uint8_t wire, Message& m) {
  switch (m.type) {
    case Type::kAppend:
      decode_entries(in, m);
      return;
    case Type::kBase:
      in.get(m.start);
      m.members = in.members();
      require(m.index > 0 && m.log_term > 0 && m.log_term <= m.term && m.start < kMaxNumber &&
                  !m.members.list.empty(),
              "the base is impossible");
      [[fallthrough]];
    case Type::kProgress:
      require(in.next<std::uint32_t>() == crc_of(m.payload.view),
              "the checksum of the metadata is wrong");
      return;
    case Type::kCommand:
    case Type::kCommandResult:
      in.get(m.relayed.id, m.relayed.verb, m.relayed.node, m.relayed.status);
      m.relayed.text = in.text();
      require(m.relayed.id != 0 && m.payload.view.empty(), "the command is impossible");
      return;
    case Type::kReport:
      decode_report(in, wire, m.report);
      [[fallthrough]];
    case Type::kAppendResponse:
    case Type::kVote:
    case Type::kVoteResponse:
    case Type::kHeartbeat:
    case Type::kHeartbeatResponse:
    case Type::kTimeoutNow:
    case Type::kPreVote:
    case Type::kPreVoteResponse:
    case Type::kInvitation:
      require(m.payload.view.empty(), "the message must have no payload");
      return;
    default:
      require(false, "the type of the message is unknown");
  }
}

}  // namespace

std::string encode(const Message& m) {
  Writer out;
  out.put(m.group,
          m.from_disk,
          m.to_disk,
          m.term,
          m.log_term,
          m.index,
          m.commit,
          m.commit_term,
          m.reject_hint,
          std::uint8_t{m.reject},
          std::uint8_t{m.transfer});
  if (m.type == Type::kAppend) {
    out.put(static_cast<std::uint32_t>(m.entries.size()));
    for (const Entry& e : m.entries) {
      out.put(e.term, e.start, e.length, e.crc, e.node, static_cast<std::uint16_t>(e.kind));
    }
  } else if (m.type == Type::kBase) {
    out.put(m.start).members(m.members).put(crc_of(m.payload.view));
  } else if (m.type == Type::kProgress) {
    out.put(crc_of(m.payload.view));
  } else if (m.type == Type::kCommand || m.type == Type::kCommandResult) {
    out.put(m.relayed.id, m.relayed.verb, m.relayed.node, m.relayed.status).text(m.relayed.text);
  } else if (m.type == Type::kReport) {
    const Report& r = m.report;
    out.text(r.address)
        .text(r.broker_address)
        .put(r.log_end, r.last_index, r.last_term, std::uint8_t{r.fit});
    out.put(std::uint8_t{r.registered}, std::uint8_t{r.full}, r.arriving);
    out.put(r.log_start.value_or(0), r.doubt.rank, std::uint8_t{r.failed_as_leader});
    out.text(r.doubt.reason);
  }
  if (m.tells_force()) {
    out.put(std::uint8_t{m.force});
  }
  if (!m.capabilities.empty()) {
    out.put(static_cast<std::uint16_t>(m.capabilities.size()));
    for (const std::string& name : m.capabilities) {
      out.text(name);
    }
  }
  return frame({.type = m.type, .speaks = kVersion, .wire = kVersion}, out, m.payload.view.size());
}

std::string encode(const Hello& hello) {
  Writer out;
  out.text(hello.cluster).text(hello.broker_name);
  out.put(hello.from, hello.to, hello.segment_bytes, std::uint8_t{hello.bulk});
  out.put(std::uint8_t{hello.access_control});
  return frame({.type = Type::kHello}, out, 0);
}

std::string encode_rejection(std::string_view reason) {
  return frame({.type = Type::kRejection}, Writer().text(reason), 0);
}

Head decode_head(std::string_view bytes) {
  Reader in(bytes);
  require(in.next<std::uint32_t>() == kMagic, "it does not speak Tenon's Raft protocol");
  require(in.next<std::uint8_t>() == kHeadVersion, kOtherVersion);
  Head head{.type = static_cast<Type>(in.next<std::uint8_t>())};
  head.speaks = static_cast<std::uint8_t>(in.next<std::uint8_t>() + 1);
  head.wire = static_cast<std::uint8_t>(in.next<std::uint8_t>() + 1);
  in.get(head.field_bytes, head.payload_bytes, head.field_crc);
  require(in.next<std::uint32_t>() == crc_of(bytes.substr(0, kHeadBytes - 4)),
          "the checksum of the head is wrong");
  require(head.field_bytes <= kMaxFieldBytes && head.payload_bytes <= kMaxPayloadBytes,
          "the frame is too long");
  require(head.wire >= 1 && head.wire <= head.speaks && head.wire <= kVersion, kOtherVersion);
  return head;
}

Message decode_message(const Head& head, const Bytes& body) {
  require(head.speaks >= kVersion,
          "the calling node's release is too old; upgrade the broker group to 1.5.0 first, or stop "
          "all its nodes and upgrade them together");
  Reader in = fields_of(head, body.view);
  Message m;
  m.type = head.type;
  m.payload = {body.owner, body.view.substr(head.field_bytes)};
  in.get(m.group,
         m.from_disk,
         m.to_disk,
         m.term,
         m.log_term,
         m.index,
         m.commit,
         m.commit_term,
         m.reject_hint);
  m.reject = in.next<std::uint8_t>() != 0;
  m.transfer = in.next<std::uint8_t>() != 0;
  require((m.term | m.log_term | m.index | m.commit | m.commit_term | m.reject_hint) < kMaxNumber,
          "a term or an index is impossibly high");
  require(m.from_disk != 0 && (m.type == Type::kReport || (m.group != 0 && m.term != 0)),
          "the message lacks its disk, group or term");
  decode_by_type(in, head.wire, m);
  m.force = m.tells_force() && head.wire == kVersion && in.next<std::uint8_t>() != 0;
  if (m.tells_capabilities() && !in.rest().empty()) {
    for (auto left = in.next<std::uint16_t>(); left > 0; --left) {
      m.capabilities.push_back(in.text());
    }
  }
  return m;  // further fields are those of a later release
}

Hello decode_hello(const Head& head, std::string_view body) {
  require(head.type == Type::kHello, "it did not begin with a hello");
  Reader in = fields_of(head, body);
  Hello hello;
  hello.cluster = in.text();
  hello.broker_name = in.text();
  in.get(hello.from, hello.to, hello.segment_bytes);
  hello.bulk = in.next<std::uint8_t>() != 0;
  hello.access_control = !in.rest().empty() && in.next<std::uint8_t>() != 0;
  require(hello.from != 0, "its node id is 0");
  return hello;
}

std::string decode_rejection(const Head& head, std::string_view body) {
  require(head.type == Type::kRejection, "it responded with something other than a rejection");
  return fields_of(head, body).text();
}

}  // namespace tenon::raft::wire
