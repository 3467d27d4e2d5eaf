// Turns a node's view of its links, its Raft log and its certificates into problems, each with a
// cause and a next step. It does no I/O. The status, /readyz, client errors, the metrics and the
// server log all print these problems (node/server/problem_monitor.h).
//
// Invariants: every problem has a description and an action, or a peer's refusal that includes one.
// The most fundamental problem comes first.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "net/io/tls_context.h"
#include "net/peer/peer_transport.h"

namespace capstan::node {

enum class ProblemCause : std::uint8_t {
  kMajorityLost,
  kAddressTaken,
  kAddressUnreachable,
  kCertificateExpired,
  kPeerMismatch,
  kPeerUnresolved,
  kPeerNotListening,
  kPeerUnreachable,
  kPeerSilent,
  kPeerSlow,
  kCertificateExpiring,
};
// The labels of `capstan_problems`, and the events of the server log.
inline constexpr std::array<std::string_view, 11> kProblemCauseNames{
    "majority_lost", "address_taken",   "address_unreachable", "certificate_expired",
    "peer_mismatch", "peer_unresolved", "peer_not_listening",  "peer_unreachable",
    "peer_silent",   "peer_slow",       "certificate_expiring"};

struct Diagnosis {
  ProblemCause cause;
  std::string subject;  // a member's address or a flag; empty: the node itself
  std::string description, action;
  bool fails_readiness = false;

  std::string text() const { return description + (action.empty() ? "." : ". " + action + '.'); }
};

struct Observations {
  struct Peer {
    std::string name;
    HostPort address;
    net::PeerState link;
  };
  std::string name = {};
  HostPort advertised = {};
  std::string listeners = {};  // the peer listeners, as text
  net::OwnAddress own_address = {};
  bool expects_peers = false;  // it has other members, or was started with --join
  std::vector<Peer> peers = {};
  Micros election_timeout = 0;  // 0: the node has no Raft log
  // The voters that have lost their Raft log, if the others are too few for a quorum.
  std::vector<std::string> lost_majority = {};
  bool has_lost_log = false;  // this node; its list of voters may then be outdated
  std::vector<net::CertificateExpiry> certificates = {};
  Micros wall = 0;
};

std::vector<Diagnosis> diagnose(const Observations& seen);

}  // namespace capstan::node
