#include "net/peer/peer_certificates.h"

#include <algorithm>
#include <optional>

#include "core/util/url.h"

namespace capstan::net {
namespace {

constexpr Micros kNameRefresh = 1 * kSecond;
constexpr std::size_t kCachedNamesMax = 1024;
constexpr std::size_t kNamesPerCertificateMax = 32;

}  // namespace

PeerCertificateCheck::Verdict PeerCertificateCheck::check(
    const TcpStream& stream, const std::vector<std::string>& member_hosts) {
  const CertificateHosts hosts = stream.certificate_hosts();
  const std::optional<HostPort> source = address_of(stream.remote());
  if ((hosts.names.empty() && !hosts.has_addresses) || socket_path(stream.remote())) {
    return Verdict::kAccepted;
  }
  if (!source) return Verdict::kRejected;
  // A dual-stack listener reports IPv4 clients as ::ffff:a.b.c.d.
  const bool mapped = source->host.starts_with("::ffff:") && source->host.contains('.');
  const std::string address = source->host.substr(mapped ? source->host.rfind(':') + 1 : 0);
  const auto covers = [&](const std::string& host) { return stream.certificate_covers(host); };
  if (covers(address) || std::ranges::any_of(member_hosts, covers)) return Verdict::kAccepted;

  Verdict verdict = Verdict::kRejected;
  for (std::size_t i = 0; i < std::min(hosts.names.size(), kNamesPerCertificateMax); ++i) {
    if (hosts.names[i].contains('*')) continue;
    const Name& name = look_up(hosts.names[i]);
    if (name.addresses.contains(address)) return Verdict::kAccepted;
    if (!name.resolved) verdict = Verdict::kResolving;
  }
  return verdict;
}

const PeerCertificateCheck::Name& PeerCertificateCheck::look_up(const std::string& name) {
  if (names_.size() >= kCachedNamesMax && !names_.contains(name)) names_.clear();
  Name& entry = names_[name];
  const Micros now = loop_.now().monotonic;
  if (now < entry.refresh_at) return entry;
  entry.refresh_at = now + kNameRefresh;
  resolver_.resolve(name, alive_, [this, name](const Resolved& found) {
    Name& cached = names_[name];
    cached.resolved = true;
    cached.addresses.clear();
    if (!found) return;
    for (const sockaddr_storage& address : *found) cached.addresses.insert(ip_text(address));
  });
  return entry;
}

}  // namespace capstan::net
