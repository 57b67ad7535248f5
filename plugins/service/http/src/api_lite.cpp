// Listing and deleting lite topics.
#include "api.h"

#include "tenon/ops/lite_topics.h"

#include <array>
#include <utility>

namespace tenon::service_http {
namespace {

ops::Result<> list_lite_topics(const ApiCall& call) {
  ops::LiteQuery query;
  TENON_TRY(query.topic, call.in.name("topic"));
  TENON_TRY(query.group, call.in.text("group"));
  TENON_TRY(query.from, call.in.text("from"));
  TENON_TRY(const auto waiting, call.in.flag("waiting"));
  TENON_TRY(const auto limit, call.in.number("limit", 1, ops::kLitePageMax));
  query.waiting = waiting.value_or(false);
  query.limit = limit ? static_cast<std::size_t>(*limit) : query.limit;
  TENON_TRY(const ops::LitePage page, ops::lite_topics(call.cluster, query));
  ops::write_lite_page(call.out, query, page);
  return ok();
}

ops::Result<> delete_lite_topics(const ApiCall& call) {
  TENON_TRY(const std::string topic, call.in.name("topic"));
  TENON_TRY(const auto names, call.in.texts("lite_topics"));
  TENON_TRY(ops::Plan plan, ops::plan_lite_deletion(call.cluster, topic, names));
  return run_plan(call, std::move(plan));
}

}  // namespace

std::span<const Endpoint> lite_endpoints() {
  static constexpr std::array kEndpoints{
      Endpoint{"lite-topics/list", list_lite_topics, "broker topic group from waiting limit"},
      Endpoint{
          "lite-topics/delete", delete_lite_topics, "broker topic lite_topics", Effect::kPlanned}};
  return kEndpoints;
}

}  // namespace tenon::service_http
