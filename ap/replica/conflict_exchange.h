// Copies the peers' conflict logs, from cluster version 4. Only the replica that merges two writes
// sees their conflict, so its entry would otherwise be lost with that member or its disk.
//
//   heartbeat: length and digest ─► pull ─► page of IDs ─► pull of the missing ones ─► entries
//
// A server keeps no state, so messages may be lost or repeated. A replica pulls from one peer at a
// time. Under load most conflicts are logged everywhere, so a page with few news delays the next.
//
// Invariants:
// - The local log has each shared entry of a peer up to that peer's cursor.
// - An entry is copied only after the writes that the peer had when it logged the entry.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "ap/replica/conflict_log.h"
#include "ap/replica/journal.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

class ConflictExchange {
 public:
  ConflictExchange(const ReplicaOptions& options, Journal& journal, const PeerTable& peers,
                   const Stability& stability, ConflictLog& log)
      : options_(options), journal_(journal), peers_(peers), stability_(stability), log_(log) {}

  // The peer has restarted or left. A crash can renumber its latest entries.
  void reset_peer(MemberId peer) { cursors_.erase(peer); }
  void tick();
  // Ends the delay, because something waits for the copy.
  void hurry() { rests_until_ = 0; }

  // The caller sets the actor and the member names.
  ConflictPage serve(const ConflictPull& pull) const;
  void receive(MemberId from, ConflictPage page);
  // Adds entries of another store to the log and to the WAL.
  void adopt(std::vector<Loss> losses);

  // Whether the entries of the peer's settled claim are durable here.
  bool has_log_of(MemberId peer) const { return !lacks_entries_of(peer) && is_durable(); }
  bool is_durable() const { return journal_.is_persisted(adopted_in_); }
  std::uint64_t cursor_of(MemberId peer) const;

 private:
  bool lacks_entries_of(MemberId peer) const;
  void pull(MemberId peer, std::vector<std::uint64_t> wanted);

  const ReplicaOptions& options_;
  Journal& journal_;
  const PeerTable& peers_;
  const Stability& stability_;
  ConflictLog& log_;
  std::map<MemberId, std::uint64_t> cursors_;
  MemberId asked_;
  std::uint64_t ticks_ = 0, rests_until_ = 0;
  std::optional<TransferTimer> reply_timer_;  // while a page is awaited
  std::uint64_t adopted_in_ = 0;              // a Ready number
};

}  // namespace capstan::ap
