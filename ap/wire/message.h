// What AP nodes say to each other. Values only; net/peer/codec_ap.h turns them into bytes,
// ap/wire/packed.h lays out the big ones, and ap/wire/packed.cc describes the layout.
//
//     writer ── Delta ──────────────────► every peer     each own batch once, in order
//            ── Relayed ─► relay ── Relayed ─► its part  the same in a large group or a zone
//     all    ── Beat ───────────────────► every peer     vector, digest, clock, who is alive
//            ── Still ──────────────────► every peer     nothing new since; who does not know, asks
//     prober ── Ping ─► peer ── Pong ───► prober         or through a third: PingFor
//     behind ── SyncRequest ────────────► ahead          "this is what I have"
//     behind ◄─ SketchWanted, Sketch ──► ahead           what differs, if nobody knows any more
//     behind ◄─ SyncSlice, SyncSlice ... ahead           current state of the cells that lack
//     behind ── SyncMore ───────────────► ahead          one more slice may come
//     behind ◄─ SyncMore ──────────────── ahead          it will, but there is much to read first
//     poor   ── Want ───────────────────► rich           of a bounded number
//     all    ── Group ──────────────────► who sees another   who belongs to the cluster
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/wire/deleted_keys.h"
#include "ap/wire/group.h"
#include "ap/wire/loss.h"
#include "ap/wire/sketch.h"
#include "core/util/hash.h"
#include "core/util/hlc.h"
#include "core/util/types.h"
#include "crdt/counter.h"
#include "crdt/siblings.h"
#include "crdt/version_vector.h"

namespace capstan {
struct KeyState;  // crdt/key/key.h
}

namespace capstan::ap {

// Top byte of xxh3(key): the grain at which causality is known (ap/replica/replica.h).
using Bucket = std::uint8_t;
// Buckets that know more than their node's vector does; sorted by bucket.
using AheadVectors = std::vector<std::pair<Bucket, VersionVector>>;

// Null where the bucket is not ahead.
inline const VersionVector* find_ahead(const AheadVectors& ahead, Bucket bucket) {
  const auto at =
      std::ranges::lower_bound(ahead, bucket, {}, &std::pair<Bucket, VersionVector>::first);
  return at != ahead.end() && at->first == bucket ? &at->second : nullptr;
}

// One write to one key; its dot is (the delta's origin, sequence).
struct Update {
  std::string key;
  std::string value;     // empty when it deletes
  bool deletes = false;  // a tombstone
  Stamp stamp;
  Sequence sequence;
  bool counts = false;   // it leaves the register alone
  Counter counter = {};  // the slots it changed
  bool beside = false;   // `value` is a sibling, not the register's; it replaces those seen
  bool ends = false;     // it takes away what has come to its end; for the books
  Dot lost_to = {};      // the increments that it resets had lost to this write
  // A delta of the whole key (crdt/key/key.h). Only `key`, `stamp` and `ends` apply beside it.
  std::shared_ptr<const KeyState> state = {};
  friend bool operator==(const Update&, const Update&) = default;
};

// One batch of one origin, atomic: its updates have the dots first..last, each once, in order.
struct Delta {
  Actor origin;
  Sequence first, last;
  // What the origin had seen when it wrote them, without its own dots from `first` on; `ahead`:
  // more for single buckets. A receiver that has seen less waits (the causal gate).
  VersionVector deps;
  std::uint64_t past_lives = 0;  // names more of `deps` (ap/replica/past_lives.h); 0: that is all
  AheadVectors ahead;
  std::vector<Update> updates;
  // The same, packed; made once and shared by the log and every peer. Null: not packed yet. A
  // sender may leave `updates` empty where this is set; the receiving engine unpacks.
  SharedBytes packed;
};

enum class Liveness : std::uint8_t { kAlive = 0, kSuspect = 1, kUnreachable = 2 };

// The sender's opinion of one member, as in SWIM: a higher life outranks, then a worse liveness.
struct MemberView {
  MemberId member;
  std::uint32_t life = 0;  // raised by the member itself to refute a suspicion
  Liveness liveness = Liveness::kAlive;
  friend bool operator==(const MemberView&, const MemberView&) = default;
};

// The number of the last entry of a conflict log, and a hash of the IDs in the log.
struct ConflictSummary {
  std::uint64_t total = 0, digest = 0;
  friend bool operator==(const ConflictSummary&, const ConflictSummary&) = default;
};

struct Beat {
  Actor actor;           // of the sender now
  VersionVector vector;  // durable at the sender
  // Of the buckets that are ahead of `vector`, and how far; 0: none. Where both are equal, the
  // digests must be.
  std::uint64_t ahead_hash = 0;
  Hash128 digest;  // of all live cells at `vector`
  Stamp clock;
  Micros time = 0;  // wall clock of the sender, who had accepted nothing then that `vector` lacks
  Stamp forgotten;  // of the latest delete whose tombstone is gone at the sender
  Actor you;        // whom the receiver writes as, as far as the sender has heard
  bool exposed = false;  // its life may have forgotten deletes that it once agreed to
  // The sender has salvaged writes to restore (ap/replica/refill.h).
  bool keeps_back = false;
  // A mode switch excludes the receiver, so it must keep its tombstones for its orphan report.
  // Before cluster version 5, `keeps_back` says this too.
  bool excludes_you = false;
  std::uint64_t group = 0;  // hash of who belongs, as the sender durably knows (ap/wire/group.h)
  std::uint64_t past_lives = 0;  // name of those it durably knows (ap/replica/past_lives.h)
  bool names_more = false;       // and that name stands for the rest of `vector`
  std::uint32_t life = 0;        // the sender's own
  std::vector<MemberView> views;
  // Whether the cluster requires a login (ap/engine/auth_admission.h). Sent from cluster version 2.
  enum class Login : std::uint8_t { kUnknown, kNotRequired, kRequired };
  Login login = Login::kUnknown;
  ConflictSummary conflicts = {};  // sent from cluster version 4
  // From cluster version 5; see ap/replica/zones.h. Only a member with a zone has sources.
  std::string zone = {};
  std::vector<MemberId> sources = {};  // ascending
  friend bool operator==(const Beat&, const Beat&) = default;
};

// "All is as in the beat with this hash, and it is later now." (ap/gossip/beats.h)
struct Still {
  std::uint64_t beat = 0;
  Micros time = 0;  // as in the beat
  friend bool operator==(const Still&, const Still&) = default;
};
// The receiver is to say at once how it is; `whole`: its last beat is not known to the sender.
struct Ask {
  bool whole = false;
  friend bool operator==(const Ask&, const Ask&) = default;
};

struct Ping {
  std::uint64_t number = 0;
  friend bool operator==(const Ping&, const Ping&) = default;
};
struct Pong {
  std::uint64_t number = 0;
  MemberId about;  // who answered; not the sender when a third passes the answer on
  friend bool operator==(const Pong&, const Pong&) = default;
};
// "Ping `target` for me, I cannot hear it."
struct PingFor {
  std::uint64_t number = 0;
  MemberId target;
  friend bool operator==(const PingFor&, const PingFor&) = default;
};

struct SyncRequest {
  std::uint64_t session = 0;  // drawn by the requester; replies carry it
  VersionVector vector;
  AheadVectors ahead;
  // Full join: whole buckets instead of what changed since `vector`. One digest a bucket, so that
  // equal ones need not travel.
  bool full = false;
  std::vector<Hash128> digests;
  bool stores_keys = false;  // the server must have the same layout (ap/legacy/legacy.h)
  // The keys that must be sent whole, because the requester has dropped parts that a delta needs.
  bool small_keys_whole = false;               // if they have a new TTL
  bool all_keys_whole = false;                 // the list would be too long
  std::vector<std::uint64_t> whole_keys = {};  // their XXH3-64, ascending
  friend bool operator==(const SyncRequest&, const SyncRequest&) = default;
};

// Of a full join: before anything is sent, the requester is to say what it holds in these buckets,
// in the symbols first .. last - 1 (ap/replica/sync_server.h).
struct SketchWanted {
  std::uint64_t session = 0;
  std::uint32_t first = 0, last = 0;
  std::vector<Bucket> buckets;  // ascending
  friend bool operator==(const SketchWanted&, const SketchWanted&) = default;
};
struct Sketch {
  std::uint64_t session = 0;
  std::uint32_t first = 0;
  std::vector<Symbol> symbols;
  friend bool operator==(const Sketch&, const Sketch&) = default;
};

// From the requester: it holds the slice on disk, one more may be sent. From the other side: a sign
// of life while it reads what it is to send.
struct SyncMore {
  std::uint64_t session = 0;
  friend bool operator==(const SyncMore&, const SyncMore&) = default;
};

// The present state of one key.
struct CellState {
  std::string key;
  std::string value;
  bool deletes = false;
  Stamp stamp;
  Dot dot;  // of the register; without a sequence: there is none
  Counter counter = {};
  Siblings siblings = {};
  // Replaces the other fields, and `stamp` is its latest. A large key has an item for each part.
  std::shared_ptr<const KeyState> state = {};
  friend bool operator==(const CellState&, const CellState&) = default;
};

// All that `first_bucket` .. `end_bucket - 1` hold that the request lacks, as of one read.
struct SyncSlice {
  std::uint64_t session = 0;
  // Drawn by the sender: a request that was repeated on the way may be answered twice, and the two
  // answers are of different moments.
  std::uint32_t run = 0;
  std::uint32_t number = 0;  // from 0, one more each slice of the run
  std::uint16_t first_bucket = 0, end_bucket = 0;
  bool unfinished = false;  // more of the same buckets follows: keep, do not apply yet
  bool last = false;        // of the session
  bool full = false;        // buckets in `whole_buckets` list every cell: what lacks here is gone
  std::vector<Bucket> whole_buckets;
  // Both sides were compared: of the whole buckets only keys with these hashes can lack. Ascending.
  bool compared = false;
  std::vector<std::uint64_t> differing;
  VersionVector vector;  // the sender's at this read
  AheadVectors ahead;    // of buckets within the slice
  // Below it the sender has forgotten what changed when; empty: as in the slice before.
  VersionVector trimmed;
  Stamp forgotten;  // as in its beat; with the last, when all that was forgotten is covered
  // With the last slice of a full sync, from cluster version 4.
  std::shared_ptr<const DeletedKeys> deleted;
  std::vector<CellState> cells;
  SharedBytes packed;  // as Delta::packed
};

// The collected deletes that the last slice of a sync reports. An older server names no keys.
inline std::shared_ptr<const DeletedKeys> deleted_keys_of(const SyncSlice& last) {
  if (last.deleted) return last.deleted;
  return std::make_shared<DeletedKeys>(last.full ? last.forgotten : Stamp());
}

struct SyncRefused {
  enum class Why : std::uint8_t {
    kNeedFull = 0,        // the sender no longer knows what changed since the request's vector
    kUnknownSession = 1,  // the sender restarted or gave the session up
  };
  std::uint64_t session = 0;
  Why why = Why::kNeedFull;
  friend bool operator==(const SyncRefused&, const SyncRefused&) = default;
};

// So much more of a bounded number is wanted at the sender (ap/engine/shares.h).
struct Want {
  std::string key;
  std::int64_t amount = 0;  // above 0
  friend bool operator==(const Want&, const Want&) = default;
};

// A delta on its way through the tree of a large group (ap/replica/pusher.h).
struct Relayed {
  // From the origin: to be passed on to the members between these two, both included. 0: it was.
  MemberId first, last;
  Delta delta;
};

// One round of ap/engine/quorums.h. Both messages need cluster version 3.
struct QuorumProbe {
  Actor origin;
  std::uint64_t round = 0;
  VersionVector wanted;  // the receiver replies again until these writes are durable there
  friend bool operator==(const QuorumProbe&, const QuorumProbe&) = default;
};
struct QuorumVote {
  Actor origin;  // and the round, of the probe
  std::uint64_t round = 0;
  std::uint64_t group = 0;  // as in Beat
  bool intact = false;      // the sender still holds every write that its member has confirmed
  VersionVector durable;
  friend bool operator==(const QuorumVote&, const QuorumVote&) = default;
};

// The messages of ap/replica/conflict_exchange.h need cluster version 4.
struct LossId {
  Dot dot;
  bool has_deadline = false;
  std::uint64_t element = 0;  // tells the elements of one command apart; see ConflictLog::id_of()
  friend bool operator==(const LossId&, const LossId&) = default;
};
struct ConflictPull {
  std::uint64_t after = 0, last = 0;       // entry numbers
  std::vector<std::uint64_t> wanted = {};  // ascending
  friend bool operator==(const ConflictPull&, const ConflictPull&) = default;
};
struct ConflictPage {
  static constexpr std::size_t kIdsMax = 1024;
  Actor actor = {};
  std::uint64_t after = 0;  // as in the pull
  std::uint64_t first = 1;  // the number of the first ID
  std::vector<LossId> ids = {};
  std::vector<Loss> entries = {};  // the first of the wanted ones
  friend bool operator==(const ConflictPage&, const ConflictPage&) = default;
};

using Body = std::variant<Delta, Beat, Ping, Pong, PingFor, SyncRequest, SyncMore, SyncSlice,
                          SyncRefused, Group, Want, Still, Ask, Relayed, SketchWanted, Sketch,
                          QuorumProbe, QuorumVote, ConflictPull, ConflictPage>;

struct Message {
  Epoch epoch{1};
  Body body;
};

}  // namespace capstan::ap
