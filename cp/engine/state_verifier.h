// Exchanges state digests with the peers (state_compare.h) and detects a damaged local replica.
//
// A replica is damaged if it differs from at least half of the voters with data. It then raises the
// CORRUPT alarm in its own name, refuses requests and gives up leadership. The others continue. If
// no more replicas agree than differ, the correct state is unknown and all of them refuse.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "cp/engine/context.h"
#include "cp/engine/membership.h"
#include "cp/engine/state_compare.h"

namespace capstan::cp {

class StateVerifier {
 public:
  struct Actions {
    bool end_watches = false;   // the replica was found damaged in this tick
    std::optional<bool> alarm;  // raise (true) or clear (false) CORRUPT; repeated until it applies
  };

  StateVerifier(const Context& ctx, const Membership& members) : ctx_(ctx), members_(members) {}

  void on_applied() {
    compare_.applied(ctx_.applied.index, ctx_.machine.fingerprint(), ctx_.now.monotonic);
  }
  void on_installed() { compare_.reset(); }
  void on_hello(MemberId from, const Hello& hello) {
    if (compare_.met(from, hello.life)) known_since_.erase(from);
  }
  void on_digest(MemberId from, const StateDigest& digest) {
    compare_.heard(from, digest, ctx_.now.monotonic);
  }
  Actions tick();

  bool damaged() const { return damaged_; }
  std::string damage_text() const;
  static std::string repair_advice(const std::string& name);
  void describe(StatusResult& status) const;

 private:
  Actions judge_own_state();
  std::string warning(MemberId peer) const;  // empty: none

  const Context& ctx_;
  const Membership& members_;
  StateCompare compare_;
  std::map<MemberId, Micros> known_since_;  // the first tick with the current incarnation
  std::set<MemberId> warned_;
  bool damaged_ = false;
  Micros alarm_changed_at_ = 0;
};

}  // namespace capstan::cp
