#include "tenon/store_format/manifest.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/store/record.h"
#include "tenon/store_format/queue_origins.h"

#include <algorithm>
#include <span>
#include <tuple>

namespace tenon::store_format {

namespace {

constexpr std::string_view kManifestHead("TNMF\0\0\0\1", 8);

/// The members of a structure, in the order of the file.
template <class T>
auto members_of(T& x) {
  using Plain = std::remove_const_t<T>;
  if constexpr (std::is_same_v<Plain, FileSums>) {
    return std::tie(x.end, x.crcs);
  } else if constexpr (std::is_same_v<Plain, ManifestQueue>) {
    return std::tie(
        x.topic, x.id, x.begin, x.min_phys, x.max_phys, x.next_offset, x.entries, x.extension);
  } else if constexpr (std::is_same_v<Plain, ManifestIndexFile>) {
    return std::tie(x.name, x.last_phys, x.crc);
  } else {
    return std::tie(x.position,
                    x.log_crc,
                    x.queue_file_bytes,
                    x.ext_file_bytes,
                    x.batch_file_bytes,
                    x.index_file_bytes,
                    x.origins,
                    x.queues,
                    x.index);
  }
}

template <class T>
void put_member(std::string& out, const T& value) {
  if constexpr (std::is_integral_v<T>) {
    out.resize(out.size() + sizeof value);
    store_be(&out[out.size() - sizeof value], value);
  } else if constexpr (std::is_aggregate_v<T>) {
    std::apply([&](const auto&... member) { (put_member(out, member), ...); }, members_of(value));
  } else {
    put_member(out, static_cast<std::uint32_t>(value.size()));
    for (const auto& item : value) {
      put_member(out, item);
    }
  }
}

/// @return false: the bytes end too early
template <class T>
bool take_member(std::string_view& in, T& value) {
  if constexpr (std::is_integral_v<T>) {
    if (in.size() < sizeof value) {
      return false;
    }
    value = load_be<T>(in.data());
    in.remove_prefix(sizeof value);
    return true;
  } else if constexpr (std::is_aggregate_v<T>) {
    return std::apply([&](auto&... member) { return (take_member(in, member) && ...); },
                      members_of(value));
  } else {
    std::uint32_t count = 0;
    bool whole = take_member(in, count);
    for (; whole && count > 0; --count) {
      value.resize(value.size() + 1);
      whole = take_member(in, value.back());
    }
    return whole;
  }
}

bool is_possible_queue(const ManifestQueue& queue) {
  return store::is_readable_topic(queue.topic) && queue.id <= INT32_MAX && queue.next_offset >= 0 &&
         queue.next_offset <= kQueueOffsetMax;
}

}  // namespace

std::string manifest_path(const std::string& root) {
  return root + "/manifest";
}

std::string encode_manifest(const Manifest& manifest) {
  std::string out(kManifestHead);
  put_member(out, manifest);
  put_member(out, tenon::crc32(std::as_bytes(std::span(out))));
  return out;
}

Result<Manifest> parse_manifest(std::string_view bytes) {
  std::string_view rest = bytes.substr(0, std::max<std::size_t>(bytes.size(), 4) - 4);
  if (rest.empty() ||
      load_be<std::uint32_t>(&bytes[rest.size()]) != tenon::crc32(std::as_bytes(std::span(rest)))) {
    return Error{Errc::kCorrupt, "its checksum differs"};
  }
  if (!rest.starts_with(kManifestHead)) {
    return Error{Errc::kIncompatible, "it is of a later release"};
  }
  rest.remove_prefix(kManifestHead.size());
  Manifest manifest;
  if (!take_member(rest, manifest) || !rest.empty() ||
      !std::ranges::all_of(manifest.queues, is_possible_queue)) {
    return Error{Errc::kCorrupt, "it is malformed"};
  }
  return manifest;
}

}  // namespace tenon::store_format
