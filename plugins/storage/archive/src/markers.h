// The markers in the log, and this node's copy of the catalog that the last one names.
#pragma once

#include "context.h"

#include "tenon/archive/catalog.h"
#include "tenon/archive/marker_notes.h"
#include "tenon/base/locks.h"

#include <filesystem>
#include <memory>
#include <optional>

namespace tenon::archive {

using CatalogPtr = std::shared_ptr<const Catalog>;

struct Marker {
  CatalogName catalog{};
  std::uint64_t phys = 0;
  std::uint64_t end = 0;
  MarkerNotes notes{};
};

/// Those that the log still has.
DeletedTopics deleted_topics(const LocalLog& local);

/// What a node knows of the archive at one moment.
struct ArchiveState {
  std::optional<Marker> last{};
  bool lost = false;     ///< there was a marker, but the log does not have it any more
  CatalogPtr catalog{};  ///< the last that was read; readers go by it
  CatalogPtr safe{};     ///< the last whose marker cannot be cut; deletions go by it
  std::optional<Marker> safe_marker{};  ///< the last that cannot be cut, read or not
  std::uint64_t lead = 0;               ///< differs for each time as master; 0 on a replica
  CatalogName published{};              ///< the last that this node has written

  bool current() const { return last ? catalog && catalog->self == last->catalog : !lost; }
  /// The topics whose unread messages may be in a catalog that this node has not read. A master
  /// needs none of its own catalog before it has read it.
  MarkerNotes awaited() const {
    const bool waits = last && !current() && (lead == 0 || last->catalog != published);
    return waits ? MarkerNotes{.unread = last->notes.unread} : MarkerNotes{};
  }
  /// Whether the log has to keep the marker.
  bool in_use() const {
    return (catalog && !catalog->topics.empty()) ||
           (last && ((!current() && !last->notes.empty) || last->catalog.rehearsal));
  }
};

/// Thread: any that may block, unless said otherwise.
class Markers {
 public:
  explicit Markers(const Context& context);

  ArchiveState known() const;
  /// Reads the catalog of the last marker, if it is new. Thread: one at a time.
  Result<> follow(bool may_download);
  /// From its copy on this disk, which is made if need be. Thread: that of follow().
  Result<Catalog> load(const CatalogName& name, bool may_download) const;
  /// The log loses what it has from there on.
  void cut(std::uint64_t phys);

  void lead(std::uint64_t tenure, std::uint64_t log_end);
  std::uint64_t led_from() const { return led_from_; }
  /// On a master: whether no marker of another catalog is on its way to becoming visible.
  bool is_last(const ArchiveState& known);
  void resign();
  bool leads(std::uint64_t lead) const { return lead != 0 && lead_.load() == lead; }
  /// Appends a marker, unless that time as master is over. @return its end
  Result<std::uint64_t> append(std::uint64_t lead, const Catalog& catalog);
  /// On a master: appends the last marker again if the log has begun a new segment since, or it can
  /// have notes now.
  void repeat();

 private:
  void keep_copy(const CatalogName& name, std::string_view content) const;
  void remove_other_copies(const Catalog& catalog) const;
  std::filesystem::path copy_path(const CatalogName& name) const;
  /// @param catalog  null if this node cannot read it; it is then that of the marker before
  MarkerNotes notes_for(const Catalog* catalog) const TENON_REQUIRES(append_mutex_);
  Result<std::uint64_t> append_locked(CatalogName name, const Catalog* catalog)
      TENON_REQUIRES(append_mutex_);

  const Context& context_;
  const std::filesystem::path copies_;
  mutable Mutex mutex_;
  mutable ArchiveState read_ TENON_GUARDED_BY(mutex_){};  ///< its catalogs, and the safe marker
  std::uint64_t read_phys_ TENON_GUARDED_BY(mutex_) = 0;  ///< of the marker of read_.catalog
  std::uint64_t cuts_ TENON_GUARDED_BY(mutex_) = 0;

  Mutex append_mutex_;
  std::atomic<std::uint64_t> lead_{0};
  std::atomic<std::uint64_t> led_from_{0};
  std::uint64_t leads_ TENON_GUARDED_BY(append_mutex_) = 0;
  /// the last in the log, which may not be visible yet
  std::optional<Marker> appended_ TENON_GUARDED_BY(append_mutex_){};
};

}  // namespace tenon::archive
