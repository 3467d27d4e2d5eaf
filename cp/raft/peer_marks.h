// Detects a member that was started from an old copy of its data directory.
//
// Such a member has forgotten votes and entries, but its files look intact. Every member therefore
// remembers the newest DiskMark of each peer and sends it back. A member that is behind its own
// mark has been rolled back. The rollback is undetectable while no reachable peer has a newer mark.
//
// A member also remembers the disks that a peer has replaced. Such a disk counts as rolled back
// when it returns, because its successor may have voted and acknowledged entries.
//
// Starts are stored durably. Log positions are kept only in memory, so that a whole cluster can
// start from disk snapshots that were taken a few seconds apart.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cp/raft/message.h"

namespace capstan::cp {

class PeerMarks {
 public:
  // Returns true if the durable part has changed.
  bool observe(MemberId peer, const DiskMark& mark);
  DiskMark of(MemberId peer) const;
  // The mark to send to a peer that runs in `life`.
  DiskMark for_peer(MemberId peer, const Actor& life) const;
  // True if another disk has taken over from this life.
  bool is_replaced(const Actor& life) const;
  void forget_removed(const Config& config);

  // Remembers a start of this member. Only the most recent ones are kept.
  void started(Incarnation start, std::uint64_t nonce);
  // True if this member, in `life` and with a log up to `last`, cannot have produced `seen`.
  bool is_rolled_back(const Actor& life, Index last, const DiskMark& seen) const;

  std::string encode() const;
  // Returns no marks for an unknown format.
  static PeerMarks decode(ByteView bytes);
  friend bool operator==(const PeerMarks&, const PeerMarks&) = default;

 private:
  std::map<MemberId, DiskMark> marks_;
  std::map<Incarnation, std::uint64_t> own_nonces_;
  std::vector<Actor> replaced_;  // the last life of each disk, oldest first
};

}  // namespace capstan::cp
