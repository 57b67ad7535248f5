// Expressions that plug-ins evaluate, and how they move to other plug-ins while they are in use.
#include "pull/filter.h"
#include "tables/limits.h"

#include "tenon/host/call.h"
#include "tenon/host/pairs.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <map>
#include <optional>
#include <span>
#include <thread>
#include <utility>

namespace tenon::broker {
namespace {

/// Counts the replacements in this process.
std::atomic<std::uint64_t> filter_era{1};
/// filter_era at the beginning of this thread's Judgement; 0 outside of one.
thread_local std::uint64_t judged_in_era = 0;

constexpr std::size_t kWarningMaxBytes = 300;

class PluginFilter final : public Filter {
 public:
  PluginFilter(const host::Interface<tenon_filter>& plugin, tenon_filter_expr* expr)
      : plugin_(plugin),
        expr_(expr) {}
  ~PluginFilter() override {
    const host::Call call(plugin_.meter, "release");
    plugin_->release(plugin_.self, expr_);
  }
  PluginFilter(const PluginFilter&) = delete;
  PluginFilter& operator=(const PluginFilter&) = delete;

  std::string warning() const override { return explained().warning; }

  void match_index(const tenon_index_entry* in,
                   std::size_t n,
                   std::uint8_t* verdict) const override {
    judge("match_index", {verdict, n}, [&](const host::Call&, std::size_t from, Verdicts out) {
      plugin_->match_index(plugin_.self, expr_, in + from, sizeof *in, out.size(), out.data());
    });
  }
  void match_properties(const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const override {
    judge("match_properties",
          {verdict, n},
          [&](const host::Call& call, std::size_t from, Verdicts out) {
            plugin_->match_properties(
                plugin_.self, expr_, properties + from, out.size(), out.data());
            if (plugin_->match_body == nullptr && std::ranges::count(out, kUndecided) > 0) {
              call.fail("it leaves a message undecided and has no match_body");
            }
          });
  }
  bool match_body(tenon_bytes properties, StoredBody& body) const override {
    // A body that cannot be shown to the filter is delivered rather than skipped unseen.
    const auto plain =
        plugin_->match_body != nullptr ? body.plain(explained().body_max) : std::nullopt;
    if (!plain) {
      return true;
    }
    const tenon_bytes bytes{reinterpret_cast<const std::uint8_t*>(plain->data()), plain->size()};
    const auto lock = lock_if_thread_affine();
    const host::Call call(plugin_.meter, "match_body");
    const std::uint8_t verdict = plugin_->match_body(plugin_.self, expr_, properties, bytes);
    if (verdict > kYes) {
      call.fail("it gives no valid verdict");
    }
    return call.failed() || verdict == kYes;
  }

 private:
  using Verdicts = std::span<std::uint8_t>;
  struct Explained {
    std::string warning{};
    std::size_t body_max = SIZE_MAX;
  };

  const Explained& explained() const {
    const std::scoped_lock lock(match_mutex_);
    if (explained_) {
      return *explained_;
    }
    Explained& facts = explained_.emplace(Explained{});
    auto put = [&facts](std::string_view key, std::string_view value) {
      if (key == "warning") {
        facts.warning = excerpt(value, kWarningMaxBytes);
      } else if (key == "body_max") {
        std::from_chars(value.begin(), value.end(), facts.body_max);
      }
    };
    if (plugin_->explain != nullptr) {
      const tenon_sink sink = host::pair_sink(put);
      const host::Call call(plugin_.meter, "explain");
      plugin_->explain(plugin_.self, expr_, &sink);
    }
    return facts;
  }

  /// After a failure it asks about each message alone, and delivers those that fail again.
  template <class Match>
  void judge(const char* function, Verdicts all, const Match& match) const {
    constexpr std::uint8_t kUnanswered = 0xff;
    const auto lock = lock_if_thread_affine();
    const auto answers = [&](std::size_t from, Verdicts out) {
      std::ranges::fill(out, kUnanswered);
      const host::Call call(plugin_.meter, function);
      match(call, from, out);
      if (!out.empty() && std::ranges::max(out) > kUndecided) {
        call.fail("it gives no valid verdict");
      }
      return !call.failed();
    };
    if (answers(0, all)) {
      return;
    }
    for (std::size_t i = 0; i < all.size(); ++i) {
      if (all.size() == 1 || !answers(i, all.subspan(i, 1))) {
        all[i] = kYes;
      }
    }
  }

  std::unique_lock<std::mutex> lock_if_thread_affine() const {
    return (plugin_->caps & TENON_FILTER_THREAD_AFFINE) != 0
               ? std::unique_lock<std::mutex>(match_mutex_)
               : std::unique_lock<std::mutex>();
  }

  mutable std::mutex match_mutex_;
  mutable std::optional<Explained> explained_{};
  host::Interface<tenon_filter> plugin_;
  tenon_filter_expr* expr_;
};

}  // namespace

Judgement::Judgement() noexcept
    : outermost_(judged_in_era == 0) {
  if (outermost_) {
    judged_in_era = filter_era.load();
  }
}

Judgement::~Judgement() {
  if (outermost_) {
    judged_in_era = 0;
  }
}

/// An expression as one instance has compiled it.
struct Filters::Compiled {
  std::unique_ptr<const Filter> filter{};
  std::uint64_t since_era = 0;
  const Compiled* before = nullptr;  ///< for judgements that began earlier; gone when they are
};

struct Filters::Expression {
  Expression(std::string_view of_type,
             std::string_view source,
             std::uint32_t with_flags,
             std::unique_ptr<Compiled> first)
      : type(of_type),
        text(source),
        flags(with_flags),
        compiled(first.release()) {}
  ~Expression() { delete compiled.load(); }
  Expression(const Expression&) = delete;
  Expression& operator=(const Expression&) = delete;

  /// Inside of a Judgement.
  const Filter& filter() const noexcept {
    const Compiled* const newest = compiled.load();
    return *(newest->since_era > judged_in_era ? newest->before : newest)->filter;
  }

  const std::string type;
  const std::string text;
  const std::uint32_t flags;
  std::atomic<const Compiled*> compiled;
};

/// Keeps an expression in the list of those in use.
class Filters::LiveFilter final : public Filter {
 public:
  LiveFilter(const Filters& owner, Expressions::iterator entry)
      : owner_(owner),
        entry_(entry),
        expression_(**entry) {}
  ~LiveFilter() override {
    const ReadSection section;  // its instance stays until it is released, outside of the lock
    Expressions leaving;
    const std::scoped_lock lock(owner_.live_mutex_);
    leaving.splice(leaving.end(), owner_.live_, entry_);
  }
  LiveFilter(const LiveFilter&) = delete;
  LiveFilter& operator=(const LiveFilter&) = delete;

  std::string warning() const override {
    const Judgement judgement;
    return expression_.filter().warning();
  }
  void match_index(const tenon_index_entry* in,
                   std::size_t n,
                   std::uint8_t* verdict) const override {
    const Judgement judgement;
    expression_.filter().match_index(in, n, verdict);
  }
  void match_properties(const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const override {
    const Judgement judgement;
    expression_.filter().match_properties(properties, n, verdict);
  }
  bool match_body(tenon_bytes properties, StoredBody& body) const override {
    const Judgement judgement;
    return expression_.filter().match_body(properties, body);
  }

 private:
  const Filters& owner_;
  const Expressions::iterator entry_;
  const Expression& expression_;
};

Result<std::unique_ptr<Filters::Compiled>> Filters::compile_with(const Types& types,
                                                                 std::string_view type,
                                                                 std::string_view text,
                                                                 std::uint32_t flags) {
  auto compiled = std::make_unique<Compiled>();
  const auto found = types.plugins.find(type);
  if (found == types.plugins.end()) {
    TENON_TRY(compiled->filter, built_in_filter(type, text));
    return compiled;
  }
  const host::Interface<tenon_filter>& plugin = found->second;
  tenon_filter_expr* expr = nullptr;
  host::ErrorBuffer error;
  const host::Call call(plugin.meter, "compile");
  const tenon_status status = plugin->compile(
      plugin.self, host::abi_str(type), host::abi_str(text), flags, &expr, error.raw());
  if (call.result(status, error.raw()) < 0) {
    return error.make_error(status);
  }
  compiled->filter = std::make_unique<PluginFilter>(plugin, expr);
  return compiled;
}

Result<FilterPtr> Filters::compile_live(std::string_view type,
                                        std::string_view text,
                                        std::uint32_t flags) const {
  const ReadSection section;  // keeps the types and their instances
  for (;;) {
    const Types* const types = types_.read([](const Types& now) { return &now; });
    TENON_TRY(auto compiled, compile_with(*types, type, text, flags));
    if (types->plugins.find(type) == types->plugins.end()) {
      return FilterPtr(std::move(compiled->filter));
    }
    Expressions arriving{std::make_shared<Expression>(type, text, flags, std::move(compiled))};
    const std::scoped_lock lock(live_mutex_);
    if (types->version == version()) {
      live_.splice(live_.begin(), arriving);
      return FilterPtr(std::make_shared<LiveFilter>(*this, live_.begin()));
    }
  }
}

Result<> Filters::replace(std::span<const host::Interface<tenon_filter>> plugins) {
  auto types = std::make_unique<Types>();
  types->version = version() + 1;
  for (const auto& plugin : plugins) {
    for (const char* const* type = plugin->types; type != nullptr && *type != nullptr; ++type) {
      types->plugins.try_emplace(*type, plugin);
    }
  }
  forget_kept();

  std::map<std::shared_ptr<Expression>, std::unique_ptr<const Compiled>> replaced;
  std::map<std::shared_ptr<Expression>, std::unique_ptr<Compiled>> fresh;
  const auto compile_missing = [&](const Expressions& expressions) -> Result<> {
    for (const auto& expression : expressions) {
      if (fresh.contains(expression)) {
        continue;
      }
      auto compiled = compile_with(*types, expression->type, expression->text, expression->flags);
      if (!compiled) {
        return Error{Errc::kConflict,
                     fmt::format("a subscription has the {} expression \"{}\": {}",
                                 expression->type,
                                 excerpt(expression->text),
                                 compiled.error().detail)};
      }
      fresh[expression] = std::move(compiled).value();
    }
    return ok();
  };
  // Pulls wait only for those that were added during the first pass.
  std::unique_lock lock(live_mutex_);
  const Expressions so_far = live_;
  lock.unlock();
  TENON_TRY(compile_missing(so_far));
  lock.lock();
  if (auto rest = compile_missing(live_); !rest) {
    lock.unlock();
    return rest;
  }
  {
    static std::mutex era_mutex;  // a process may have several brokers
    const std::scoped_lock era_lock(era_mutex);
    const std::uint64_t era = filter_era.load() + 1;
    for (auto& [expression, compiled] : fresh) {
      compiled->since_era = era;
      compiled->before = expression->compiled.load();
      replaced[expression].reset(expression->compiled.exchange(compiled.release()));
    }
    filter_era.store(era);
  }
  types_.replace(std::move(types));
  lock.unlock();

  for (const std::uint64_t epoch = detail::end_epoch(); detail::oldest_section() <= epoch;) {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return ok();
}

}  // namespace tenon::broker
