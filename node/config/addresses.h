// Addresses as people write them: HOST[:PORT], and URLs as etcd does. What is wrong with one is
// said with its flag.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/util/host_port.h"
#include "core/util/url.h"
#include "node/config/options.h"

namespace capstan::node {

inline constexpr int kDefaultClientPort = 2379;

// Where a node takes clients.
using Endpoint = Url;
// HOST[:PORT], with http://, https://, or neither: then `tls` decides. Also a Unix socket's URL.
std::optional<Endpoint> endpoint_of(std::string text, bool tls = false);
// Of a member; nullopt when it has not said.
std::optional<Endpoint> client_address(const PeerStatus& member);

bool any_address(const std::string& host);  // 0.0.0.0 or ::
// " (localhost is 127.0.0.1)", for a sentence about two spellings of one address; else nothing.
std::string spelling_note(const std::string& written);

// What stands between separators, without blanks around it; nothing that is empty.
std::vector<std::string> split(std::string_view text, char by);

// What the URLs of a port must begin with, and the flags that decide it.
struct Scheme {
  bool tls;
  std::string_view port;  // kClientPort, kPeerPort
  std::string text() const { return tls ? "https://" : "http://"; }
  std::string flag(std::string_view name) const {
    return "--" + std::string(port) + std::string(name);
  }
};
// HOST[:PORT], :PORT, PORT, or a URL whose scheme matches `scheme`. An empty host means all
// interfaces in a listen flag and 127.0.0.1 elsewhere.
Checked<HostPort> parse_address(std::string_view flag, std::string_view text, int default_port,
                                const Scheme& scheme);
// http(s)://HOST:PORT, unix(s)://PATH or unix(s):PATH. TLS requires `scheme.tls`.
Checked<Url> parse_url(std::string_view flag, std::string_view url, const Scheme& scheme);
// What was said of `flag`, or its default, whose scheme follows the port's; none twice.
Checked<std::vector<Url>> parse_urls(const std::string& flag, const Parsed& parsed,
                                     const Scheme& scheme);
// The error for a plaintext URL where only TLS can work.
std::unexpected<UsageError> plaintext_error(std::string_view flag, std::string_view url,
                                            const Scheme& scheme);
// An address for an error message. localhost appears as 127.0.0.1.
std::string address_text(const HostPort& address);

}  // namespace capstan::node
