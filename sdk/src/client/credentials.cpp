#include "tenon/sdk/credentials.h"

#include "client/errors.h"

#include "tenon/base/properties.h"
#include "tenon/base/text.h"
#include "tenon/config/toml.h"
#include "tenon/proto/json.h"

#include <boost/algorithm/string/replace.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <optional>
#include <string_view>
#include <utility>

namespace tenon::sdk {
namespace {

constexpr std::size_t kCredentialsFileMaxBytes = 1u << 20;
constexpr std::array kCredentialKeys{std::pair{"accessKey", &Credentials::access_key},
                                     std::pair{"secretKey", &Credentials::secret_key},
                                     std::pair{"securityToken", &Credentials::security_token}};

/// A value of YAML, TOML or properties. In quotes it is a string of TOML, as YAML's are too.
std::optional<std::string> credential_value(const std::string& text) {
  if (!text.starts_with('"') && !text.starts_with('\'')) {
    // A comment needs a blank in front: secrets may contain the character.
    return std::string(trim_blanks(text.substr(0, std::min(text.find(" #"), text.find("\t#")))));
  }
  const auto root = config::parse_toml("v = " + text, "");
  return root ? std::optional(std::get<std::string>(root.value().find("v")->value)) : std::nullopt;
}

/// The parsers' own errors are not passed on, because they quote the text.
tenon::Result<Credentials> parse_credentials(const std::string& text) {
  Credentials out;
  if (trim_blanks(text).starts_with('{')) {
    const auto document = proto::JsonDocument::parse_body(text);
    if (!document) {
      return tenon::Error{tenon::Errc::kInvalid, "it begins with {, but is not JSON"};
    }
    for (const auto& [key, member] : kCredentialKeys) {
      out.*member = document.value().root()[key].text().value_or("");
    }
    return out;
  }
  // The three formats agree on lines of a name and a value. As in YAML, only quotes have escapes.
  for (Property& line : parse_java_properties(boost::replace_all_copy(text, "\\", "\\\\"))) {
    std::erase_if(line.name, [](char c) { return c == '"' || c == '\''; });
    for (const auto& [key, member] : kCredentialKeys) {
      if (!proto::same_member_name(line.name, key)) {
        continue;
      }
      const auto value = credential_value(line.value);
      if (!value) {
        return tenon::Error{tenon::Errc::kInvalid,
                            fmt::format("line {}: check the quotes and backslashes of {}, and save "
                                        "the file as UTF-8",
                                        line.line,
                                        key)};
      }
      out.*member = *value;
    }
  }
  return out;
}

std::string variable(const char* name) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe) nobody changes the environment of a running program
  const char* text = std::getenv(name);
  return text == nullptr ? std::string() : text;
}

}  // namespace

Result<Credentials> Credentials::from_file(const std::string& path) {
  const auto unreadable = [](const std::string& cause) {
    return make_error(Errc::kInvalidArgument, "the credentials are not readable: " + cause);
  };
  const auto text = load_text(path, kCredentialsFileMaxBytes, IfNotUtf8::kKeep);
  if (!text) {
    return unreadable(text.error().detail);
  }
  auto parsed = parse_credentials(text.value());
  if (!parsed) {
    return unreadable(path + ": " + parsed.error().detail);
  }
  Credentials out = std::move(parsed).value();
  for (const auto& [key, member] : kCredentialKeys) {
    if (!is_utf8(out.*member)) {
      return unreadable(fmt::format("{}: {} is not UTF-8; save the file as UTF-8", path, key));
    }
  }
  if (out.access_key.empty() || out.secret_key.empty()) {
    return make_error(Errc::kInvalidArgument, "accessKey and secretKey are not both in " + path);
  }
  return out;
}

Result<Credentials> Credentials::from_environment() {
  Credentials out;
  out.access_key = variable("TENON_ACCESS_KEY");
  out.secret_key = variable("TENON_SECRET_KEY");
  out.security_token = variable("TENON_SECURITY_TOKEN");
  if (out.access_key.empty() != out.secret_key.empty()) {
    return make_error(Errc::kInvalidArgument,
                      "TENON_ACCESS_KEY and TENON_SECRET_KEY must both be set");
  }
  if (const std::string file = variable("TENON_CREDENTIALS_FILE"); out.empty() && !file.empty()) {
    return from_file(file);
  }
  return out;
}

}  // namespace tenon::sdk
