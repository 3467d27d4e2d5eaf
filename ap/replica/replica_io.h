// The options and outputs of ap/replica/replica.h.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/changes.h"
#include "ap/wire/message.h"
#include "core/api/transfer.h"
#include "core/storage/disk.h"
#include "core/util/cluster_version.h"
#include "core/util/limits.h"
#include "engine/key_events.h"

namespace capstan::ap {

class KeyObserver;  // ap/replica/key_observer.h

// The time in which a sync server must answer or send a keep-alive.
inline constexpr Micros kSyncPatience = 300 * kMillisecond;

constexpr Micros time_at(std::uint64_t ticks) { return static_cast<Micros>(ticks) * kTick; }

struct Event {
  bool alarm = false;  // an invariant or an assumption does not hold; otherwise just news
  std::string name;    // stable, for the trace
  std::string text;
  std::string key = {};  // that it is about
};

struct Ready {
  std::uint64_t number = 0;  // for persisted(); 0: there are no records
  std::vector<Record> records;
  std::vector<std::pair<MemberId, Body>> send_now;
  // Once these records and all before are durable. What tells others of our state beyond our own
  // writes (slices) must not be forgotten by us after they have built on it.
  std::vector<std::pair<MemberId, Body>> send_after_durable;
  std::vector<Event> events;
  Changes changes;              // that these records bring
  std::vector<KeyEvent> told;   // of them, if somebody listens
  std::size_t heard_bytes = 0;  // of what peers have pushed, among the records
};

struct ReplicaOptions {
  MemberId member;
  NodeId node;
  Incarnation incarnation = 1;  // of this start, never used before
  std::vector<MemberId> peers;  // all other members
  std::size_t slice_bytes = kSyncSliceBytes;
  // A sync asks for no more while the table holds more than this for the next checkpoint.
  std::size_t table_bytes_max = kCheckpointTableBytes + kCheckpointTableBytes / 4;
  std::size_t list_keys_max = kSyncListKeys;            // of a full join's list read in one turn
  std::size_t push_all_max = kDirectPushMembersMax;     // members; of more, some pass deltas on
  std::size_t deleted_keys_max = kCollectedDeletesMax;  // that a full sync lists
  std::size_t index_bytes_max = kChangeIndexBytes;      // see ChangeIndex::spill()
  std::uint64_t seed = 0;
  // From cluster version 5, the data of clients is stored as keys (ap/replica/key_store.h), and not
  // as rows. Every node sets it. Tests of the rules for rows do not.
  bool stores_keys = false;
  KeyObserver* key_observer = nullptr;
  // Decides which formats the replica may write.
  std::function<ClusterVersion()> cluster_version = [] { return ClusterVersion::kNewest; };
  std::string zone = {};  // see ap/replica/zones.h; empty: none
  // The streams of this replication group; see PeerStreams.
  std::function<StreamState(MemberId, StreamKind)> stream = [](MemberId, StreamKind) {
    return StreamState();
  };
  std::function<void(MemberId, StreamKind)> cancel = [](MemberId, StreamKind) {};

  // A transfer of this replica. The peer can run one of the same kind in the other direction.
  StreamState sync_streams(MemberId peer, StreamKind outgoing, StreamKind incoming) const {
    StreamState both = stream(peer, outgoing);
    both.arriving = stream(peer, incoming).arriving;
    return both;
  }
};

// Counted where messages are packed, without frame headers.
struct SyncBytes {
  std::uint64_t in = 0, out = 0;  // whole messages of level 1
  std::uint64_t ident = 0;        // sent to find out what is missing: requests and vectors
  std::uint64_t payload = 0;      // keys and values sent
};

}  // namespace capstan::ap
