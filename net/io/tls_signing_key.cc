#include "net/io/tls_signing_key.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <algorithm>
#include <array>
#include <memory>
#include <string>

#include "net/io/sha256.h"

namespace capstan::net {
namespace {

struct SigningMethod {
  std::string_view name;
  const char* key_type;  // null: a shared secret
  int curve_bits = 0;
};
constexpr auto kSigningMethods = std::to_array<SigningMethod>({
    {"RS256", "RSA"},
    {"RS384", "RSA"},
    {"RS512", "RSA"},
    {"PS256", "RSA"},
    {"PS384", "RSA"},
    {"PS512", "RSA"},
    {"ES256", "EC", 256},
    {"ES384", "EC", 384},
    {"ES512", "EC", 521},
    {"EdDSA", "ED25519"},
    {"HS256", nullptr},
    {"HS384", nullptr},
    {"HS512", nullptr},
});

using SigningKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;

// Calls a PEM_read_bio function. An encrypted key fails instead of prompting for a password.
template <class T>
T* read_signing_pem(ByteView text, T* (*read)(BIO*, T**, pem_password_cb*, void*)) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> input(
      BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free);
  T* result = input ? read(
                          input.get(), nullptr, [](char*, int, int, void*) { return -1; }, nullptr)
                    : nullptr;
  ERR_clear_error();
  return result;
}

// etcd also accepts a certificate.
SigningKey read_verification_key(ByteView text) {
  if (EVP_PKEY* key = read_signing_pem(text, PEM_read_bio_PUBKEY)) return {key, EVP_PKEY_free};
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      read_signing_pem(text, PEM_read_bio_X509), X509_free);
  return {certificate ? X509_get_pubkey(certificate.get()) : nullptr, EVP_PKEY_free};
}

std::string signing_digest(ByteView bytes) {
  Sha256 digest;
  digest.add(bytes);
  return digest.take();
}

}  // namespace

Result<std::string> signing_key_identity(std::string_view method, ByteView private_key,
                                         ByteView public_key) {
  const auto* known = std::ranges::find(kSigningMethods, method, &SigningMethod::name);
  if (known == kSigningMethods.end()) {
    return fail(ErrorCode::kInvalid,
                "sign-method must be EdDSA, or RS, PS, ES or HS followed by 256, 384 or 512");
  }
  if (private_key.empty()) return fail(ErrorCode::kInvalid, "the priv-key file is empty");
  if (known->key_type == nullptr) return signing_digest(private_key);

  const SigningKey key(read_signing_pem(private_key, PEM_read_bio_PrivateKey), EVP_PKEY_free);
  if (!key) return fail(ErrorCode::kInvalid, "priv-key is not an unencrypted PEM private key");
  if (EVP_PKEY_is_a(key.get(), known->key_type) != 1 ||
      (known->curve_bits != 0 && EVP_PKEY_get_bits(key.get()) != known->curve_bits)) {
    return fail(ErrorCode::kInvalid, "priv-key is not a key for " + std::string(method));
  }
  if (!public_key.empty()) {
    const SigningKey other = read_verification_key(public_key);
    const bool matches = other && EVP_PKEY_eq(key.get(), other.get()) == 1;
    ERR_clear_error();
    if (!matches) return fail(ErrorCode::kInvalid, "pub-key is not the public key of priv-key");
  }
  unsigned char* der = nullptr;
  const int size = i2d_PUBKEY(key.get(), &der);
  if (size <= 0) return fail(ErrorCode::kInvalid, "priv-key has no public part");
  std::string identity =
      signing_digest({reinterpret_cast<const char*>(der), static_cast<std::size_t>(size)});
  OPENSSL_free(der);
  return identity;
}

}  // namespace capstan::net
