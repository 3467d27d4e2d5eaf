#include "net/io/tls_policy.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <array>
#include <memory>

#include "net/io/tls_internal.h"

namespace capstan::net {
namespace {

constexpr auto kTls13Suites = std::to_array<std::string_view>(
    {"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"});

// OpenSSL knows more names, including suites without encryption or authentication.
constexpr auto kTls12Suites = std::to_array<std::string_view>({
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
});

constexpr auto kObsoleteSuites = std::to_array<std::string_view>(
    {"TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
     "TLS_ECDHE_RSA_WITH_RC4_128_SHA", "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
     "TLS_RSA_WITH_RC4_128_SHA"});

using RevocationListPtr = std::unique_ptr<X509_CRL, Releases<X509_CRL_free>>;

void add_serials(X509_CRL* list, std::set<std::string>& serials) {
  const auto* entries = X509_CRL_get_REVOKED(list);
  for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
    serials.emplace(bytes_in(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i))));
  }
}

}  // namespace

CipherSuiteKind cipher_suite_kind(std::string_view name) {
  if (std::ranges::count(kTls12Suites, name) > 0) return CipherSuiteKind::kTls12;
  if (std::ranges::count(kTls13Suites, name) > 0) return CipherSuiteKind::kTls13;
  if (std::ranges::count(kObsoleteSuites, name) > 0) return CipherSuiteKind::kObsolete;
  return CipherSuiteKind::kUnknown;
}

std::string openssl_cipher_list(const std::vector<std::string>& names, CipherSuiteKind kind) {
  std::string list;
  for (std::string name : names) {
    if (cipher_suite_kind(name) != kind) continue;
    if (name.ends_with("POLY1305")) name += "_SHA256";  // Go's older spelling
    if (!list.empty()) list += ':';
    list += OPENSSL_cipher_name(name.c_str());
  }
  return list;
}

Result<std::set<std::string>> revoked_serials(std::string_view file) {
  const BioPtr in(BIO_new_mem_buf(file.data(), static_cast<int>(file.size())));
  std::set<std::string> serials;
  bool valid = false;
  ERR_clear_error();
  if (file.contains("-----BEGIN ")) {
    while (
        const RevocationListPtr list{PEM_read_bio_X509_CRL(in.get(), nullptr, nullptr, nullptr)}) {
      add_serials(list.get(), serials);
      valid = true;
    }
    valid = valid && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  } else if (const RevocationListPtr list{d2i_X509_CRL_bio(in.get(), nullptr)}) {
    add_serials(list.get(), serials);
    valid = BIO_eof(in.get()) == 1;
  }
  ERR_clear_error();
  if (!valid) return fail(ErrorCode::kInvalid, "is not a revocation list in PEM or DER format.");
  return serials;
}

}  // namespace capstan::net
