#include "snapshot.h"

#include "thread_times.h"

#include "tenon/base/escape.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <iterator>
#include <new>
#include <span>
#include <utility>

namespace tenon::service_http {
namespace {

/// The allocator returns a block of this size to the system when it is freed.
constexpr std::size_t kScrapePieceBytes = std::size_t{256} << 10;

/// RocketMQ's exporter appends the unit to these names. Dashboards use either form.
std::string_view name_with_unit(std::string_view name) {
  for (const std::string_view full : {"rocketmq_consumer_lag_latency_milliseconds",
                                      "rocketmq_rpc_latency_milliseconds",
                                      "rocketmq_storage_message_reserve_time_milliseconds",
                                      "rocketmq_storage_size_bytes"}) {
    if (name == full.substr(0, full.rfind('_'))) {
      return full;
    }
  }
  return {};
}

/// Clients may name a group with any bytes, and one label that is no UTF-8 fails the whole scrape.
void append_escaped(std::string& out, std::string_view bytes, bool quoted) {
  const auto is_plain = [](unsigned char c) { return c > '"' && c < 0x80 && c != '\\'; };
  if (std::all_of(bytes.begin(), bytes.end(), is_plain)) {
    out += bytes;
    return;
  }
  for (const char c : escape_non_utf8(bytes)) {
    if (c == '\n' || c == '\\' || (quoted && c == '"')) {
      out += '\\';
    }
    out += c == '\n' ? 'n' : c;
  }
}

std::string sample_text(double value) {
  if (std::isnan(value)) {
    return "NaN";
  }
  if (std::isinf(value)) {
    return value > 0 ? "+Inf" : "-Inf";
  }
  const bool whole = std::abs(value) < 1e15 && value == std::trunc(value);
  return whole ? std::to_string(static_cast<std::int64_t>(value)) : fmt::format("{}", value);
}

/// @param bound  of a histogram's bucket
void append_sample(std::string& out,
                   const tenon_metric& metric,
                   std::string_view suffix,
                   double value,
                   std::string_view bound = {}) {
  out.append(plugin::text(metric.name)).append(suffix);
  char separator = '{';
  const auto label = [&](std::string_view key, std::string_view text) {
    out += std::exchange(separator, ',');
    out += key;
    out += '=';
    out += '"';
    append_escaped(out, text, true);
    out += '"';
  };
  for (const tenon_kv& pair : std::span(metric.labels, metric.label_count)) {
    label(plugin::text(pair.key), plugin::text(pair.value));
  }
  if (!bound.empty()) {
    label("le", bound);
  }
  out.append(separator == ',' ? "} " : " ").append(sample_text(value)).push_back('\n');
}

void append_histogram(std::string& out, const tenon_metric& metric) {
  std::string buckets;
  double count = 0;
  for (std::size_t i = 0; i <= metric.bound_count; ++i) {
    count += static_cast<double>(metric.counts[i]);
    const std::string bound = i < metric.bound_count ? sample_text(metric.bounds[i]) : "+Inf";
    append_sample(buckets, metric, "_bucket", count, bound);
  }
  append_sample(out, metric, "_count", count);
  append_sample(out, metric, "_sum", metric.value);
  out += buckets;
}

std::string family_heading(const tenon_metric& metric) {
  const std::string_view name = plugin::text(metric.name);
  std::string out;
  if (const std::string_view help = plugin::text(metric.help); !help.empty()) {
    out = fmt::format("# HELP {} ", name);
    append_escaped(out, help, false);
    out += '\n';
  }
  const std::string_view type = metric.kind == TENON_METRIC_COUNTER     ? "counter"
                                : metric.kind == TENON_METRIC_HISTOGRAM ? "histogram"
                                                                        : "gauge";
  return out + fmt::format("# TYPE {} {}\n", name, type);
}

}  // namespace

Result<Snapshot> Snapshot::take(const BrokerLink& broker,
                                std::uint32_t detail,
                                ExtraLabels labels) {
  Snapshot snapshot;
  snapshot.extra_labels_ = std::move(labels);
  const auto put = [](void* ctx, const tenon_metric* metric) noexcept {
    auto& self = *static_cast<Snapshot*>(ctx);
    try {
      self.add(*metric);
      if (plugin::text(metric->name) == "process_cpu_seconds_total") {
        self.add_threads(*metric);
      }
    } catch (const std::bad_alloc&) {
      self.out_of_memory_ = true;
    }
  };
  TENON_TRY(broker.metrics(detail, {sizeof(tenon_metric_sink), 0, &snapshot, put}));
  if (snapshot.out_of_memory_) {
    return Error{Errc::kNoMemory, "out of memory"};
  }
  return snapshot;
}

void Snapshot::Family::append(std::string_view text) {
  // The first piece grows by itself, because most families are small.
  if (pieces.back().size() + text.size() > kScrapePieceBytes) {
    pieces.emplace_back().reserve(kScrapePieceBytes);
  }
  pieces.back() += text;
}

void Snapshot::add(tenon_metric metric) {
  if (!extra_labels_.empty()) {
    labels_.assign(metric.labels, metric.labels + metric.label_count);
    for (const auto& [name, value] : extra_labels_) {
      const auto key_of = [](const tenon_kv& label) { return plugin::text(label.key); };
      if (std::ranges::count(labels_, std::string_view(name), key_of) == 0) {
        labels_.push_back({plugin::str(name), plugin::str(value)});
      }
    }
    metric.labels = labels_.data();
    metric.label_count = labels_.size();
  }
  if (const std::string_view with_unit = write(metric); !with_unit.empty()) {
    metric.name = plugin::str(with_unit);
    write(metric);
  }
}

void Snapshot::add_threads(tenon_metric metric) {
  std::vector<tenon_kv> labels(metric.labels, metric.labels + metric.label_count);
  labels.emplace_back();
  metric.name = plugin::str("tenon_process_thread_cpu_seconds_total");
  metric.help = plugin::str("User and system CPU time of one thread.");
  metric.labels = labels.data();
  metric.label_count = labels.size();
  for (const auto& [thread, seconds] : thread_cpu_seconds()) {
    labels.back() = {plugin::str("thread"), plugin::str(thread)};
    metric.value = seconds;
    add(metric);
  }
}

std::string_view Snapshot::write(const tenon_metric& metric) {
  const std::string_view name = plugin::text(metric.name);
  auto known = by_name_.find(name);
  if (known == by_name_.end()) {
    families_.push_back({.kind = metric.kind,
                         .with_unit = name_with_unit(name),
                         .pieces = {family_heading(metric)}});
    known = by_name_.emplace(name, families_.size() - 1).first;
  }
  Family& family = families_[known->second];
  if (family.kind != metric.kind) {
    return {};  // two plug-ins mean different things by one name
  }
  lines_.clear();
  if (metric.kind == TENON_METRIC_HISTOGRAM) {
    append_histogram(lines_, metric);
  } else {
    append_sample(lines_, metric, "", metric.value);
  }
  family.append(lines_);
  return family.with_unit;
}

std::vector<std::string> Snapshot::exposition() && {
  std::vector<std::string> out;
  for (Family& family : families_) {
    std::ranges::move(family.pieces, std::back_inserter(out));
  }
  return out;
}

}  // namespace tenon::service_http
