// The phase of a keyspace's mode switch. It is derived from the rule, and is not stored.
//
//   kCp ─► kCopyToAp ─► kApStarting ─► kAp ─► kCopyToCp ─► kFenced ─► kAwaitsOrphans ─► kCp
//
// A switch can be abandoned before its cutover. It skips kApStarting if the keyspace is empty, and
// kAwaitsOrphans if it excludes no member. An AP keyspace that is created inside another one passes
// through the Raft log, from kFenced to kCopyToAp. The cleanup of the enclosing store
// (KeyspaceRule::within) runs beside these phases.
//
// Invariant: a Raft command changes the phase of a rule only as may_follow() allows. cp::Keyspaces
// asserts this.
#pragma once

#include <cstdint>

#include "core/api/keyspace.h"

namespace capstan {

enum class SwitchPhase : std::uint8_t {
  kCp,
  kCopyToAp,    // Raft serves the keys while each member copies them
  kApStarting,  // the AP group serves them; the log keeps them until each founder has its copy
  kAp,
  kCopyToCp,       // the AP group serves the keys while the leader copies them into the log
  kFenced,         // requests wait until the replicas are equal
  kAwaitsOrphans,  // Raft serves the keys; an excluded member has yet to report its writes
};

inline SwitchPhase phase_of(const KeyspaceRule& rule) {
  using enum SwitchPhase;
  if (rule.returning) return rule.fenced ? kFenced : kCopyToCp;
  if (rule.leaving) return kCopyToAp;
  if (rule.mode == Mode::kAp) return rule.handed_over ? kAp : kApStarting;
  return rule.without.empty() ? kCp : kAwaitsOrphans;
}

constexpr bool may_follow(SwitchPhase from, SwitchPhase to) {
  using enum SwitchPhase;
  if (from == to) return true;
  switch (from) {
    case kCp:
      return to == kCopyToAp;
    case kCopyToAp:
      return to == kApStarting || to == kAp || to == kCp;
    case kApStarting:
      return to == kAp;
    case kAp:
      return to == kCopyToCp;
    case kCopyToCp:
      return to == kFenced || to == kAp;
    case kFenced:
      return to == kAwaitsOrphans || to == kCp || to == kCopyToAp || to == kAp;
    case kAwaitsOrphans:
      return to == kCp;
  }
  return false;
}

}  // namespace capstan
