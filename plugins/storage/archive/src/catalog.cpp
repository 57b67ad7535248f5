#include "tenon/archive/catalog.h"

#include "codec.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <span>

namespace tenon::archive {
namespace {

constexpr std::uint32_t kCatalogMagic = 0x544E4143;  // TNAC
constexpr std::size_t kCatalogHeadBytes = 8 + kPartBytes;
constexpr std::string_view kCatalogDirectory = "/catalog/";
// One of these may follow the size in a marker.
constexpr std::string_view kRestored = " restored ";
constexpr std::string_view kRehearsal = " rehearsal";

/// 0 if the text begins with none.
std::uint64_t take_number(std::string_view& text) {
  std::uint64_t number = 0;
  const char* const end = std::from_chars(text.data(), text.data() + text.size(), number).ptr;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return number;
}

CatalogSource source_in(Bucket& bucket) {
  return [&bucket](const CatalogName& file) -> Result<std::string> {
    if (file.bytes == 0) {
      return Error{Errc::kCorrupt, file.name + " is empty"};
    }
    return bucket.get(file.name, 0, file.bytes);
  };
}

bool is_plain_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-';
}

/// Without a dot, so that it leads nowhere else.
bool is_name_below(std::string_view name, std::string_view root) {
  return name.starts_with(root) && std::ranges::all_of(name, [](char c) {
           return is_plain_character(c) || c == '_' || c == '/';
         });
}

std::span<const ObjectPtr> objects_in(const Catalog* catalog, std::string_view topic) {
  const ArchivedTopic* found = catalog == nullptr ? nullptr : catalog->find(topic);
  return found == nullptr ? std::span<const ObjectPtr>{} : found->objects;
}

/// Objects expire at the front and come or merge at the back, so one run of the base has most.
void put_objects(Encoder& out,
                 std::span<const ObjectPtr> objects,
                 std::span<const ObjectPtr> base) {
  const auto from = objects.empty() ? base.end() : std::ranges::find(base, objects.front());
  const auto own = std::mismatch(objects.begin(), objects.end(), from, base.end()).first;
  out.count(static_cast<std::size_t>(from - base.begin()));
  out.count(static_cast<std::size_t>(own - objects.begin()));
  out.count(static_cast<std::size_t>(objects.end() - own));
  for (const ObjectPtr& o : std::span(own, objects.end())) {
    out.put(o->name, o->index, o->record_bytes, o->messages, o->first_phys, o->end_phys);
    out.count(o->spans.size());
    for (const Span& span : o->spans) {
      out.put(span);
    }
  }
}

std::vector<ObjectPtr> get_objects(Decoder& in,
                                   std::span<const ObjectPtr> base,
                                   std::string_view root) {
  std::uint32_t from = 0;
  std::uint32_t shared = 0;
  in.get(from, shared);
  if (!in.require(std::size_t{from} + shared <= base.size())) {
    return {};
  }
  std::vector<ObjectPtr> objects(base.begin() + from, base.begin() + from + shared);
  for (std::size_t left = in.count(kPartBytes + kSpanBytes); left > 0; --left) {
    Object o;
    in.get(o.name, o.index, o.record_bytes, o.messages, o.first_phys, o.end_phys);
    o.spans.resize(in.count(kSpanBytes));
    for (Span& span : o.spans) {
      in.get(span);
    }
    in.require(is_name_below(o.name, root) && !o.spans.empty());
    objects.push_back(std::make_shared<const Object>(std::move(o)));
  }
  return objects;
}

/// @return false if offsets overlap, or lie beyond their queue
bool fill_pieces(ArchivedTopic& topic) {
  for (std::uint32_t i = 0; i < topic.objects.size(); ++i) {
    for (const Span& span : topic.objects[i]->spans) {
      ArchivedQueue& queue = topic.queues[span.queue_id];
      if (span.end > queue.next ||
          (!queue.pieces.empty() && span.first < queue.pieces.back().end)) {
        return false;
      }
      queue.pieces.push_back({span, i});
    }
  }
  return true;
}

ArchivedTopic get_topic(Decoder& in, std::span<const ObjectPtr> base, std::string_view root) {
  ArchivedTopic t;
  Compaction& c = t.compaction;
  in.get(t.since_phys, t.policy.retention_ms, t.policy.compacted, t.merged_ms);
  in.get(c.clean_objects, c.seen_phys, c.seen_ms, c.tombstones);
  for (std::size_t left = in.count(sizeof(std::int64_t)); left > 0; --left) {
    std::uint32_t id = 0;
    in.get(id);
    in.get(t.queues[id].next, t.queues[id].below_phys);
    in.require(id <= INT32_MAX && t.queues[id].next >= 0);
  }
  t.objects = get_objects(in, base, root);
  in.require(t.policy.retention_ms >= 0 && c.clean_objects <= t.objects.size() && fill_pieces(t));
  return t;
}

Result<std::string> catalog_body(const CatalogSource& source, const CatalogName& name) {
  TENON_TRY(const std::string file, source(name));
  Decoder in(file);
  TENON_TRY(in_object(name.name, check_format(in, kCatalogMagic)));
  Part part;
  in.get(part);
  const auto packed = std::string_view(file).substr(std::min(file.size(), kCatalogHeadBytes));
  return in_object(name.name, unpack(packed, part));
}

}  // namespace

std::string CatalogName::root() const {
  return name.substr(0, name.rfind(kCatalogDirectory) + 1);
}

std::uint64_t CatalogName::sequence() const {
  std::string_view last = std::string_view(name).substr(name.rfind('/') + 1);
  return take_number(last);
}

std::string CatalogName::writer() const {
  return name.substr(name.find_last_of("/-") + 1);
}

std::string CatalogName::marker() const {
  if (generation > 0) {
    return fmt::format("{} {}{}{}", name, bytes, kRestored, generation);
  }
  return fmt::format("{} {}{}", name, bytes, rehearsal ? kRehearsal : "");
}

std::set<std::string> Catalog::live_names() const {
  std::set<std::string> names{self.name, base.name};
  names.erase("");
  for (const auto& [name, topic] : topics) {
    for (const ObjectPtr& object : topic.objects) {
      names.insert(object->name);
    }
  }
  return names;
}

const ArchivedTopic* Catalog::find(std::string_view topic) const {
  const auto found = topics.find(topic);
  return found == topics.end() ? nullptr : &found->second;
}

std::string name_part(std::string_view text) {
  constexpr std::size_t kPartMax = 200;
  std::string part = text.empty() ? "_" : "";
  for (const char c : text) {
    part += is_plain_character(c) ? std::string(1, c)
                                  : fmt::format("_{:02X}", static_cast<std::uint8_t>(c));
  }
  return part.substr(0, kPartMax);
}

bool is_catalog_name(std::string_view name) {
  return is_name_below(name, "v") && std::ranges::count(name, '/') == 5 && !name.ends_with('/') &&
         name.substr(0, name.rfind('/') + 1).ends_with(kCatalogDirectory);
}

std::optional<CatalogName> parse_marker(std::string_view body) {
  CatalogName found{std::string(body.substr(0, body.find(' ')))};
  body.remove_prefix(std::min(body.size(), found.name.size() + 1));
  found.bytes = take_number(body);
  found.rehearsal = body == kRehearsal;
  if (body.starts_with(kRestored)) {
    body.remove_prefix(kRestored.size());
    found.generation = std::min(take_number(body), kGenerationMax);
  }
  return is_catalog_name(found.name) && found.bytes > 0 ? std::optional(found) : std::nullopt;
}

std::string encode_catalog(const Catalog& catalog, const Catalog* base) {
  Encoder out;
  out.put(catalog.base.name, catalog.base.bytes, catalog.sequence, catalog.written_ms);
  out.put(
      catalog.trusted_ms, catalog.log_end, catalog.segment_bytes, catalog.cluster, catalog.broker);
  out.put(catalog.tables.topics, catalog.tables.groups, catalog.tables.offsets);
  out.count(catalog.topics.size());
  for (const auto& [name, t] : catalog.topics) {
    const Compaction& c = t.compaction;
    out.put(name, t.since_phys, t.policy.retention_ms, t.policy.compacted, t.merged_ms);
    out.put(c.clean_objects, c.seen_phys, c.seen_ms, c.tombstones);
    out.count(t.queues.size());
    for (const auto& [id, queue] : t.queues) {
      out.put(id, queue.next, queue.below_phys);
    }
    put_objects(out, t.objects, objects_in(base, name));
  }
  out.count(catalog.retired.size());
  for (const std::string& name : catalog.retired) {
    out.put(name);
  }
  std::string file(kCatalogHeadBytes, '\0');
  Encoder head;
  head.put(kCatalogMagic, kFormatVersion, pack(out.bytes, file));
  std::ranges::copy(head.bytes, file.begin());
  return file;
}

Result<Catalog> parse_catalog(std::string_view plain,
                              const CatalogName& self,
                              const Catalog* base) {
  const std::string root = self.root();
  Decoder in(plain);
  Catalog c{self};
  in.get(c.base.name, c.base.bytes, c.sequence, c.written_ms);
  in.get(c.trusted_ms, c.log_end, c.segment_bytes, c.cluster, c.broker);
  in.get(c.tables.topics, c.tables.groups, c.tables.offsets);
  in.require(c.base.name.empty() == (base == nullptr) && c.segment_bytes > 0 && c.trusted_ms >= 0);
  std::string name;
  for (std::size_t left = in.count(kSpanBytes); left > 0; --left) {
    in.get(name);
    in.require(!name.empty() && name.size() <= UINT8_MAX);
    c.topics[name] = get_topic(in, objects_in(base, name), root);
  }
  for (std::size_t left = in.count(sizeof(std::uint32_t)); left > 0; --left) {
    in.get(name);
    in.require(is_name_below(name, root));
    c.retired.insert(name);
  }
  if (!in.complete()) {
    return Error{Errc::kCorrupt, self.name + ": the catalog is malformed"};
  }
  return c;
}

Result<Catalog> read_catalog(const CatalogSource& source, const CatalogName& name) {
  TENON_TRY(const std::string plain, catalog_body(source, name));
  CatalogName base_name;
  Decoder(plain).get(base_name.name, base_name.bytes);
  if (!parse_marker(base_name.marker()) || base_name.root() != name.root()) {
    return parse_catalog(plain, name, nullptr);
  }
  TENON_TRY(const std::string base_plain, catalog_body(source, base_name));
  TENON_TRY(const Catalog base, parse_catalog(base_plain, base_name, nullptr));
  return parse_catalog(plain, name, &base);
}

Result<Catalog> read_catalog(Bucket& bucket, const CatalogName& name) {
  return read_catalog(source_in(bucket), name);
}

Result<std::int64_t> read_catalog_time(Bucket& bucket, const CatalogName& name) {
  TENON_TRY(const std::string plain, catalog_body(source_in(bucket), name));
  Catalog c;
  Decoder(plain).get(c.base.name, c.base.bytes, c.sequence, c.written_ms);
  return c.written_ms;
}

}  // namespace tenon::archive
