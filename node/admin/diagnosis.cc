#include "node/admin/diagnosis.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/util/check.h"
#include "net/io/host_addresses.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

using DialKind = net::DialError::Kind;

constexpr Micros kExpiryWarning = kSecond * 30 * 24 * 3600;

std::optional<Diagnosis> diagnose_majority(const Observations& seen) {
  if (seen.lost_majority.empty()) return std::nullopt;
  return Diagnosis{ProblemCause::kMajorityLost, "",
                   "the Raft log has lost its majority with the data of " +
                       listed(seen.lost_majority) + ", so no leader can be elected",
                   std::string(seen.has_lost_log
                                   ? "If the members with data confirm this in capstan status, stop"
                                   : "Stop") +
                       " all nodes, and recover from the newest directory with capstan "
                       "restore-backup --from-data-dir, or restore a backup"};
}

std::optional<Diagnosis> diagnose_own_address(const Observations& seen) {
  using Leads = net::OwnAddress::Leads;
  if (!seen.expects_peers || seen.own_address.leads == Leads::kUnknown) return std::nullopt;
  const auto is_remote = [](const HostPort& at) {
    return !net::is_loopback_host(at.host) && !any_address(at.host) && !socket_path(at.host);
  };
  bool has_link = false, has_remote_peer = false;
  std::vector<std::string> no_callback;
  for (const Observations::Peer& peer : seen.peers) {
    has_link = has_link || peer.link.connected;
    has_remote_peer = has_remote_peer || (is_remote(peer.address) && !peer.link.connected);
    if (peer.link.dial.kind == DialKind::kNoCallback) no_callback.push_back(peer.name);
  }
  const Leads leads = seen.own_address.leads;
  const std::string address = to_text(seen.advertised);
  const std::string opening =
      seen.name + " advertises " + address +
      (address == seen.listeners ? "" : " and listens on " + seen.listeners) + ", but ";
  const std::string restart = "Restart " + seen.name +
                              " with its real address in --listen, --join, --advertise or "
                              "--initial-advertise-peer-urls";
  if (leads == Leads::kOtherNode) {
    return Diagnosis{ProblemCause::kAddressTaken, "", opening + "another node answers there",
                     restart + ". To join the other node's cluster, use a new --name and directory",
                     !has_link};
  }
  const bool fails = leads == Leads::kNowhere || leads == Leads::kTlsFailure;
  const bool is_loopback = has_remote_peer && !is_remote(seen.advertised);
  Diagnosis found{ProblemCause::kAddressUnreachable, "", opening, restart};
  if (!no_callback.empty()) {
    found.description += listed(no_callback) + " cannot connect to the advertised address";
    // If the address is right, this is a partition, in which an AP node stays ready.
    found.fails_readiness = !has_link && (fails || is_loopback);
    if (!fails && !is_loopback) {
      found.action = "Check the firewall, the peer certificate, and that " + seen.advertised.host +
                     " is the same host on every member: getent hosts " + seen.advertised.host;
    }
  } else if (is_loopback) {
    found.description += "other hosts cannot use the advertised address";
  } else if (fails && !has_link) {
    found.description +=
        "it cannot reach itself at the advertised address (" + seen.own_address.error + ")";
    found.action += ", unless a router translates that address only for other hosts";
  } else {
    return std::nullopt;
  }
  return found;
}

std::optional<Diagnosis> diagnose_peer(const Observations& seen, const Observations::Peer& peer) {
  const std::string address = to_text(peer.address);
  const net::PeerState& link = peer.link;
  if (link.connected) {
    if (seen.election_timeout == 0 || link.least_round_trip < seen.election_timeout) return {};
    const Micros millis = link.least_round_trip / kMillisecond;
    return Diagnosis{
        ProblemCause::kPeerSlow, address,
        "the round trip to " + peer.name + " takes " + std::to_string(millis) +
            " ms, which exceeds the election timeout",
        "Restart every node with --election-timeout=" + std::to_string((millis / 200 + 1) * 1000)};
  }
  const std::string failure =
      seen.name + " cannot connect to " + peer.name + " at " + address + ": " + link.dial.text;
  switch (link.dial.kind) {
    case DialKind::kUnresolved:
      return Diagnosis{
          ProblemCause::kPeerUnresolved, address,
          seen.name + " cannot resolve the address of " + peer.name + ", " + address + ": " +
              link.dial.text,
          "Check the spelling and the name service: getent hosts " + peer.address.host};
    case DialKind::kNotListening:
      return Diagnosis{ProblemCause::kPeerNotListening, address, failure,
                       "Start " + peer.name + ", or check on its host where it listens: ss -ltn"};
    case DialKind::kUnreachable:
      return Diagnosis{ProblemCause::kPeerUnreachable, address, failure,
                       "Check the address, the host and the firewall: ping " + peer.address.host};
    case DialKind::kSilent:
      return Diagnosis{ProblemCause::kPeerSilent, address, failure,
                       "Check whether " + peer.name +
                           " is paused or overloaded, and which process has that port: ss -ltnp"};
    case DialKind::kNoCallback:
    case DialKind::kNone:
      break;
  }
  if (link.mismatch.empty()) return std::nullopt;
  const std::string refusal = link.mismatch.substr(0, link.mismatch.find_last_not_of('.') + 1);
  return Diagnosis{ProblemCause::kPeerMismatch, address, refusal, ""};
}

std::optional<Diagnosis> diagnose_certificate(const net::CertificateExpiry& expiry, Micros wall) {
  if (expiry.wall - wall > kExpiryWarning) return std::nullopt;
  const bool expired = expiry.wall < wall;
  // Open peer links outlast their certificates, so only the client port's decides readiness.
  return Diagnosis{
      expired ? ProblemCause::kCertificateExpired : ProblemCause::kCertificateExpiring, expiry.flag,
      "a certificate in " + expiry.flag + (expired ? " expired on " : " expires on ") + expiry.date,
      "Replace the file; no restart is needed", expired && expiry.flag == "--cert-file"};
}

}  // namespace

std::vector<Diagnosis> diagnose(const Observations& seen) {
  std::vector<Diagnosis> all;
  const auto add = [&all](std::optional<Diagnosis> found) {
    if (!found) return;
    CAPSTAN_ASSERT(!found->action.empty() || found->cause == ProblemCause::kPeerMismatch);
    all.push_back(*std::move(found));
  };
  add(diagnose_majority(seen));
  add(diagnose_own_address(seen));
  for (const Observations::Peer& peer : seen.peers) add(diagnose_peer(seen, peer));
  for (const auto& expiry : seen.certificates) add(diagnose_certificate(expiry, seen.wall));
  std::ranges::stable_sort(all, {}, &Diagnosis::cause);
  return all;
}

}  // namespace capstan::node
