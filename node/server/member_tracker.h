// Keeps the bootstrap record and the peer transport in step with the node's lifecycle, and reports
// changes of the membership.
#pragma once

#include <cstdint>
#include <future>
#include <optional>
#include <string>

#include "net/peer/peer_transport.h"
#include "node/machine/machine.h"
#include "node/machine/save_retry.h"
#include "node/startup/start.h"

namespace capstan::node {

class MemberTracker {
 public:
  // `plan` outlives the tracker.
  explicit MemberTracker(StartPlan& plan) : plan_(plan) {}

  // Stores the bootstrap record. Errors: those of complete_bootstrap().
  Status begin(const Identity& identity, const Machine& machine);
  net::PeerOptions peer_options(const Identity& identity, const Machine& machine) const;

  // Call this after each turn. Returns true on the first call and after each membership change.
  bool update(const Machine& machine, net::PeerTransport& peers, Micros now);

 private:
  // Writes in the background, and retries after a failure.
  void store_record(Micros now);

  StartPlan& plan_;
  const ServeConfig& config_ = plan_.config;
  bool has_record_ = false;
  SaveRetry retry_{"bootstrap_not_stored", Level::kWarn};
  std::future<Status> write_;
  std::optional<std::uint64_t> members_version_;
};

}  // namespace capstan::node
