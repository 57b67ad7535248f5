// tenon.interceptor/1. The options may name real accounts, so nothing here asks for a change.
#include "arguments.h"
#include "subject.h"

#include "tenon/host/thread_tag.h"

#include <functional>
#include <string>
#include <vector>

namespace tenon::kit {
namespace {

using InterceptorTable = host::Interface<tenon_interceptor>;

/// Requests of several codes: without fields, with usual, repeated, empty and huge ones.
class Requests {
 public:
  Requests() {
    using Texts = std::vector<std::string>;
    for (const Texts& texts :
         {Texts{},
          Texts{"topic", "Orders", "b", "Orders", "consumerGroup", "Billing"},
          Texts{"topic", "Orders", "topic", "", "", "", "AccessKey", "\377"},
          Texts{"b",
                "Orders",
                "e",
                "n/a",
                "queueId",
                "n/a",
                "i",
                "amount\1n/a\2",
                "properties",
                "amount\1n/a\2"},
          Texts{"topic", std::string(70'000, 'x'), "b", std::string(70'000, 'x')}}) {
      std::vector<tenon_kv>& fields = fields_.emplace_back();
      for (std::size_t i = 0; i < texts.size(); i += 2) {
        const tenon_str key = memory_.emplace_back(texts[i]).str();
        fields.push_back({key, memory_.emplace_back(texts[i + 1]).str()});
      }
      const tenon_bytes body = memory_.emplace_back(texts.empty() ? "" : "{\"clientID\":").bytes();
      for (const std::int32_t code :
           {10, 11, 33, 34, 36, 37, 52, 54, 105, 310, 320, 0, -1, INT32_MAX}) {
        const tenon_addr peer{
            {192, 0, 2, 1}, 40'000, static_cast<std::uint8_t>(code % 2 == 0 ? 4 : 6), 0, 0};
        all.push_back({sizeof(tenon_request), code, peer, fields.data(), fields.size(), body});
      }
    }
  }

  std::vector<tenon_request> all{};

 private:
  std::vector<GuardedBytes> memory_{};
  std::vector<std::vector<tenon_kv>> fields_{};
};

/// A refusal needs a remark, and a code that a client does not take for success.
bool passes(std::string_view function,
            const std::function<tenon_status(std::int32_t*, tenon_error*)>& call) {
  std::int32_t response_code = 1;
  host::ErrorBuffer error;
  const tenon_status status = call(&response_code, error.raw());
  require(status != TENON_PENDING, "{} returned PENDING, which lets the request pass", function);
  require(status != TENON_INTERNAL,
          "{} failed: {}; refuse a request with TENON_DENIED",
          function,
          error.raw()->buf);
  if (status < 0 && !(function == "serve" && status == TENON_UNSUPPORTED)) {
    require(error.raw()->buf[0] != '\0',
            "{} refused a request and did not say why; use tenon_fail()",
            function);
    require(response_code != 0,
            "{} refused a request with the response code 0, which is success",
            function);
  }
  return status >= 0;
}

bool passes_before(const InterceptorTable& t, const tenon_request& request) {
  return passes("before", [&](std::int32_t* code, tenon_error* err) {
    return t->before(t.self, &request, code, err);
  });
}

void follow_up(const Session& session, const InterceptorTable& t, const tenon_request& request) {
  const host::ThreadTag worker(TENON_AT_WORKER);
  if (t->before_message != nullptr && request.code >= 33 && request.code <= 37) {
    session.calling("before_message");
    for (const GuardedBytes& properties : sample_properties(session)) {
      const GuardedBytes topic(properties.bytes().len == 0 ? "" : "Orders");
      passes("before_message", [&](std::int32_t* code, tenon_error* err) {
        return t->before_message(t.self, &request, topic.str(), properties.bytes(), code, err);
      });
    }
  }
  if (t->serve != nullptr && (request.code == 52 || request.code == 54)) {
    session.calling("serve");
    Collector response;
    passes("serve", [&](std::int32_t* code, tenon_error* err) {
      return t->serve(t.self, &request, &response.sink, code, err);
    });
  }
}

void check_state(const Session& session, const InterceptorTable& t) {
  session.rule("recognises its own state");
  require(t->state_version != nullptr && t->export_state != nullptr && t->import_state != nullptr,
          "state_version, export_state and import_state come together or not at all");
  session.calling("state_version");
  const std::uint64_t version = t->state_version(t.self);
  Collector out;
  session.calling("export_state");
  t->export_state(t.self, &out.sink);
  require(out.pairs.size() == 1 && out.pairs[0].first.empty(),
          "export_state must put one value, with an empty key");
  const GuardedBytes state(out.pairs[0].second);
  const tenon_status status = session.succeed("import_state", [&](tenon_error* err) {
    return t->import_state(t.self, state.bytes(), err);
  });
  require(status == TENON_UNCHANGED,
          "import_state returned {} for the present state, not UNCHANGED",
          status_text(status));
  session.calling("state_version");
  require(t->state_version(t.self) >= version, "state_version went back");
}

}  // namespace

void check_interceptor(const Session& session) {
  session.rule("starts, with every required function");
  Subject subject(session);
  const InterceptorTable t = subject.interface<tenon_interceptor>(TENON_INTERCEPTOR_IID);
  subject.activate();

  session.rule("passes any request, or refuses it with a reason");
  const Requests requests;
  for (const tenon_request& request : requests.all) {
    const host::ThreadTag io(TENON_AT_IO);
    session.calling("before");
    if (passes_before(t, request)) {
      follow_up(session, t, request);
    }
  }

  session.rule("takes requests on several threads");
  session.concurrently("before", TENON_AT_IO, [&] {
    for (const tenon_request& request : requests.all) {
      passes_before(t, request);
    }
  });
  if (t->state_version != nullptr || t->export_state != nullptr || t->import_state != nullptr) {
    check_state(session, t);
  }
  finish_and_replace(session, subject);
}

}  // namespace tenon::kit
