// Tracks this node's place in its cluster: whether the cluster has formed, whether the peers accept
// the node, and when the membership changes. It keeps the bootstrap record up to date.
//
// Invariant: the cluster is reported as formed at most once, and never becomes unformed again.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "net/peer/peer_transport.h"
#include "node/machine/machine.h"
#include "node/server/bootstrap.h"

namespace capstan::node {

class MemberTracker {
 public:
  // Replaces the bootstrap settings in `config` with the stored ones. `config` outlives this.
  explicit MemberTracker(ServeConfig& config) : config_(config), bootstrap_(config) {}

  std::string new_address() const { return bootstrap_.new_address(); }
  // Stores the bootstrap record. A restored directory, or one from release 0.1.0, has none. It
  // needs either a stored membership or the flags of its first start; otherwise this is kMismatch.
  Status begin(const Identity& identity, const Machine& machine);
  net::PeerOptions peer_options(const Identity& identity, const Machine& machine) const;

  // Call this after each turn. It sets or clears the machine's rejection. Returns true on the first
  // call and after each membership change.
  bool update(Machine& machine, net::PeerTransport& peers, Micros now);

 private:
  // The cluster exists and stores its own member list.
  bool formed(const Machine& machine) const;
  std::optional<Refusal> rejection(const Machine& machine, const net::PeerTransport& peers) const;

  const ServeConfig& config_;
  Bootstrap bootstrap_;
  bool links_formed_ = false;
  std::optional<std::uint64_t> members_version_;
};

}  // namespace capstan::node
