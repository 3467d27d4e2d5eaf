// The engine's part of the node status.
#include <algorithm>

#include "ap/engine/engine_state.h"
#include "datatypes/element.h"

namespace capstan::ap {

std::uint64_t Engine::keys() const { return state_->replica.keys() + collections(state_->table); }

void Engine::describe(StatusResult& status) const {
  const State& s = *state_;
  status.role = "replica";
  status.leader = s.config.self;
  status.leader_name = s.config.name;
  status.term = 1;
  status.revision = s.replica.revision();
  status.index = status.committed = status.applied = s.replica.revision().value;
  status.voters = static_cast<int>(s.present.size());
  status.quorum = 1;
  status.reachable = 1;
  for (PeerStatus& peer : status.peers) {
    if (peer.id == s.config.self) {
      peer.reachable = true;
      peer.last_heard_ago = 0;
      peer.match = s.replica.vector().of(s.replica.actor()).value;
      continue;
    }
    peer.reachable = s.membership.reachable(peer.id);
    if (peer.reachable) ++status.reachable;
    if (const auto silent = s.membership.silent_ticks(peer.id)) {
      peer.last_heard_ago = static_cast<Micros>(*silent) * kTick;
    }
    if (!s.members.counts(peer.id)) peer.state = "joining";
    const VersionVector held = s.replica.held_by(peer.id);
    peer.match = held.of(s.replica.actor()).value;
    peer.lacks = held.lacks(s.replica.vector());
    const std::optional<std::uint64_t> keys = s.replica.keys_lacked_by(peer.id);
    peer.lacks_keys = keys ? static_cast<std::int64_t>(*keys) : -1;
  }
  const std::uint64_t alone = s.membership.alone_ticks();
  status.alone_for = alone == 0 ? -1 : static_cast<Micros>(alone) * kTick;
  status.durability = s.disk.durability();
  status.keys = keys();
  status.base_bytes = s.base.bytes_used();
  status.base_live_bytes = s.base.bytes_live();
  status.wal_bytes = s.disk.wal_bytes();
  status.table_bytes = s.table.bytes();
  status.conflicts = s.replica.books().total();
  status.tombstones = s.replica.tombstones();
  if (s.replica.complete_until() > 0) {
    status.complete_age = std::max<Micros>(s.now.wall - s.replica.complete_until(), 0);
  }
  status.vector_text = s.names.text(s.replica.vector());
  status.digest_text = s.names.hex(s.replica.digest().low ^ s.replica.digest().high);
  status.divergence_alarm = s.replica.diverged();
  status.returned = s.replica.returned();
  const SyncBytes& bytes = s.replica.sync_bytes();
  status.sync_bytes_in = bytes.in;
  status.sync_bytes_out = bytes.out;
  status.sync_ident_bytes = bytes.ident;
  status.sync_payload_bytes = bytes.payload;
  if (const std::optional<Refusal> why = s.refusal(true)) {
    status.errors.push_back(why->detail.substr(std::string_view("refused: ").size()));
  }
  if (s.backpressure.stalled()) {
    status.errors.push_back("the disk is not completing writes: writes and replication are paused");
  }
  if (s.over_quota()) {
    status.errors.push_back("the data is over its quota (--quota-ap-bytes): puts are refused");
  }
  if (s.replica.diverged()) {
    status.errors.push_back(
        "equal version vectors with different contents: a replica is corrupted; compare the nodes");
  }
  if (s.replica.returned() > 0) {
    status.errors.push_back(std::to_string(s.replica.returned()) +
                            " deleted keys have reappeared; the server log lists them");
  }
}

}  // namespace capstan::ap
