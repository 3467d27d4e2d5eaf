// Decides when an AP store that lacks its data has been filled, from the reports of its peers. It
// does no I/O. This is the only such rule, and LifecycleRecord stores its result:
//
//   new disk, corrupted backend ──► unfilled ──► filled     by this rule, or as a founder
//                                      ▲───────────┘        an old copy, or an earlier cluster
//
// A store is filled when it covers the reports of all connected members that are filled, and there
// is at least one. If no member is filled, it must cover the reports of all members. Two empty
// stores therefore cannot fill each other while the member with the data is away. A corrupted store
// without peers stays unfilled.
//
// Under load the store always trails a peer's latest report, so the first one suffices too. The
// latest is needed because the peer can lose writes that it has reported.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "node/lifecycle/lifecycle_facts.h"
#include "node/lifecycle/lifecycle_formats.h"

namespace capstan::node {

class ReplicaFill {
 public:
  // Another member that holds data.
  struct Source {
    MemberId member;
    bool connected = false;
    bool reports = true;    // false for a release before 0.3.0, which counts as filled
    bool answered = false;  // it has reported all its stores since it connected
  };

  void take(MemberId from, const ReplicaReport& report);
  void forget(MemberId peer) { reports_.erase(peer); }

  bool is_done(const ReplicaFacts& own, const std::vector<Source>& sources) const;
  // The size of the largest store that a peer has reported.
  std::uint64_t total_bytes() const;

 private:
  struct Reports {
    ReplicaReport first, latest;  // `first` has the same value of `filled`
  };
  std::map<MemberId, Reports> reports_;
};

}  // namespace capstan::node
