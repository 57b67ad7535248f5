// One [[txn_check.options.endpoint]]: which transactions it knows, and how it is called.
#pragma once

#include "exchange.h"

#include "tenon/net/http_get.h"
#include "tenon/plugin.hpp"

#include <chrono>
#include <set>
#include <stop_token>
#include <string>

namespace tenon::txn_http {

/// Thread: control for the constructor, which throws plugin::Failure; any otherwise.
class Target {
 public:
  Target(const plugin::Host& host, const plugin::Config& table);

  /// The URL without its query, which may hold a secret.
  const std::string& name() const noexcept { return name_; }
  bool knows(const tenon_half& half) const;
  /// Whether it knows each transaction that the other knows.
  bool covers(const Target& other) const;

  /// Makes one request and waits for its answer.
  Result<Answer> call(std::string_view question,
                      std::chrono::milliseconds timeout,
                      std::stop_token stop) const;

 private:
  using Names = std::set<std::string, std::less<>>;  ///< empty: all

  static Names read_names(const plugin::Config& table, std::string_view key);
  void read_url(const plugin::Config& table);
  /// The header with the token, if there is one. Reads the file, so that it may be replaced.
  Result<std::string> authorization() const;

  Names groups_;
  Names topics_;
  std::string token_;
  std::string token_file_;
  std::string name_{};
  net::HttpRequest request_{};
};

}  // namespace tenon::txn_http
