// The leader's intake of writes that followers forward.
//
// A Forward is accepted or refused as a whole, and each number is processed once. Only the leader
// of exactly the Forward's term accepts it. A follower that applies an entry of a later term
// therefore knows that its missing writes will never be applied.
//
// A Forward that has overtaken one which it must follow is ignored. The follower repeats both.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/lease_clock.h"
#include "cp/engine/reconfiguration.h"
#include "cp/engine/space_monitor.h"

namespace capstan::cp {

class ForwardInbox {
 public:
  struct Forwarded {
    std::string command;
    std::uint64_t cost = 0;  // engine/request_cost.h
  };

  ForwardInbox(const Context& ctx, const SpaceMonitor& space, LeaseClock& leases,
               Reconfiguration& reconfiguration)
      : ctx_(ctx), space_(space), leases_(leases), reconfiguration_(reconfiguration) {}

  void on_forward(MemberId from, Term term, Forward forward);
  const std::vector<Forwarded>& accepted() const { return accepted_; }
  void clear() { accepted_.clear(); }

 private:
  // Records the number, unless it is a duplicate or too early.
  bool take_number(const Forward& forward);
  std::optional<Refusal> accept(MemberId from, Forward& forward);

  const Context& ctx_;
  const SpaceMonitor& space_;
  LeaseClock& leases_;
  Reconfiguration& reconfiguration_;
  std::vector<Forwarded> accepted_;
  // The numbers seen in `term_`. The key is a start and not a member, because a packet from a
  // replaced disk may still arrive, and arrive twice.
  std::map<std::pair<Actor, std::uint64_t>, std::set<std::uint64_t>> seen_;
  Term term_;
};

}  // namespace capstan::cp
