#include "net/io/tls_self_signed.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <set>
#include <sstream>
#include <system_error>
#include <utility>

#include "core/util/check.h"
#include "net/io/tls_internal.h"

namespace capstan::net {
namespace {

constexpr long kClockSkewSeconds = 3600;
constexpr int kSerialBits = 127;

std::string pem_file_text(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return std::move(text).str();
}

bool is_usable_pair(const SelfSigned& pair) {
  const auto open = [](const std::string& text) {
    return BioPtr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
  };
  const auto no_password = [](char*, int, int, void*) { return -1; };
  const CertificatePtr certificate(
      PEM_read_bio_X509(open(pair.certificate).get(), nullptr, no_password, nullptr));
  const KeyPtr key(PEM_read_bio_PrivateKey(open(pair.key).get(), nullptr, no_password, nullptr));
  const bool usable = certificate && key &&
                      X509_check_private_key(certificate.get(), key.get()) == 1 &&
                      X509_cmp_current_time(X509_get0_notBefore(certificate.get())) < 0 &&
                      X509_cmp_current_time(X509_get0_notAfter(certificate.get())) > 0;
  ERR_clear_error();
  return usable;
}

void add_alternative_names(X509* certificate, const std::set<std::string>& hosts) {
  const NamesPtr names(GENERAL_NAMES_new());
  for (const std::string& host : hosts) {
    GENERAL_NAME* const name = GENERAL_NAME_new();
    if (ASN1_OCTET_STRING* const address = a2i_IPADDRESS(host.c_str())) {
      GENERAL_NAME_set0_value(name, GEN_IPADD, address);
    } else {
      ASN1_IA5STRING* const text = ASN1_IA5STRING_new();
      ASN1_STRING_set(text, host.data(), static_cast<int>(host.size()));
      GENERAL_NAME_set0_value(name, GEN_DNS, text);
    }
    sk_GENERAL_NAME_push(names.get(), name);
  }
  X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, X509V3_ADD_DEFAULT);
}

CertificatePtr self_signed_certificate(EVP_PKEY* key, const std::vector<std::string>& hosts,
                                       int days) {
  CertificatePtr made(X509_new());
  X509* const certificate = made.get();
  X509_set_version(certificate, X509_VERSION_3);
  const std::unique_ptr<BIGNUM, Releases<BN_free>> serial(BN_new());
  CAPSTAN_ASSERT(BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1);
  BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate));
  X509_gmtime_adj(X509_getm_notBefore(certificate), -kClockSkewSeconds);
  X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, nullptr);
  X509_set_pubkey(certificate, key);
  // Without a common name, the certificate cannot identify a user.
  X509_NAME* const subject = X509_get_subject_name(certificate);
  X509_NAME_add_entry_by_txt(subject, "O", MBSTRING_ASC,
                             reinterpret_cast<const unsigned char*>("capstan"), -1, -1, 0);
  X509_set_issuer_name(certificate, subject);
  for (const auto& [type, value] : {std::pair{NID_basic_constraints, "critical,CA:FALSE"},
                                    std::pair{NID_ext_key_usage, "serverAuth,clientAuth"}}) {
    const std::unique_ptr<X509_EXTENSION, Releases<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, nullptr, type, value));
    X509_add_ext(certificate, extension.get(), -1);
  }
  if (!hosts.empty()) add_alternative_names(certificate, {hosts.begin(), hosts.end()});
  CAPSTAN_ASSERT(X509_sign(certificate, key, EVP_sha256()) > 0);
  return made;
}

std::string pem_of(const auto& write) {
  const BioPtr out(BIO_new(BIO_s_mem()));
  CAPSTAN_ASSERT(write(out.get()) == 1);
  char* text = nullptr;
  const long size = BIO_get_mem_data(out.get(), &text);
  return {text, static_cast<std::size_t>(size)};
}

}  // namespace

SelfSigned find_or_generate_certificate(const std::string& directory,
                                        const std::vector<std::string>& hosts, int days) {
  SelfSigned pair{directory, pem_file_text(directory + "/cert.pem"),
                  pem_file_text(directory + "/key.pem"), true};
  if (is_usable_pair(pair)) return pair;
  const KeyPtr key(EVP_EC_gen("P-256"));
  CAPSTAN_ASSERT(key != nullptr);
  const CertificatePtr certificate = self_signed_certificate(key.get(), hosts, days);
  pair.certificate = pem_of([&](BIO* out) { return PEM_write_bio_X509(out, certificate.get()); });
  pair.key = pem_of([&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  pair.stored = false;
  ERR_clear_error();
  return pair;
}

// A pair that a crash has left incomplete is generated again, so the files need no sync.
Status store_certificate(const SelfSigned& pair) {
  namespace fs = std::filesystem;
  if (pair.stored) return {};
  std::error_code error;
  fs::create_directories(pair.directory, error);
  if (!error) fs::permissions(pair.directory, fs::perms::owner_all, error);
  for (const auto& [name, text] :
       {std::pair{"/key.pem", &pair.key}, std::pair{"/cert.pem", &pair.certificate}}) {
    if (error) break;
    std::ofstream out(pair.directory + name);
    fs::permissions(pair.directory + name, fs::perms::owner_read | fs::perms::owner_write, error);
    if (!error && !(out << *text << std::flush)) error = std::make_error_code(std::errc::io_error);
  }
  if (!error) return {};
  return fail(ErrorCode::kIo, "cannot store the generated certificate in " + pair.directory + ": " +
                                  error.message());
}

}  // namespace capstan::net
