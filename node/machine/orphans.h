// What a member alone had of a keyspace that returned to the log without it. Once it reads that, it
// goes through its copy of the group that ended, and tells the log what is beyond the outlines
// (ap/engine/left_out.h) that are kept there. What was refused or lost is compared again from the
// start: told is only what is not in them yet.
//
//   our cells ──┐
//   outlines  ──┴─► what is beyond ─► parked in the log, and the outlines grow ─► ... ─► the last
//
// The leader speaks for who was removed for good, and has the outlines forgotten when nobody needs
// them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "ap/engine/engine.h"
#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "cp/engine/engine.h"
#include "node/machine/orphan_report.h"
#include "node/machine/requests.h"

namespace capstan::node {

class Orphans {
 public:
  // The state of the last step of this member's report.
  enum class Completion : std::uint8_t { kNone, kPending, kApplied };

  // The engine outlives it.
  Orphans(cp::Engine& log, MemberId self) : log_(log), self_(self) {}

  // Once a turn, with a rule that names this member as left out. `copy`: of the group that ended;
  // null: there never was one here. True: there is more to do at once.
  bool tell(const KeyspaceRule& rule, const ap::Engine* copy, Micros wall, ClusterVersion version,
            const std::shared_ptr<Completion>& completion);
  // Once a turn, with a rule in CP mode, at the leader.
  void lead(const KeyspaceRule& rule);
  // Once a turn, on every member. Submits the TTLs of merged orphans (cp/state/orphan_expiry.h).
  // This requires cluster version 2.
  void set_ttls(const KeyspaceRule& rule, Micros monotonic);

 private:
  cp::Engine& log_;
  const MemberId self_;
  std::optional<OrphanReport> report_;
  Micros retry_ttls_at_ = 0;
  Epoch nothing_left_;  // leader: of this keyspace there are no outlines
  InternalRequests steps_, ttls_;
};

}  // namespace capstan::node
