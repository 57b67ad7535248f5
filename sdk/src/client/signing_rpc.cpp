#include "client/signing_rpc.h"

#include "client/decoded_request.h"

#include "tenon/proto/acl.h"
#include "tenon/proto/batch_codec.h"

#include <string>
#include <utility>

namespace tenon::sdk::detail {
namespace {

/// One request with the fields of the account and its signature.
class Signed {
 public:
  Signed(const net::RpcEncoder& encode, Credentials account)
      : account_(std::move(account)),
        request_(encode) {
    request_.add(proto::kAclAccessKey, account_.access_key);
    if (!account_.security_token.empty()) {
      request_.add(proto::kAclSecurityToken, account_.security_token);
    }
    // Access control is shown a compressed batch inflated.
    proto::BatchInflater inflater;
    const auto body =
        inflater.inflate(request_.view().body,
                         proto::batch_codec_of(request_.view()).value_or(proto::BatchCodec::kNone));
    signature_ = proto::acl_signature(
        account_.secret_key, request_.fields(), body ? body.value() : request_.view().body);
    request_.add(proto::kAclSignature, signature_);
  }
  void encode(std::string& out, std::int32_t opaque) const { request_.encode(out, opaque); }

 private:
  const Credentials account_;
  DecodedRequest request_;
  std::string signature_{};
};

class SigningRpc final : public net::RpcClient {
 public:
  SigningRpc(std::unique_ptr<net::RpcClient> inner, CredentialsSource source)
      : inner_(std::move(inner)),
        source_(std::move(source)) {}

  void call(std::string_view address,
            const net::RpcEncoder& encode,
            std::chrono::milliseconds timeout,
            net::RpcCallback done,
            std::size_t lane,
            std::chrono::milliseconds connect_wait) override {
    with_signature(encode, [&](const net::RpcEncoder& write) {
      inner_->call(address, write, timeout, std::move(done), lane, connect_wait);
    });
  }

  void call_here(std::string_view address,
                 const net::RpcEncoder& encode,
                 std::chrono::milliseconds timeout,
                 net::RpcCallback done,
                 std::size_t lane,
                 std::chrono::milliseconds connect_wait) override {
    with_signature(encode, [&](const net::RpcEncoder& write) {
      inner_->call_here(address, write, timeout, std::move(done), lane, connect_wait);
    });
  }

  void oneway(std::string_view address, const net::RpcEncoder& encode, std::size_t lane) override {
    with_signature(encode,
                   [&](const net::RpcEncoder& write) { inner_->oneway(address, write, lane); });
  }

  void oneway_within(std::string_view address,
                     const net::RpcEncoder& encode,
                     std::chrono::milliseconds connect_wait,
                     net::RpcCallback done,
                     std::size_t lane) override {
    with_signature(encode, [&](const net::RpcEncoder& write) {
      inner_->oneway_within(address, write, connect_wait, std::move(done), lane);
    });
  }

  void disconnect(std::string_view address) override { inner_->disconnect(address); }
  void stop() override { inner_->stop(); }

 private:
  template <class Send>
  void with_signature(const net::RpcEncoder& encode, const Send& send) const {
    Credentials account = source_();
    if (account.empty()) {
      send(encode);
      return;
    }
    const Signed request(encode, std::move(account));
    send([&request](std::string& out, std::int32_t opaque) { request.encode(out, opaque); });
  }

  const std::unique_ptr<net::RpcClient> inner_;
  const CredentialsSource source_;
};

}  // namespace

std::unique_ptr<net::RpcClient> sign_requests(std::unique_ptr<net::RpcClient> inner,
                                              CredentialsSource source) {
  return std::make_unique<SigningRpc>(std::move(inner), std::move(source));
}

}  // namespace tenon::sdk::detail
