// The master's way to the bucket for one time as master: new names, and a stop when it is deposed.
#pragma once

#include "markers.h"

#include <set>
#include <string>

namespace tenon::archive {

/// Thread: the writer's.
class Output {
 public:
  /// @param root  of the archive; empty to begin a new one
  Output(const Context& context, const Markers& markers, std::uint64_t lead, std::string root);

  /// Where the archives of this broker group are.
  static std::string prefix_of(const Context& context);

  const Context& context() const { return context_; }
  const std::string& root() const { return root_; }
  Result<> check_leads() const;
  Result<> check_location() const;
  Result<ObjectPtr> put_object(std::string_view topic, ObjectBuilder& builder);
  Result<CatalogName> put_catalog(std::uint64_t sequence, std::string_view content);
  /// What the bucket may have and no catalog has retired. A put may succeed and report an error.
  std::set<std::string>& names() { return names_; }

 private:
  Result<> put(const std::string& name, std::string_view content);

  const Context& context_;
  const Markers& markers_;
  const std::uint64_t lead_;
  const std::string root_;
  const std::string writer_;
  std::uint64_t objects_ = 0;
  std::set<std::string> names_{};
};

}  // namespace tenon::archive
