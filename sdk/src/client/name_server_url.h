// The list of name servers from an HTTP end point (spec: client §1.4).
#pragma once

#include "tenon/base/http_url.h"
#include "tenon/sdk/result.h"

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::sdk {

using tenon::HttpUrl;

/// @return kInvalidArgument for anything but "http[s]://host[:port][/path]"
Result<HttpUrl> parse_http_url(std::string_view url);

/// Where a Location header leads from `from`.
/// @return kBadAnswer if that is no such URL, or leads from https to http
Result<HttpUrl> redirected(const HttpUrl& from, std::string_view location);

/// The URL that Java clients of this unit ask.
std::string url_of_unit(std::string url, std::string_view unit_name);

/// The first line of the body, without blanks around it. Follows five redirects at most; https trusts
/// the system's authorities. Blocks at most so long, but for the look-up of the host's name, which has
/// the time limits of the system. Thread: any.
/// @return kConnect, kTimeout, kBadAnswer or kRefused
Result<std::string> fetch_first_line(const std::string& url, std::chrono::milliseconds timeout);

}  // namespace tenon::sdk
