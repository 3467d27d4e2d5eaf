// When members were out of reach of this node, and which writes it accepted then: the ranges whose
// fates a heal report adds up.
//
//     all are reached ──one is not──► away ──all are──► met ──all copies have met──► settled
//                                       ▲                │
//                                       └──one is not────┘     still the same episode
//
// An episode's writes begin behind the last that every member was known to hold, which is a little
// before one was missed, and end when the last of them is heard again. "All copies have
// met": every member holds durably what this node had then, and this node what they had.
//
// A start reaches nobody for a moment. That is an episode only if it accepts a write meanwhile, or
// if the life before was in one: then that goes on, with the writes of the new actor too.
//
// Each change is a row of the table and a record of the log, so that neither a checkpoint nor a
// crash parts an episode from its writes. The latest kEpisodesKept are kept.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ap/gossip/membership.h"
#include "ap/replica/replica.h"
#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan::ap {

struct Episode {
  std::uint64_t number = 0;
  Micros began = 0, ended = 0;  // wall; `ended` 0: somebody is away
  bool settled = false;
  std::vector<MemberId> away;      // in order
  std::vector<WriteRange> writes;  // while somebody is away the last is open: `upto` says nothing
};

class Episodes {
 public:
  // Behind Replica::recover().
  void load(const Table& table, const Replica& replica);
  // Whenever membership may have changed, and at the end of every turn.
  void follow(Replica& replica, const Membership& membership);
  // The last before a clean stop. What not everybody has by then is in an episode, too: members may
  // go while the disk still takes it.
  void stop(Replica& replica, const Membership& membership);
  // A beat of `from` has been taken.
  void beat(MemberId from, const Replica& replica);

  // The latest, oldest first, with the writes accepted so far.
  std::vector<Episode> all(const Table& table, const Replica& replica) const;

 private:
  void begin(const Replica& replica, const Membership& membership);
  bool go_on(const Replica& replica, const Membership& membership);
  bool meet(const Replica& replica, const Membership& membership);
  bool follow_actor(const Replica& replica);

  std::uint64_t last_ = 0;      // number
  std::optional<Episode> now_;  // not settled
  bool reached_all_ = false;    // in this life
  Sequence first_;              // of the actor when this life began
  // Since all are reached again: what this node had then, and each member by its first beat.
  VersionVector mine_;
  std::map<MemberId, VersionVector> theirs_;
};

}  // namespace capstan::ap
