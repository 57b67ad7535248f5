#include "s3_bucket.h"

#include "shim.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <new>
#include <utility>

namespace tenon::archive {
namespace {

class S3Bucket final : public Bucket {
 public:
  /// @param prefix  empty, or ends in '/'
  S3Bucket(const shim::Options& options, std::string prefix)
      : bucket_(options.bucket),
        prefix_(std::move(prefix)),
        client_(shim::tenon_s3_open(&options), shim::tenon_s3_close) {}

  Result<> put(const std::string& name, std::string_view content) override {
    return request("put", name, shim::tenon_s3_put, content.data(), content.size());
  }

  Result<std::string> get(const std::string& name, std::uint64_t at, std::uint64_t bytes) override {
    constexpr std::uint64_t kObjectBytesMax = std::uint64_t{5} << 30;  // of one PUT
    if (bytes > kObjectBytesMax) {
      return Error{Errc::kCorrupt, name + " is too short"};
    }
    std::string content(bytes, '\0');
    TENON_TRY(request("get", name, shim::tenon_s3_get, at, content.data(), content.size()));
    return content;
  }

  Result<std::vector<ListedObject>> list(const std::string& prefix) override {
    std::vector<ListedObject> found;
    TENON_TRY(request("list", prefix, shim::tenon_s3_list, &collect, &found));
    // A web console marks a directory with an object of its name.
    std::erase_if(found, [whole = prefix_ + prefix](const ListedObject& one) {
      return !one.name.starts_with(whole);
    });
    for (ListedObject& one : found) {
      one.name.erase(0, prefix_.size());
    }
    return found;
  }

  Result<> remove(const std::string& name) override {
    return request("delete", name, shim::tenon_s3_delete);
  }

  void cancel() noexcept override { shim::tenon_s3_cancel(client_.get()); }

 private:
  static bool collect(void* found,
                      const char* key,
                      std::size_t key_bytes,
                      std::uint64_t bytes,
                      std::int64_t modified_ms) noexcept {
    try {
      static_cast<std::vector<ListedObject>*>(found)->push_back(
          {std::string(key, key_bytes), bytes, modified_ms});
      return true;
    } catch (const std::bad_alloc&) {
      return false;
    }
  }

  template <class Function, class... Args>
  Result<> request(std::string_view verb,
                   const std::string& name,
                   Function function,
                   Args... args) const {
    const std::string key = prefix_ + name;
    shim::Reason reason{};
    if (const std::int32_t status = function(client_.get(), key.c_str(), args..., &reason);
        status != 0) {
      return Error{static_cast<Errc>(status),
                   fmt::format("{} ({} s3://{}/{})", reason.data(), verb, bucket_, key)};
    }
    return ok();
  }

  const std::string bucket_;
  const std::string prefix_;
  const std::unique_ptr<shim::Client, void (*)(shim::Client*)> client_;
};

std::string environment_text(const char* name, const char* otherwise = "") {
  const char* const value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): nothing sets any
  return value != nullptr && *value != '\0' ? value : otherwise;
}

bool is_alphanumeric_or(std::string_view text, std::string_view others) {
  return std::ranges::all_of(text, [others](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           others.find(c) != std::string_view::npos;
  });
}

/// Takes the keys from the environment if the options have none. @return the session token
Result<std::string> resolve_credentials(BucketOptions& options) {
  const bool given = !options.access_key.empty() || !options.secret_key.empty();
  if (options.credentials == "role" && !given) {
    if (!environment_text("AWS_ENDPOINT_URL_STS", "https://").starts_with("https://")) {
      return Error{Errc::kInvalid, "AWS_ENDPOINT_URL_STS must begin with https://"};
    }
    return std::string();
  }
  if (!options.credentials.empty() && options.credentials != "keys") {
    return Error{Errc::kInvalid,
                 "credentials must be keys, or role without access_key and secret_key"};
  }
  std::string token;
  if (!given) {
    options.access_key = environment_text("AWS_ACCESS_KEY_ID");
    options.secret_key = environment_text("AWS_SECRET_ACCESS_KEY");
    token = environment_text("AWS_SESSION_TOKEN");
  }
  if (options.access_key.empty() || options.secret_key.empty()) {
    return Error{Errc::kInvalid,
                 "S3 needs access_key and secret_key, or AWS_ACCESS_KEY_ID and "
                 "AWS_SECRET_ACCESS_KEY in the environment, or credentials = \"role\""};
  }
  if (std::ranges::any_of(options.access_key + options.secret_key + token,
                          [](unsigned char c) { return std::isprint(c) == 0; })) {
    return Error{Errc::kInvalid,
                 "a key for S3 has a line break, or another character that is not printable ASCII"};
  }
  return token;
}

/// Puts the bucket into the endpoint's host name, or sets path_style where that cannot work.
Result<> resolve_endpoint(BucketOptions& options, const std::string& bucket) {
  // A wildcard certificate covers one label.
  options.path_style = options.path_style || !is_alphanumeric_or(bucket, "-");
  std::string& url = options.endpoint;
  if (url.empty()) {
    return ok();
  }
  url.erase(url.find_last_not_of('/') + 1);
  const bool has_scheme = url.starts_with("http://") || url.starts_with("https://");
  const std::string host = has_scheme ? url.substr(url.find('/') + 2) : "";
  if (host.empty() || !is_alphanumeric_or(host, "-._:[]")) {
    return Error{Errc::kInvalid, "the endpoint must be https://HOST[:PORT] or http://HOST[:PORT]"};
  }
  options.path_style = options.path_style || host.starts_with('[') ||
                       host.find_first_not_of("0123456789.:") == std::string::npos;
  if (!options.path_style) {
    url.insert(url.size() - host.size(), bucket + ".");
  }
  return ok();
}

}  // namespace

Result<std::unique_ptr<Bucket>> open_s3_bucket(BucketOptions options) {
  std::string path = options.location.substr(std::string_view("s3://").size());
  path.erase(path.find_last_not_of('/') + 1).push_back('/');
  const std::string bucket = path.substr(0, path.find('/'));
  if (bucket.empty() || !is_alphanumeric_or(path, "-._=/") ||
      path.find("//") != std::string::npos || path.find("./") != std::string::npos) {
    return Error{
        Errc::kInvalid,
        "the location must be s3://BUCKET[/PREFIX], with names of letters, digits and -._="};
  }
  if (options.region.empty()) {
    options.region = environment_text("AWS_REGION", "us-east-1");
  }
  if (!is_alphanumeric_or(options.region, "-_")) {
    return Error{Errc::kInvalid, "the region must be a name such as eu-central-1"};
  }
  TENON_TRY(const std::string token, resolve_credentials(options));
  TENON_TRY(resolve_endpoint(options, bucket));
  const shim::Options settled{bucket.c_str(),
                              options.endpoint.c_str(),
                              options.region.c_str(),
                              options.access_key.c_str(),
                              options.secret_key.c_str(),
                              token.c_str(),
                              options.path_style,
                              options.credentials == "role"};
  return std::unique_ptr<Bucket>(
      std::make_unique<S3Bucket>(settled, path.substr(bucket.size() + 1)));
}

}  // namespace tenon::archive
