#include "output.h"

#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>

namespace tenon::archive {
namespace {

std::string random_id() {
  std::random_device random;
  return fmt::format("{:08x}{:08x}", random(), random());
}

}  // namespace

Error archive_is_missing(const Context& context, std::string_view root) {
  return {
      Errc::kNotFound,
      fmt::format("the archive is not at {}; mount or copy it there, or if it is lost, create an "
                  "empty {}{} there",
                  context.options.bucket.location,
                  root,
                  kLostFile)};
}

Output::Output(const Context& context, const Markers& markers, std::uint64_t lead, std::string root)
    : context_(context),
      markers_(markers),
      lead_(lead),
      root_(root.empty() ? prefix_of(context) + random_id() + "/" : std::move(root)),
      writer_(random_id()),
      writers_(*this) {}

Output::Output(const Output* writers)
    : context_(writers->context_),
      markers_(writers->markers_),
      lead_(writers->lead_),
      root_(writers->root_),
      writer_(writers->writer_),
      writers_(*writers) {}

std::string Output::prefix_of(const Context& context) {
  return fmt::format("v1/{}/{}/",
                     name_part(context.broker.text("broker.cluster")),
                     name_part(context.broker.text("broker.name")));
}

Result<> Output::check_leads() const {
  if (!markers_.leads(lead_) || cancelled_ || writers_.cancelled_) {
    return Error{Errc::kNotLeader, "this broker is not the master any more"};
  }
  return ok();
}

/// A put also succeeds in a mount point without its volume, and the log would then expire.
Result<> Output::check_location() const {
  const CatalogPtr last = markers_.known().catalog;
  if (accepts_lost_ || !last || last->topics.empty() ||
      context_.bucket.get(last->self.name, 0, 1)) {
    return ok();
  }
  TENON_TRY(const auto catalogs, context_.bucket.list(root_ + "catalog/"));
  if (catalogs.empty()) {
    return archive_is_missing(context_, root_);
  }
  // A catalog that went on from the lost one would let the log expire that can replace its objects.
  if (std::ranges::any_of(catalogs,
                          [](const auto& one) { return one.name.ends_with(kLostFile); })) {
    return Error{Errc::kNotReady, "the archive is declared lost, and is about to be begun again"};
  }
  return ok();
}

/// S3 has no mount that could go between two puts, so there one check serves many.
Result<> Output::check_location_for_data() const {
  constexpr std::int64_t kLocatedMs = 10'000;
  if (context_.steady_ms() >= writers_.located_until_ms_) {
    TENON_TRY(check_location());
    if (context_.options.bucket.location.starts_with("s3://")) {
      writers_.located_until_ms_ = context_.steady_ms() + kLocatedMs;
    }
  }
  return ok();
}

Result<> Output::put(const std::string& name, std::string_view content) {
  TENON_TRY(is_catalog_name(name) ? check_location() : check_location_for_data());
  TENON_TRY(check_leads());
  const bool is_new = names_.insert(name).second;
  TENON_CHECK(is_new, "a name is used twice, but objects never change");
  TENON_TRY(context_.bucket.put(name, content));
  ++context_.counters.uploads;
  context_.counters.uploaded_bytes += content.size();
  return ok();
}

Result<ObjectPtr> Output::put_object(std::string_view topic, ObjectBuilder& builder) {
  const std::string_view content = builder.finish();
  Object object = builder.object();
  object.name = fmt::format("{}topics/{}/{:020}-{}-{}",
                            root_,
                            name_part(topic),
                            object.first_phys,
                            writer_,
                            ++writers_.objects_);
  TENON_TRY(put(object.name, content));
  return std::make_shared<const Object>(std::move(object));
}

Result<> Output::put_position_map(PositionMapBuilder builder) {
  const auto [name, content] = builder.finish();
  return put(fmt::format("{}{}-{}-{}", root_, name, writer_, ++writers_.objects_), content);
}

Result<CatalogName> Output::put_catalog(std::uint64_t sequence, std::string_view content) {
  const CatalogName name{fmt::format("{}catalog/{:012}-{}", root_, sequence, writer_),
                         content.size()};
  TENON_TRY(put(name.name, content));
  return name;
}

}  // namespace tenon::archive
