// The rules that a TLS connection must meet besides a trusted certificate chain.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/result.h"

namespace capstan::net {

// The subject alternative names of a certificate.
struct CertificateHosts {
  std::vector<std::string> names;  // DNS names
  bool has_addresses = false;
};

enum class TlsVersion : std::uint8_t { k12, k13 };

struct TlsPolicy {
  TlsVersion version_min = TlsVersion::k12;
  TlsVersion version_max = TlsVersion::k13;
  // IANA names. A TLS version without a listed suite keeps its defaults.
  std::vector<std::string> cipher_suites = {};
  // If one of these lists has entries, the other side's certificate must match one.
  std::vector<std::string> allowed_common_names = {};
  std::vector<std::string> allowed_hosts = {};
  std::string allowed_flag = {};   // names the list in errors
  bool restricts_servers = false;  // the lists also apply to outgoing connections
};

enum class CipherSuiteKind : std::uint8_t {
  kUnknown,
  kObsolete,  // RC4 and 3DES, which etcd knows and OpenSSL has dropped
  kTls12,
  kTls13,
};
// Knows the names that etcd accepts.
CipherSuiteKind cipher_suite_kind(std::string_view name);
// The suites of one kind, in OpenSSL's syntax.
std::string openssl_cipher_list(const std::vector<std::string>& names, CipherSuiteKind kind);

// The serial numbers in one DER list or in any number of PEM lists, as big-endian bytes. As in
// etcd, the issuer, the signature and the expiry of a list are not checked.
//   errors  kInvalid
Result<std::set<std::string>> revoked_serials(std::string_view file);

}  // namespace capstan::net
