#include "native.h"

#include "validity.h"

#include "tenon/base/log.h"
#include "tenon/base/text.h"

#include <fmt/format.h>

#include <array>
#include <cstddef>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <openssl/decoder.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

namespace tenon::tls {
namespace {

using KeyPtr = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using CertificatePtr = std::unique_ptr<X509, decltype(&X509_free)>;
using BioPtr = std::unique_ptr<BIO, decltype(&BIO_free)>;

constexpr long kDaySec = 86'400;
constexpr std::size_t kPemMaxBytes = std::size_t{16} << 20;

Error bad_file(std::string_view what, const std::string& file, std::string_view reason) {
  ERR_clear_error();
  return {Errc::kInvalid, fmt::format("{} {}: {}", what, file, reason)};
}

/// Editors and pasting into YAML add what OpenSSL does not pass over: a byte order mark, indentation,
/// other ends of lines.
Result<std::string> read_pem(std::string_view what, const std::string& file) {
  if (std::error_code ignored; std::filesystem::is_directory(file, ignored)) {
    return bad_file(what, file, "is a directory");
  }
  // Tools write names in any encoding between the blocks.
  const Result<std::string> text = load_text(file, kPemMaxBytes, IfNotUtf8::kKeep);
  if (text.has_error() && text.error().code == Errc::kInvalid) {
    return bad_file(
        what, file, "is not in PEM format; convert it from DER, or from UTF-16 to UTF-8");
  }
  if (text.has_error()) {
    const int number = text.error().os_errno;
    return bad_file(
        what, file, number != 0 ? std::generic_category().message(number) : text.error().detail);
  }
  std::string pem;
  for (const std::string& line : split_list(text.value(), "\r\n")) {
    pem.append(line).append(line.starts_with("DEK-Info:") ? "\n\n" : "\n");
  }
  return pem;
}

Result<NativeContext> new_context(const SSL_METHOD* method) {
  ERR_clear_error();
  NativeContext context(SSL_CTX_new(method), SSL_CTX_free);
  if (!context) {
    return Error{Errc::kInvalid, "OpenSSL cannot be set up: " + take_error()};
  }
  if (SSL_CTX_get_min_proto_version(context.get()) < TLS1_2_VERSION) {
    SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  }
  // Without resumption every connection is checked against the files as they are now.
  SSL_CTX_set_options(context.get(), SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context.get(), 0);
  SSL_CTX_set_mode(context.get(), SSL_MODE_RELEASE_BUFFERS);
  return context;
}

/// RocketMQ's guide encrypts keys with RC4, which OpenSSL 3 has only in its legacy provider. That is
/// loaded into a library of its own, so that no connection can use it. Null if it is not installed.
OSSL_LIB_CTX* legacy_library() {
  static OSSL_LIB_CTX* const kLibrary = [] {
    OSSL_LIB_CTX* library = OSSL_LIB_CTX_new();
    if (library != nullptr && (OSSL_PROVIDER_load(library, "legacy") == nullptr ||
                               OSSL_PROVIDER_load(library, "default") == nullptr)) {
      OSSL_LIB_CTX_free(std::exchange(library, nullptr));
    }
    return library;
  }();
  return kLibrary;
}

struct PasswordPrompt {
  std::string_view password;
  bool asked = false;
};

KeyPtr decode_key(std::string_view pem, PasswordPrompt& prompt) {
  // Without a callback OpenSSL would ask on the terminal.
  const auto answer = [](char* out, int size, int /*writing*/, void* data) {
    auto& to = *static_cast<PasswordPrompt*>(data);
    to.asked = true;
    return static_cast<int>(to.password.copy(out, static_cast<std::size_t>(size)));
  };
  const BioPtr in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  return {in ? PEM_read_bio_PrivateKey(in.get(), nullptr, answer, &prompt) : nullptr,
          EVP_PKEY_free};
}

/// Traps: the decoder of encrypted keys takes its cipher from the thread's default library. With
/// that exchanged, OpenSSL never frees what it wraps a password callback in, so none is used.
KeyPtr decode_legacy_key(std::string_view pem, std::string_view password) {
  EVP_PKEY* key = nullptr;
  const BioPtr in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  OSSL_LIB_CTX* const before = OSSL_LIB_CTX_set0_default(legacy_library());
  OSSL_DECODER_CTX* const decoder = OSSL_DECODER_CTX_new_for_pkey(
      &key, "PEM", nullptr, nullptr, EVP_PKEY_KEYPAIR, legacy_library(), nullptr);
  if (in && decoder != nullptr &&
      OSSL_DECODER_CTX_set_passphrase(
          decoder, reinterpret_cast<const unsigned char*>(password.data()), password.size()) == 1) {
    // A call reads one block, and certificates may come first.
    for (std::size_t left = SIZE_MAX; key == nullptr && BIO_ctrl_pending(in.get()) < left;) {
      left = BIO_ctrl_pending(in.get());
      OSSL_DECODER_from_bio(decoder, in.get());
    }
  }
  OSSL_DECODER_CTX_free(decoder);
  OSSL_LIB_CTX_set0_default(before);
  return {key, EVP_PKEY_free};
}

/// The same key in the process's own library.
KeyPtr copy_of_key(const EVP_PKEY* key) {
  const std::unique_ptr<PKCS8_PRIV_KEY_INFO, decltype(&PKCS8_PRIV_KEY_INFO_free)> plain(
      EVP_PKEY2PKCS8(key), PKCS8_PRIV_KEY_INFO_free);
  return {plain ? EVP_PKCS82PKEY(plain.get()) : nullptr, EVP_PKEY_free};
}

Result<KeyPtr> read_key(const std::string& file, const std::string& password) {
  TENON_TRY(const std::string pem, read_pem("key", file));
  PasswordPrompt prompt{password};
  if (KeyPtr key = decode_key(pem, prompt)) {
    return key;
  }
  if (!prompt.asked) {
    return bad_file("key", file, "holds no private key in PEM format");
  }
  if (password.empty()) {
    return bad_file("key", file, "is encrypted, and key_password is not set");
  }
  if (legacy_library() == nullptr) {
    return bad_file("key",
                    file,
                    "cannot be decrypted with key_password, or its cipher needs OpenSSL's legacy "
                    "provider, which is not installed");
  }
  if (const KeyPtr old = decode_legacy_key(pem, password)) {
    if (KeyPtr key = copy_of_key(old.get())) {
      ERR_clear_error();
      return key;
    }
  }
  return bad_file("key", file, "cannot be decrypted with key_password");
}

/// The clients of a server fail on it, so that the server's own log would not show the cause.
void warn_if_invalid(const X509* certificate, const std::string& file) {
  const bool expired = X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0;
  if (expired || X509_cmp_current_time(X509_get0_notBefore(certificate)) > 0) {
    std::array<char, 256> subject{};
    X509_NAME_oneline(
        X509_get_subject_name(certificate), subject.data(), static_cast<int>(subject.size()));
    log_warn("net",
             "TLS certificate {} file=\"{}\" subject=\"{}\"",
             expired ? "has expired, renew it" : "is not valid yet, check the clock",
             file,
             subject.data());
  }
}

Result<std::vector<CertificatePtr>> read_certificates(std::string_view what,
                                                      const std::string& file) {
  TENON_TRY(const std::string pem, read_pem(what, file));
  const BioPtr in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  std::vector<CertificatePtr> all;
  ERR_clear_error();
  const auto no_password = [](char*, int, int, void*) { return 0; };
  while (X509* const next =
             in ? PEM_read_bio_X509_AUX(in.get(), nullptr, no_password, nullptr) : nullptr) {
    warn_if_invalid(all.emplace_back(next, X509_free).get(), file);
  }
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
    return bad_file(what, file, take_error());
  }
  if (all.empty()) {
    return bad_file(what, file, "holds no certificate in PEM format");
  }
  // OpenSSL decodes the extensions of a certificate at their first use, and orders that in a way
  // that ThreadSanitizer cannot see. This call decodes them before threads share the certificate.
  for (const CertificatePtr& one : all) {
    X509_check_purpose(one.get(), -1, 0);
  }
  ERR_clear_error();
  return all;
}

Result<> use_identity(SSL_CTX* context,
                      const std::string& certificate,
                      const std::string& key_file,
                      const std::string& password) {
  if (certificate.empty() || key_file.empty()) {
    return Error{Errc::kInvalid, "a certificate needs both its file and its key"};
  }
  TENON_TRY(const auto chain, read_certificates("certificate", certificate));
  for (const CertificatePtr& one : chain) {
    if (one == chain.front() ? SSL_CTX_use_certificate(context, one.get()) != 1
                             : SSL_CTX_add1_chain_cert(context, one.get()) != 1) {
      return bad_file("certificate", certificate, take_error());
    }
  }
  TENON_TRY(const KeyPtr key, read_key(key_file, password));
  const X509* leaf = SSL_CTX_get0_certificate(context);
  if (X509_check_private_key(leaf, key.get()) != 1) {
    return bad_file("key", key_file, "does not belong to the first certificate in " + certificate);
  }
  if (SSL_CTX_use_PrivateKey(context, key.get()) != 1) {
    return bad_file("key", key_file, take_error());
  }
  return ok();
}

/// Every certificate of the file is trusted, also one that is no root.
Result<> trust(SSL_CTX* context, const std::string& file) {
  TENON_TRY(const auto authorities, read_certificates("CA certificates", file));
  for (const CertificatePtr& one : authorities) {
    if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context), one.get()) != 1) {
      return bad_file("CA certificates", file, take_error());
    }
  }
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
  return ok();
}

/// An elliptic-curve key takes a millisecond to make, so that an I/O thread can do it.
Result<> use_self_signed(SSL_CTX* context) {
  const KeyPtr key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free);
  const CertificatePtr owner(X509_new(), X509_free);
  X509* const made = owner.get();
  const auto* const name = reinterpret_cast<const unsigned char*>("Tenon self-signed");
  if (!key || made == nullptr || X509_set_version(made, X509_VERSION_3) != 1 ||
      ASN1_INTEGER_set(X509_get_serialNumber(made), 1) != 1 ||
      X509_gmtime_adj(X509_getm_notBefore(made), -kDaySec) == nullptr ||
      X509_gmtime_adj(X509_getm_notAfter(made), 3650 * kDaySec) == nullptr ||
      X509_NAME_add_entry_by_NID(
          X509_get_subject_name(made), NID_commonName, MBSTRING_ASC, name, -1, -1, 0) != 1 ||
      X509_set_issuer_name(made, X509_get_subject_name(made)) != 1 ||
      X509_set_pubkey(made, key.get()) != 1 || X509_sign(made, key.get(), EVP_sha256()) == 0 ||
      SSL_CTX_use_cert_and_key(context, made, key.get(), nullptr, 1) != 1) {
    return Error{Errc::kInvalid, "no self-signed certificate: " + take_error()};
  }
  log_warn("net",
           "TLS uses a self-signed certificate, which clients cannot verify; set certificate and "
           "key in [tls]");
  return ok();
}

int select_http2(SSL* /*ssl*/,
                 const unsigned char** out,
                 unsigned char* out_size,
                 const unsigned char* offered,
                 unsigned offered_size,
                 void* /*data*/) {
  static constexpr unsigned char kOurs[] = {2, 'h', '2'};
  unsigned char* chosen = nullptr;
  if (SSL_select_next_proto(&chosen, out_size, kOurs, sizeof kOurs, offered, offered_size) !=
      OPENSSL_NPN_NEGOTIATED) {
    return SSL_TLSEXT_ERR_ALERT_FATAL;
  }
  *out = chosen;
  return SSL_TLSEXT_ERR_OK;
}

}  // namespace

Result<NativeContext> make_native(const ServerOptions& options) {
  TENON_TRY(NativeContext context, new_context(TLS_server_method()));
  if (options.http2) {
    SSL_CTX_set_alpn_select_cb(context.get(), select_http2, nullptr);
  }
  if (!options.client_ca.empty()) {
    TENON_TRY(trust(context.get(), options.client_ca));
    SSL_CTX_set_verify(
        context.get(), SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, note_authority);
  }
  if (options.certificate.empty() && options.key.empty()) {
    TENON_TRY(use_self_signed(context.get()));
  } else {
    TENON_TRY(use_identity(context.get(), options.certificate, options.key, options.key_password));
  }
  return context;
}

Result<NativeContext> make_native(const ClientOptions& options) {
  TENON_TRY(NativeContext context, new_context(TLS_client_method()));
  SSL_CTX_set_verify(
      context.get(), options.verify ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, note_authority);
  if (!options.ca_file.empty()) {
    TENON_TRY(trust(context.get(), options.ca_file));
  } else if (options.verify) {
    SSL_CTX_set_default_verify_paths(context.get());
  }
  if (!options.certificate_file.empty() || !options.key_file.empty()) {
    TENON_TRY(use_identity(
        context.get(), options.certificate_file, options.key_file, options.key_password));
  }
  return context;
}

std::string take_error() {
  const unsigned long code = ERR_peek_error();
  ERR_clear_error();
  if (ERR_SYSTEM_ERROR(code)) {
    return std::generic_category().message(ERR_GET_REASON(code));
  }
  const char* const reason = ERR_reason_error_string(code);
  return reason != nullptr ? reason : fmt::format("OpenSSL error {:#x}", code);
}

}  // namespace tenon::tls
