// Keeps the bootstrap record and the peer transport in step with the node's lifecycle, and reports
// changes of the membership.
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
  LifecycleConfig lifecycle_config(const Identity& identity) const;
  // Stores the bootstrap record. A restored directory, or one from release 0.1.0, has none. It
  // needs either a stored membership or the flags of its first start; otherwise this is kMismatch.
  Status begin(const Identity& identity, const Machine& machine);
  net::PeerOptions peer_options(const Identity& identity, const Machine& machine) const;

  // Call this after each turn. Returns true on the first call and after each membership change.
  bool update(const Machine& machine, net::PeerTransport& peers, Micros now);

 private:
  const ServeConfig& config_;
  Bootstrap bootstrap_;
  std::optional<std::uint64_t> members_version_;
};

}  // namespace capstan::node
