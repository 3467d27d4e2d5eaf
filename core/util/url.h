// The URLs of listeners and members, as etcd writes them.
//
// A Unix socket is a HostPort whose host is "unix:PATH" and whose port is 0. Every listener and
// client that takes a host and a port therefore also takes a socket.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/host_port.h"

namespace capstan {

HostPort unix_socket(std::string_view path);
// Returns nullopt for a network host.
std::optional<std::string_view> socket_path(std::string_view host);
// The name that a server's certificate must cover. For a socket this is the file name without a
// port, so unixs://localhost:2379 requires a certificate for localhost.
std::string certificate_host(const std::string& host);

// Ignores case and takes localhost for 127.0.0.1. Unlike normal(), it keeps ::1 apart.
bool same_address(const HostPort& a, const HostPort& b);

struct Url : HostPort {
  bool tls = false;
  friend auto operator<=>(const Url&, const Url&) = default;
};
// Accepts http://HOST:PORT, https://HOST:PORT, unix://PATH and unixs://PATH.
std::optional<Url> url_of(std::string_view text);
std::string url_text(const Url& url);

// The addresses at which a member accepts peer connections. The base class is the first address.
//
// Member::peer holds one of two text forms:
//
//   10.0.0.1:2380                                  one address, with the cluster's usual scheme
//   https://10.0.0.1:2380,unix:///run/peer.sock    a list of URLs; requires cluster version 2
class PeerUrls : public HostPort {
 public:
  PeerUrls() = default;
  PeerUrls(HostPort address) : HostPort(std::move(address)) {}
  PeerUrls(std::string name, int number) : HostPort{std::move(name), number} {}
  // Sorts `urls`, which must not be empty. Network addresses precede sockets.
  explicit PeerUrls(std::vector<Url> urls);

  const std::vector<Url>& list() const { return list_; }  // empty in the first form
  // Both forms as URLs. `usual_tls` selects the scheme of the first form.
  std::vector<Url> urls(bool usual_tls) const;
  // The first form, if it can express these URLs.
  PeerUrls shortened(bool usual_tls) const;
  bool overlaps(const PeerUrls& other) const;

  friend bool operator==(const PeerUrls&, const PeerUrls&) = default;

 private:
  std::vector<Url> list_;
};
std::optional<PeerUrls> peer_urls_of(std::string_view text);
std::string to_text(const PeerUrls& peer);

inline bool is_url_list(std::string_view peer) { return peer.contains("://"); }
// Whether two values of Member::peer have an address in common.
bool peers_overlap(std::string_view a, std::string_view b);

}  // namespace capstan
