// What the test of the real servers (tests/cluster/access/acl.py) cannot reach from loopback IPv4.
#include "tenon/proto/acl.h"

#include "account_file.h"
#include "accounts_text.h"
#include "address_pattern.h"

#include "tenon/base/text.h"
#include "tenon/host/interceptors.h"
#include "tenon/proto/message.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include <arpa/inet.h>

extern "C" const tenon_entry tenon_entry_auth_acl;

namespace tenon::acl {
namespace {

tenon_addr peer_at(const std::string& ip, std::uint16_t port) {
  const bool v6 = ip.find(':') != std::string::npos;
  tenon_addr peer{};
  peer.family = v6 ? 6 : 4;
  peer.port = port;
  REQUIRE(::inet_pton(v6 ? AF_INET6 : AF_INET, ip.c_str(), peer.ip) == 1);
  return peer;
}

bool matches(std::string_view pattern, const std::string& ip, std::uint16_t port = 1) {
  const auto parsed = AddressPattern::parse(pattern);
  REQUIRE(parsed.has_value());
  return parsed.value().matches(peer_at(ip, port));
}

TEST_CASE("address patterns cover IPv6 and IPv4 clients of an IPv6 socket") {
  CHECK(matches("::1", "::1"));
  CHECK(matches("FD00:0:0:0:0:0:0:000A", "fd00::a"));
  CHECK(matches("fd00::1-ff", "fd00::ff"));
  CHECK_FALSE(matches("fd00::1-ff", "fd00::100"));
  CHECK(matches("fd00::{1,2}:*", "fd00::2:ffff"));
  CHECK_FALSE(matches("fd00::{1,2}:*", "fd00::3:1"));
  CHECK(matches("10.0.0.*", "::ffff:10.0.0.7"));
  CHECK_FALSE(matches("10.0.0.*", "a00:7::"));
  CHECK_FALSE(matches("a00:7::", "10.0.0.7"));
  CHECK(matches("*", "fd00::1"));
  CHECK_FALSE(matches("*", "0.0.0.0", 0));
  for (const char* bad : {"10.0.*",
                          "10..0.1",
                          "10.0.0.9-1",
                          "10.0.0.{}",
                          "10.0.0.1:80",
                          "1::2::3",
                          "1:2:3:4::5:6:7:8",
                          "::10000"}) {
    CAPTURE(bad);
    CHECK(AddressPattern::parse(bad).has_error());
  }
}

TEST_CASE("a network covers exactly its addresses, of either family") {
  const auto covers = [](std::string_view network, const std::string& ip) {
    const auto parsed = AddressPattern::parse_network(network);
    REQUIRE(parsed.has_value());
    return parsed.value().covers(peer_at(ip, 0));
  };
  CHECK(covers("10.16.0.0/12", "10.31.255.255"));
  CHECK_FALSE(covers("10.16.0.0/12", "10.32.0.0"));
  CHECK_FALSE(covers("10.16.0.0/12", "10.15.255.255"));
  CHECK(covers("10.1.2.3/8", "::ffff:10.0.0.7"));
  CHECK(covers("::ffff:10.0.0.0/104", "10.9.9.9"));
  CHECK(covers("0.0.0.0/0", "203.0.113.9"));
  CHECK_FALSE(covers("0.0.0.0/0", "fd00::1"));
  CHECK(covers("fd00::/7", "fcff::1"));
  CHECK_FALSE(covers("fd00::/7", "fe00::"));
  CHECK(covers("fd00::1", "fd00::1"));
  CHECK_FALSE(covers("fd00::1", "fd00::2"));
  for (const char* bad : {"", "10.0.0.0/33", "10.0.0.0/", "10.0.*.*", "10.0/8", "::/129", "host"}) {
    CAPTURE(bad);
    CHECK(AddressPattern::parse_network(bad).has_error());
  }
}

/// The plug-in in a chain, with one account whose secret is "the-secret".
struct GuardedServer {
  explicit GuardedServer(const std::string& access_key) {
    std::string pattern = std::filesystem::temp_directory_path() / "tenon-acl-XXXXXX";
    REQUIRE(::mkdtemp(pattern.data()) != nullptr);
    folder = pattern;
    std::ofstream(file()) << "accounts: [{secretKey: the-secret, accessKey: " << access_key << "}]";
    options.set("file", {.value = file().string()});
    REQUIRE(registry->add_static(&tenon_entry_auth_acl).has_value());
    const host::PluginSpec slot{"tenon.auth.acl", {.options = &options}};
    REQUIRE(interceptors.load(*registry, {&slot, 1}).has_value());
  }
  ~GuardedServer() { std::filesystem::remove_all(folder); }

  std::filesystem::path file() const { return folder / "plain_acl.yml"; }

  bool admits(std::string_view access_key) const {
    proto::CommandView request;
    request.code = proto::RequestCode::kCheckClientConfig;
    request.fields.push_back({proto::kAclAccessKey, access_key});
    const std::string signature =
        proto::acl_signature("the-secret", {request.fields.data(), 1}, {});
    request.fields.push_back({proto::kAclSignature, signature});
    return !interceptors.chain()->before(request, {});
  }

  std::filesystem::path folder{};
  ConfigNode options{};
  std::unique_ptr<host::PluginRegistry> registry =
      host::PluginRegistry::create({.use_environment = false});
  host::Interceptors interceptors{};
};

TEST_CASE("exported accounts replace those of another server, in force and on disk") {
  const GuardedServer master("current");
  const GuardedServer replica("revoked");
  const std::string state = master.interceptors.export_state();
  const std::uint64_t first = replica.interceptors.state_version();
  for (std::size_t bytes = 1; bytes < state.size(); ++bytes) {
    CHECK(replica.interceptors.import_state(state.substr(0, bytes)).has_error());
  }
  CHECK(replica.interceptors.import_state("14:tenon.auth.acl1:[").has_error());
  CHECK(replica.interceptors.import_state("5:other1:[").has_value());
  CHECK(replica.admits("revoked"));
  CHECK(replica.interceptors.state_version() == first);

  for (int round = 0; round < 2; ++round) {
    REQUIRE(replica.interceptors.import_state(state).has_value());
    CHECK(replica.interceptors.state_version() == first + 1);
  }
  CHECK(replica.admits("current"));
  CHECK_FALSE(replica.admits("revoked"));
  CHECK(load_text(replica.file(), 1000).value() == load_text(master.file(), 1000).value());
}

TEST_CASE("imported accounts are in force even while they cannot be written") {
  const std::string state = GuardedServer("current").interceptors.export_state();
  const GuardedServer replica("revoked");
  std::filesystem::remove_all(replica.folder);
  CHECK(replica.interceptors.import_state(state).has_error());
  CHECK_FALSE(replica.admits("revoked"));
  std::filesystem::create_directory(replica.folder);
  CHECK(replica.interceptors.import_state(state).has_value());
  CHECK(std::filesystem::exists(replica.file()));
}

TEST_CASE("a change neither copies other accounts nor has a replica parse what it knows") {
  const GuardedServer server("current");
  AccountFile file(server.file(), {});
  REQUIRE(file.load(AccountFile::IfMissing::kFail).has_value());
  const auto grant = [](Accounts& all, const std::string& name, int topic) -> Result<> {
    const Account* const known = all.find(name);
    Account account = known != nullptr ? *known : Account{name, "pw"};
    account.policies.put(
        {{.resource = {true, Kind::kTopic, "t" + std::to_string(topic)}, .actions = kPub}});
    all.put(std::move(account));
    return ok();
  };
  const auto fill = [&](Accounts& all) -> Result<> {
    for (int i = 0; i < 200; ++i) {
      TENON_TRY(grant(all, "user's " + std::to_string(i), i));
      TENON_TRY(grant(all, "large", 2 * i));
    }
    return ok();
  };
  REQUIRE(file.change(fill, 1).has_value());
  for (const char* name : {"large", "new"}) {
    const SnapshotPtr before = file.current();
    REQUIRE(file.change([&](Accounts& all) { return grant(all, name, 201); }, 2).has_value());
    const SnapshotPtr after = file.current();
    CHECK(after->accounts.find("user's 7") == before->accounts.find("user's 7"));
    std::size_t parsed_bytes = 0;
    const auto replica =
        parse_changed_accounts(after->text, before->accounts, [&](const auto& text) {
          parsed_bytes += text.size();
          return parse_accounts(text);
        });
    CHECK(parsed_bytes < 250);
    CHECK(replica.value().find("large")->policies.entries().size() == 201);
    CHECK(replica.value().changed_since(parse_accounts(after->text).value()).by_key.empty());
  }
}

TEST_CASE("a chain is replaced as a whole, or not at all") {
  GuardedServer server("current");
  const host::PluginSpec without_file{"tenon.auth.acl", {}};
  CHECK(server.interceptors.load(*server.registry, {&without_file, 1}).has_error());
  CHECK(server.interceptors.controls_access());
  CHECK(server.admits("current"));
  CHECK(server.interceptors.load(*server.registry, {}).error().code == Errc::kUnsupported);
  CHECK(server.interceptors.controls_access());
  CHECK(server.admits("current"));
}

}  // namespace
}  // namespace tenon::acl
