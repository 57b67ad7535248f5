// What is served under which path, and to whom.
#pragma once

#include "api.h"
#include "broker_link.h"
#include "http_server.h"
#include "snapshot.h"

#include "tenon/plugin/host.hpp"

#include <optional>
#include <string>
#include <vector>

namespace tenon::service_http {

struct SiteOptions {
  bool console = true;
  bool writable = false;
  bool queue_metrics = true;
  bool protect_metrics = false;
  bool require_tls = false;
  bool loopback = true;              ///< the port is not reachable from other machines
  std::vector<std::string> hosts{};  ///< in lower case
  ExtraLabels labels{};
};

/// Thread: any.
class Site final : public HttpHandler {
 public:
  Site(const plugin::Host& host,
       const BrokerApi& api,
       KnownBrokers& known,
       const Recorder& recorder,
       SiteOptions options);

  std::optional<HttpResponse> respond_at_once(const HttpRequest& request) override;
  HttpResponse respond(const HttpRequest& request) override;

 private:
  HttpResponse route(const HttpRequest& request) const;
  Result<HttpResponse> metrics(const HttpRequest& request) const;
  Result<HttpResponse> api(const HttpRequest& request) const;
  Result<HttpResponse> run(const Endpoint& endpoint, const BrokerLink& broker, Arguments in) const;

  const plugin::Host& host_;
  const BrokerApi& api_;
  KnownBrokers& known_;
  const Recorder& recorder_;
  SiteOptions options_;
};

}  // namespace tenon::service_http
