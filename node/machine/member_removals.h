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

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "engine/engine.h"
#include "node/machine/member_engines.h"

namespace capstan::node {

class MemberRemovals {
 public:
  // `config` must outlive this object.
  MemberRemovals(const EngineConfig& config, MemberEngines engines)
      : config_(config), engines_(std::move(engines)) {}

  void begin_turn(Now now) { now_ = now.monotonic; }
  // `request` must be a removal.
  void submit(Request&& request, Answer answer);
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
  Reply completed(Removal& removal) const;

  const EngineConfig& config_;
  MemberEngines engines_;
  std::optional<std::string> warning_;
  Micros now_ = 0;
  std::vector<std::shared_ptr<Removal>> removals_;
};

}  // namespace capstan::node
