// Self-signed certificates for --auto-tls and --peer-auto-tls. They encrypt, but prove no identity.
#pragma once

#include <string>
#include <vector>

#include "core/util/result.h"

namespace capstan::net {

struct SelfSigned {
  std::string directory;         // holds cert.pem and key.pem
  std::string certificate, key;  // PEM
  bool stored = false;
};

// Returns the pair in `directory` if it is complete and has not expired. Otherwise it generates one
// for `hosts`. It writes nothing.
SelfSigned find_or_generate_certificate(const std::string& directory,
                                        const std::vector<std::string>& hosts, int days);
// Only the owner can read the key. Errors: kIo.
Status store_certificate(const SelfSigned& pair);

}  // namespace capstan::net
