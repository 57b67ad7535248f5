// Message filters of subscriptions: the tag rule is built in, everything else comes from filter
// plug-ins by expression type (spec: broker §9; plug-in ABI §16).
#pragma once

#include "pull/stored_body.h"
#include "util/hashing.h"
#include "util/snapshot.h"

#include "tenon/abi/plugin.h"
#include "tenon/base/result.h"
#include "tenon/host/plugin_registry.h"
#include "tenon/proto/bodies.h"

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

inline constexpr std::string_view kTagType = "TAG";
inline constexpr std::string_view kSqlType = "SQL92";
inline constexpr const char* kFilterTypeAttribute = "filter.type";

/// Wider than TagExpression::matches_all(): also a "*" between blanks, and a text without a tag.
bool names_no_tag(std::string_view text);

/// The type that judges a subscription of the type `asked`: for SQL, that of the group's attribute.
/// @param group  may be null
std::string filter_type_of(const proto::SubscriptionGroupConfig* group, std::string_view asked);

/// While it lives, each Filter of this thread stays with one plug-in instance: what one instance leaves
/// undecided, its successor may not expect to be asked. A replacement waits for it. May be nested.
class Judgement {
 public:
  Judgement() noexcept;
  ~Judgement();
  Judgement(const Judgement&) = delete;
  Judgement& operator=(const Judgement&) = delete;

 private:
  ReadSection section_{};
  bool outermost_;
};

/// A compiled expression. Ask all steps about a message within one Judgement. Thread: any.
class Filter {
 public:
  enum Verdict : std::uint8_t { kNo = 0, kYes = 1, kUndecided = 2 };

  virtual ~Filter() = default;
  virtual void match_index(const tenon_index_entry* in,
                           std::size_t n,
                           std::uint8_t* verdict) const = 0;
  /// Only for kUndecided entries. kUndecided again: the body decides.
  virtual void match_properties(const tenon_bytes* properties,
                                std::size_t n,
                                std::uint8_t* verdict) const = 0;
  /// For what the properties left undecided. The body is as it is stored. Thread: a worker.
  virtual bool match_body(tenon_bytes /*properties*/, StoredBody& /*body*/) const { return false; }

  /// Why the text may not mean what its author thinks, or empty. Thread: a worker.
  virtual std::string warning() const { return {}; }
  /// Whether an arriving message may wake a pull.
  bool may_match(const tenon_arrival& arrival) const;
  /// False only if the properties say no, and that is cheap to find out.
  bool may_match_properties(tenon_bytes properties) const;

  /// Whether its last task took more time than a thread has that serves others too.
  bool is_costly() const noexcept { return costly_.load(std::memory_order_relaxed); }

 private:
  friend class FilterTimer;
  mutable std::atomic<bool> costly_{false};
};

/// Measures what a task costs a filter, in processor time of this thread: a loaded machine makes no
/// filter costly.
class FilterTimer {
 public:
  explicit FilterTimer(const Filter& filter) noexcept;
  /// The time since the construction. It also decides is_costly().
  std::chrono::nanoseconds spent() const noexcept;

 private:
  const Filter& filter_;
  const std::chrono::nanoseconds began_;
};

/// Null matches everything.
using FilterPtr = std::shared_ptr<const Filter>;

/// The expression types this broker knows. It must outlive every Filter of a plug-in. Thread: any.
class Filters {
 public:
  Filters();

  /// From now on these active instances serve their types, the first that has a type winning. Every
  /// expression in use is compiled again. Returns when nothing of the earlier instances is in use.
  /// Thread: one at a time, outside of a Judgement.
  /// @return kConflict with an expression that they do not take; nothing has changed then
  Result<> replace(std::span<const host::Interface<tenon_filter>> plugins);
  /// Grows with each replace().
  std::uint64_t version() const {
    return types_.read([](const Types& types) { return types.version; });
  }
  bool knows(std::string_view type) const;
  std::string expression_types() const;  ///< all but TAG, for a message
  /// @param type  empty = TAG. @return kUnsupported for an unknown type, kInvalid with the parser's
  /// message
  /// @param group  whose it is; it may go on using what compile_stored() has taken for it
  Result<FilterPtr> compile(std::string_view type,
                            std::string_view text,
                            std::string_view group = {}) const;
  /// The same for an expression from the store, which the plug-in may take though it rejects new ones
  /// like it. Thread: start.
  Result<FilterPtr> compile_stored(std::string_view type,
                                   std::string_view text,
                                   std::string_view group) const;
  /// The same for an expression that comes with every pull: the last kKept expressions of plug-ins
  /// are kept, so that each is compiled once. @param group  whose it is, for its filter.type
  Result<FilterPtr> compiled(std::string_view asked,
                             std::string_view text,
                             const proto::SubscriptionGroupConfig* group = nullptr) const;
  /// The groups that have asked for a kept expression since the last call.
  std::vector<std::pair<std::string, FilterPtr>> take_users();

  static constexpr std::size_t kKept = 64;

 private:
  struct Kept {
    std::string type{};
    std::string text{};
    std::uint32_t flags = 0;
    FilterPtr filter{};
    std::set<std::string> users{};
  };

  struct Types {
    TextMap<host::Interface<tenon_filter>> plugins{};
    std::uint64_t version = 0;
  };
  struct Compiled;
  struct Expression;
  class LiveFilter;
  using Expressions = std::list<std::shared_ptr<Expression>>;

  static Result<std::unique_ptr<const Filter>> built_in_filter(std::string_view type,
                                                               std::string_view text);
  void forget_kept();
  std::uint32_t flags_for(std::string_view group, std::string_view text) const;
  // plugin_filters.cpp
  static Result<std::unique_ptr<Compiled>> compile_with(const Types& types,
                                                        std::string_view type,
                                                        std::string_view text,
                                                        std::uint32_t flags);
  Result<FilterPtr> compile_live(std::string_view type,
                                 std::string_view text,
                                 std::uint32_t flags = 0) const;

  Snapshot<Types> types_;
  mutable std::mutex live_mutex_{};
  mutable Expressions live_{};  ///< those that plug-ins have compiled and somebody holds
  mutable std::mutex mutex_{};
  mutable std::vector<Kept> kept_{};                                 ///< the last used one first
  mutable TextMap<std::set<std::string, std::less<>>> tolerated_{};  ///< stored texts, by group
};

}  // namespace tenon::broker
