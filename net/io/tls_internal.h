// What the tls_*.cc files share; nobody else includes it, so that OpenSSL stays here.
#pragma once

#include <openssl/ssl.h>
#include <sys/stat.h>

#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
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

// What tells a file from the one that was read: device, inode, size, and the times of the last
// modification and change in seconds and nanoseconds. Nullopt: there is no file.
using FileMark = std::optional<std::tuple<dev_t, ino_t, off_t, time_t, long, time_t, long>>;
using FileMarks = std::array<FileMark, 3>;

struct TlsContext::State {
  TlsOptions options;
  SslContextPtr ssl;
  FileMarks marks;  // of the files as they were last read, fit or not
  std::string failure;  // of the last reload; empty: it succeeded
  std::chrono::steady_clock::time_point retry_at;

  // What a new connection uses; reads the files again if they have changed or failed to load.
  SSL_CTX* fresh();
};

// The reason of the first error in OpenSSL's queue, which is emptied: "ee key too small".
std::string openssl_text();

}  // namespace capstan::net
