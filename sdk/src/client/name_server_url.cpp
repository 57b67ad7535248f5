#include "client/name_server_url.h"

#include "client/errors.h"

#include "tenon/net/http_get.h"

#include <algorithm>
#include <utility>

namespace tenon::sdk {
namespace {

constexpr int kRedirectsMax = 5;

Error url_failure(Errc code, const HttpUrl& url, const std::string& why) {
  return make_error(code, "name servers from " + url.host + ":" + url.port + ": " + why);
}

Result<net::HttpResponse> get_url(const HttpUrl& url, std::chrono::steady_clock::time_point end) {
  net::HttpRequest request{.host = url.host, .port = url.port, .target = url.path, .deadline = end};
  if (url.tls) {
    auto tls = net::TlsClient::create({});
    if (tls.has_error()) {
      return url_failure(Errc::kConnect, url, tls.error().detail);
    }
    request.tls = std::move(tls).value();
  }
  auto response = net::http_get(request);
  if (response.has_value()) {
    return std::move(response).value();
  }
  const tenon::Errc code = response.error().code;
  return url_failure(code == tenon::Errc::kTimeout   ? Errc::kTimeout
                     : code == tenon::Errc::kInvalid ? Errc::kBadAnswer
                                                     : Errc::kConnect,
                     url,
                     response.error().detail);
}

std::string first_line(std::string_view body) {
  constexpr std::string_view kBlanks = " \t\r";
  std::string_view line = body.substr(0, body.find('\n'));
  line.remove_prefix(std::min(line.find_first_not_of(kBlanks), line.size()));
  return std::string(line.substr(0, line.find_last_not_of(kBlanks) + 1));
}

}  // namespace

Result<HttpUrl> parse_http_url(std::string_view url) {
  if (auto parsed = HttpUrl::parse(url)) {
    return *std::move(parsed);
  }
  return make_error(Errc::kInvalidArgument,
                    "name_server_url must be http[s]://host[:port]/path: " + std::string(url));
}

Result<HttpUrl> redirected(const HttpUrl& from, std::string_view location) {
  const std::string scheme = from.tls ? "https:" : "http:";
  const bool numeric6 = from.host.find(':') != std::string::npos;
  const std::string origin =
      scheme + "//" + (numeric6 ? "[" + from.host + "]" : from.host) + ":" + from.port;
  const std::string path = from.path.substr(0, from.path.find('?'));
  std::string text(location.substr(0, location.find('#')));
  if (text.starts_with("//")) {
    text = scheme + text;
  } else if (text.starts_with('/')) {
    text = origin + text;
  } else if (text.starts_with('?')) {
    text = origin + path + text;
  } else if (text.find(':') >= text.find_first_of("/?")) {  // no scheme
    text = origin + path.substr(0, path.rfind('/') + 1) + text;
  }
  auto to = parse_http_url(text);
  if (location.empty() || !to || (from.tls && !to->tls)) {
    return url_failure(Errc::kBadAnswer,
                       from,
                       "redirect to \"" + std::string(location) + "\", which is no " +
                           (from.tls ? "https" : "http or https") + " URL");
  }
  return to;
}

std::string url_of_unit(std::string url, std::string_view unit_name) {
  if (!unit_name.empty()) {
    url += "-";
    url += unit_name;
    url += "?nofix=1";
  }
  return url;
}

Result<std::string> fetch_first_line(const std::string& text, std::chrono::milliseconds timeout) {
  auto url = parse_http_url(text);
  if (!url) {
    return std::move(url).error();
  }
  auto end = std::chrono::steady_clock::now() + timeout;
  for (int redirects = 0; redirects <= kRedirectsMax; ++redirects) {
    auto response = get_url(*url, end);
    if (!response) {
      return std::move(response).error();
    }
    end += response->resolving;
    const unsigned status = response->status;
    if (status == 200) {
      return first_line(response->body);
    }
    if (status != 301 && status != 302 && status != 303 && status != 307 && status != 308) {
      return url_failure(Errc::kRefused, *url, "HTTP status " + std::to_string(status));
    }
    url = redirected(*url, response->location);
    if (!url) {
      return std::move(url).error();
    }
  }
  return url_failure(
      Errc::kBadAnswer, *url, "more than " + std::to_string(kRedirectsMax) + " redirects");
}

}  // namespace tenon::sdk
