// The master's way to the bucket for one time as master: new names, and a stop when it is deposed.
#pragma once

#include "markers.h"

#include "tenon/archive/positions.h"

#include <set>
#include <string>

namespace tenon::archive {

/// Below the archive's root. With it the operator declares that what is missing there is lost.
inline constexpr std::string_view kLostFile = "catalog/.lost";
Error archive_is_missing(const Context& context, std::string_view root);

/// The writer has one, and each of its jobs. Thread: that of its owner.
class Output {
 public:
  /// @param root  of the archive; empty to begin a new one
  Output(const Context& context, const Markers& markers, std::uint64_t lead, std::string root);
  /// For a job. Its names are its own, so that no catalog retires them while it runs.
  explicit Output(const Output* writers);

  /// Where the archives of this broker group are.
  static std::string prefix_of(const Context& context);

  const Context& context() const { return context_; }
  const std::string& root() const { return root_; }
  /// Thread: any. Makes check_leads() fail; the writer's does so for its jobs too.
  void cancel() { cancelled_ = true; }
  Result<> check_leads() const;
  Result<> check_location() const;
  /// Lets check_location() pass, for the catalog that follows `.lost`.
  void accept_lost_archive() { accepts_lost_ = true; }
  Result<ObjectPtr> put_object(std::string_view topic, ObjectBuilder& builder);
  Result<CatalogName> put_catalog(std::uint64_t sequence, std::string_view content);
  Result<> put_position_map(PositionMapBuilder builder);
  /// What the bucket may have and no catalog has retired. A put may succeed and report an error.
  std::set<std::string>& names() { return names_; }

 private:
  Result<> check_location_for_data() const;
  Result<> put(const std::string& name, std::string_view content);

  const Context& context_;
  const Markers& markers_;
  const std::uint64_t lead_;
  const std::string root_;
  const std::string writer_;
  const Output& writers_;  ///< may be this one; its two counters are those of all
  mutable std::atomic<std::uint64_t> objects_{0};
  mutable std::atomic<std::int64_t> located_until_ms_{0};
  std::atomic<bool> cancelled_{false};
  std::set<std::string> names_{};
  bool accepts_lost_ = false;
};

}  // namespace tenon::archive
