// TLS for a port, for those who dial, or for both: certificate, key and authority, from files that
// may be replaced while the process runs.
//
// At each handshake the files are looked at (one stat each), and when one has changed, all
// are read again. New connections use the new ones; old connections stay as they are. Files that
// do not fit leave the last good ones in use, and are traced once as an error.
//
// An unusable revocation list is the exception: every certificate is rejected until it is repaired.
//
// There is no renegotiation, compression or resumption, so a changed CA applies to every new
// connection. The default ciphers are those that HTTP/2 requires (RFC 7540 9.2.2).
// OpenSSL is named in net/tls_*.cc and net/io/tls_internal.h only (and in net/io/sha256.cc).
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/util/limits.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "net/io/tls_policy.h"

namespace capstan::net {

// A PEM file as the user named it; what is wrong with it is said with the flag.
struct TlsFile {
  std::string flag;  // "--cert-file"
  std::string path;  // empty: not given
  std::string text = {};  // if not empty, it replaces the contents of the file
};

struct TlsOptions {
  TlsFile certificate;  // ours, with the chain behind it; a port must have one
  TlsFile key;          // of the certificate
  TlsFile authority;    // whose certificates we take; not given: the system's
  // A port asks for the other side's certificate and refuses who shows none of the authority's.
  bool demand_certificate = false;
  // Who dials takes any certificate if this is false.
  bool verify = true;
  // Application protocols (ALPN), the preferred first. A port takes the first of them that is
  // offered, and refuses who offers others only.
  std::vector<std::string> protocols;
  Micros handshake_timeout = kTlsHandshakeTimeout;  // from the connection to its end
  std::vector<std::string> listener_protocols = {};  // accepted besides `protocols`, never offered
  TlsFile client_certificate = {}, client_key = {};  // replace the pair on outgoing connections
  TlsFile revocations = {};                          // a certificate revocation list (CRL)
  TlsPolicy policy = {};
  TlsFile server_authority = {};  // trusted besides `authority`, only on outgoing connections
};

// When the first certificate of a file expires. A CA that had expired before its file was read
// counts only if the file has no valid one.
struct CertificateExpiry {
  std::string flag;
  Micros wall = 0;
  std::string date;  // the same time as text
};

class TlsContext {
 public:
  // Reads and checks the files.
  //   errors  kInvalid  a sentence that names the flag, the cause and the way out: unreadable, not
  //                     PEM, encrypted, key and certificate that do not fit, expired, too weak
  static Result<std::shared_ptr<TlsContext>> load(TlsOptions options);
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;

  const TlsOptions& options() const;
  // New connections use the files of `other`, and demand what it does.
  void follow(const TlsContext& other);
  // Reads changed files, and describes those that new connections use. It omits generated ones.
  const std::vector<CertificateExpiry>& expiries();

  // For net/tls_*.cc only.
  struct State;
  explicit TlsContext(std::unique_ptr<State> state);
  State& state() { return *state_; }

 private:
  std::unique_ptr<State> state_;
};

}  // namespace capstan::net
