// What the tls_*.cc files share; nobody else includes it, so that OpenSSL stays here.
#pragma once

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>

#include "net/io/tls_context.h"

namespace capstan::net {

template <auto release>
struct Releases {
  template <class T>
  void operator()(T* what) const {
    release(what);
  }
};
using SslPtr = std::unique_ptr<SSL, Releases<SSL_free>>;
using SslContextPtr = std::unique_ptr<SSL_CTX, Releases<SSL_CTX_free>>;
using BioPtr = std::unique_ptr<BIO, Releases<BIO_free>>;
using CertificatePtr = std::unique_ptr<X509, Releases<X509_free>>;
using KeyPtr = std::unique_ptr<EVP_PKEY, Releases<EVP_PKEY_free>>;
using NamesPtr = std::unique_ptr<GENERAL_NAMES, Releases<GENERAL_NAMES_free>>;

inline std::string_view bytes_in(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<std::size_t>(ASN1_STRING_length(text))};
}

// What tells a file from the one that was read: device, inode, size, and the times of the last
// modification and change in seconds and nanoseconds. Nullopt: there is no file.
using FileMark = std::optional<std::tuple<dev_t, ino_t, off_t, time_t, long, time_t, long>>;
using FileMarks = std::array<FileMark, 6>;

struct SslContexts {
  SslContextPtr server, client;
  std::vector<CertificateExpiry> expiries;
};

// The contents of TlsOptions::revocations.
struct Revocations {
  FileMark mark;
  std::set<std::string> serials;
  std::string failure;  // why the file is unusable; empty: it was read
};

struct TlsContext::State {
  TlsOptions options;
  SslContexts ssl;
  std::optional<FileMarks> marks;  // of the files as they were last read, fit or not
  Revocations revocations;
  std::string failure;  // of the last reload; empty: it succeeded
  std::chrono::steady_clock::time_point retry_at;

  // What a new connection uses; reads the files again if they have changed or failed to load.
  const SslContexts& fresh();
  const Revocations& fresh_revocations();
};

// The reason of the first error in OpenSSL's queue, which is emptied: "ee key too small".
std::string openssl_text();

}  // namespace capstan::net
