// Runs the member removals that clients request at this node.
//
// A member that may hold unreplicated writes gets 1.5 s to show that it is alive, so a partition
// that has just healed costs no data. The reply is one of:
//
//   ok                 the member handed over its data (handover.h) and can be destroyed
//   ok with a detail   the member was unreachable, and the detail says what is lost
//   unknown            the removal may still complete; the request can be repeated
//   failed             this request did not remove the member
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "engine/engine.h"
#include "node/machine/group_table.h"

namespace capstan::node {

class MemberRemovals {
 public:
  // The references must outlive this object.
  MemberRemovals(const EngineConfig& config, const GroupTable& groups)
      : config_(config), groups_(groups) {}

  using Guard = std::function<std::optional<Refusal>(const MemberChangeRequest&)>;
  // `request` must be a removal that has passed `guard`. It must pass again after the grace period.
  void submit(Request&& request, Answer answer, Guard guard);
  void tick();
  void stop();  // answers all requests
  // For the status: the latest removal through this node that skipped the handover. etcd clients
  // cannot show a warning.
  const std::optional<std::string>& warning() const { return warning_; }

 private:
  struct Removal;

  std::optional<Reply> advance(const std::shared_ptr<Removal>& removal);
  std::optional<Reply> begin(const std::shared_ptr<Removal>& removal);
  void propose(const std::shared_ptr<Removal>& removal);
  bool has_responded(const Removal& removal) const;
  Reply pending(const Member& member) const;
  Reply completed(Removal& removal) const;
  const ReplicationGroup& cluster() const { return groups_.default_group(); }
  Micros now() const { return groups_.now().monotonic; }

  const EngineConfig& config_;
  const GroupTable& groups_;
  std::optional<std::string> warning_;
  std::vector<std::shared_ptr<Removal>> removals_;
};

}  // namespace capstan::node
