// One copy of the data as a pure machine: what it knows, and how two copies become equal.
//
//   client ─► write()                     ┐                  ┌─► records    make durable, in order
//   peer   ─► receive(delta, beat, sync)  ├─► take_ready() ──┼─► send_now   may leave at once
//   timer  ─► tick()                      │                  ├─► send_after_durable   once they are
//   disk   ─► persisted()                 ┘                  └─► events     for people
//
// What it knows. Every write has a dot (actor, sequence). The vector says, for each actor, up to
// which dot this node has seen; a bucket (1/256 of the keys) may be ahead of it in the middle of a
// sync and then has a vector of its own. A cell holds the present content of a key and its dot.
//
//   I1  a dot names one write for ever: every start takes a new actor (core/storage/incarnation.h)
//   I2  two nodes with equal vectors hold equal live cells; their digests prove it at every beat
//   I3  a vector covers a dot only if the cells hold it, or what came over it
//   I4  a bucket that is ahead carries its own vector until the node's covers it
//   I5  a delta is applied only when what it depends on is covered (the causal gate). So whether a
//       write had seen another can be read off vectors, and a conflict is told exactly
//   I6  a delete is a tombstone, in the change index until stable
//   I7  a tombstone goes only when stable: every member has it durably, and we have everything that
//       any member had when it said so. Never by age. What a member's disk lost in a crash may
//       still be on its way from its life before; once the new life has been heard, that is refused
//   I8  a peer whose vector does not cover what was trimmed here gets whole buckets, not changes
//   I9  a write is later than every delete that was forgotten without it. Only a life that has lost
//       what its disk once held can break this, before it hears anybody; it then writes such keys
//       anew (replica_exposed.cc). What one copy alone has of lives that are over is not taken
//       where it is older (replica_outlived.cc)
//
// How a write travels. Its origin pushes it to every peer it hears, in order, once. A delta that
// came too early waits a moment in the pen. Whatever is still missing after that (a cut, a lost
// frame, a peer that cannot hear the origin) is pulled: one request with the vector, answered by
// the present state of just the cells that lack. Nothing is kept for a peer that is away.
//
// Cells and the conflict log live in the table; everything else is in memory, is saved with each
// checkpoint and comes back from it and from the log. The code stands in replica.cc (writes, gate,
// apply), replica_push.cc, replica_sync.cc, replica_compare.cc, replica_stable.cc,
// replica_exposed.cc, replica_past_lives.cc, replica_outlived.cc, replica_group.cc,
// replica_books.cc, replica_refill.cc, replica_provisional.cc, replica_durable.cc and
// replica_recover.cc.
//
// The rules were found with a model that breaks them one by one; ap/wire/mutants.h keeps the breakages.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/books.h"
#include "ap/replica/cell.h"
#include "ap/replica/change_index.h"
#include "ap/replica/changes.h"
#include "ap/replica/past_lives.h"
#include "ap/replica/provisional_writes.h"
#include "ap/replica/refill.h"
#include "ap/replica/replica_io.h"
#include "ap/wire/message.h"
#include "core/storage/disk.h"
#include "core/storage/table.h"
#include "core/util/hlc.h"
#include "core/util/random.h"
#include "datatypes/expiry.h"
#include "datatypes/request_budget.h"
#include "engine/engine.h"
#include "engine/key_events.h"

namespace capstan::ap {

struct LogRecord;

class Replica {
 public:
  Replica(ReplicaOptions options, Table& table);

  // Once, before anything else: reads the base through the table and replays the log.
  void recover(const Recovered& recovered);

  void begin_turn(Micros wall) { time_ = {wall, wall, wall}; }
  void begin_turn(const ClockReading& time) { time_ = time; }
  // 10 ms have passed.
  void tick();

  // Writes `value` (nullopt: a tombstone) under `key`; visible at once, durable with the next
  // take_ready(). Writes of one turn travel as one batch.
  //   cost  one look-up, two hashes, one insertion into the table
  Dot write(const std::string& key, std::optional<std::string> value);
  // For ap/engine/beginning.h: a row that is there from the start, or is not any more; and that all are.
  // Of a row that says when its key ends: the moment, in ms. Nothing is logged.
  void begin_with(const Actor& origin, const std::string& key, std::optional<std::string> value);
  void begun(const Actor& origin);
  // Adds to the counter under `key`, which need not be there; the register stays. As costly.
  Dot add(const std::string& key, std::int64_t by);
  // Writes beside what others write at the same time (crdt/siblings.h); nullopt deletes.
  Dot assign(const std::string& key, std::optional<std::string> value);
  // The key has come to its end: deletes what is here, and nothing that was written anywhere
  // without having been seen here, however early. It must be live.
  Dot end(const std::string& key);
  // As end(), but keeps this node's writes from `since` on.
  void end_before(const std::string& key, const Dot& since);
  // Between requests, or where a long one may be parted: ends a batch that has grown large.
  void cut_if_large();
  // Runs `request` and then discards its writes. A row that is too large exceeds `budget`.
  void run_trial(RequestBudget& budget, const std::function<void()>& request);

  // The cell, tombstones included.
  std::optional<Cell> load(ByteView key) const;

  void receive(MemberId from, Delta delta);
  // Passed on by one who is not its origin.
  void receive_relayed(MemberId from, Delta delta);
  // True: who sent it waits for a beat of this node, since its life was not heard before, or since
  // it takes this node for one that knows its past lives by name.
  bool receive(MemberId from, const Beat& beat);
  void receive(MemberId from, const SyncRequest& request);
  void receive(MemberId from, const SyncMore& more);
  void receive(MemberId from, const SketchWanted& wanted);
  void receive(MemberId from, Sketch sketch);
  void receive(MemberId from, SyncSlice slice);
  void receive(MemberId from, const SyncRefused& refused);
  // Whether frames from and to this peer pass, as far as membership knows.
  void peer_heard(MemberId peer, bool direct);

  // All there is to do since the previous call. With `pushes` false the pushes of own writes are
  // left for a later one.
  Ready take_ready(bool pushes = true);
  bool has_pushes() const { return open_ || !recent_.empty(); }
  // The records of Ready `number`, and all before, are durable.
  void persisted(std::uint64_t number);

  // Puts what lives in memory into the table, to go with a checkpoint.
  void save();
  // Keeps an episode (ap/engine/episodes.h) as it is now, also through a crash.
  void note_episode(const std::string& encoded);
  // No more writes: the next take_ready() has the last record of this start.
  void mark_clean_stop();
  // Every reachable peer has said that it holds all our writes durably.
  bool handed_over() const;

  // The replica's part of a beat to `to`: what is durable here.
  Beat beat(MemberId to) const;
  const VersionVector& durable_vector() const { return durable_.vector; }
  Actor actor() const { return actor_; }
  const VersionVector& vector() const { return vector_; }
  // The same and, in the middle of a sync, what single buckets have already: a reader may have
  // been shown any of it.
  VersionVector shown() const;
  VersionVector bucket_vector(Bucket bucket) const { return known_vector(bucket); }
  bool whole() const { return ahead_.empty(); }
  std::uint64_t ahead_hash() const;
  Hash128 digest() const { return digest_.sum(); }
  Revision revision() const { return revision_; }
  std::uint64_t keys() const { return keys_; }  // elements are counted by themselves
  std::uint64_t tombstones() const { return tombstones_; }
  std::size_t index_size() const { return index_.size(); }
  const VersionVector& trimmed() const { return trimmed_; }
  bool diverged() const { return !diverged_.empty(); }
  // How often a key that was deleted, and whose delete everybody had, came back with what is older
  // than the delete. Must be 0; of the latest 65,536 deletes.
  std::uint64_t returned() const { return returned_; }
  // Its base was damaged, and it has yet to get what another member has (ap/replica/refill.h).
  bool filling() const { return refill_.filling; }
  bool keeps_back() const { return keeps_back_; }
  const SyncBytes& sync_bytes() const { return sync_bytes_; }
  void pause_pulls(bool paused) { pulls_paused_ = paused; }
  bool pulling() const { return pull_.has_value(); }
  Books& books() { return books_; }
  const Books& books() const { return books_; }
  // What `peer` has said it holds durably.
  VersionVector held_by(MemberId peer) const;
  // Keys whose present content is here and not in what `peer` has said; above 10,000 estimated.
  // nullopt: only a whole comparison can tell.
  //   cost  of each bucket and actor one look-up, and a step a key
  std::optional<std::uint64_t> keys_lacked_by(MemberId peer) const;
  MemberId member() const { return options_.member; }
  // It holds all that this member ever wrote and anybody has: it has met every peer since it
  // started. Until then its directory could be an old copy.
  bool knows_itself() const;
  // How many members, this one included, are known to hold it durably.
  int holders(const Dot& dot) const;

  // Who belongs to the cluster, as ap/gossip/members.h keeps it, and whom this node speaks with; logged.
  void set_group(std::string group, const std::vector<MemberId>& peers);
  const std::string& group() const { return group_; }
  std::uint64_t group_hash() const { return group_hash_; }
  // With the group as it is in view of both, this peer has said what it has, and that is on disk
  // here.
  bool met(MemberId peer) const;
  // Met, and nothing more comes of it if it takes no writes.
  bool took_over(MemberId peer) const;

  // See ap/replica/provisional_writes.h. Between open and close, pass in no heartbeat, delta or chunk.
  void open_provisional() { provisional_.open(clock_.last()); }
  const ProvisionalWrites& provisional() const { return provisional_; }
  // Whether the current time shows that some were made with a wrong clock.
  bool needs_correction(Micros tolerance) const;
  // Directly before closing. `conclusive`: a majority or the only peer has verified the time.
  void correct_provisional(Beat peer, Micros tolerance, bool conclusive);
  void close_provisional();
  // The HLC without the provisional writes.
  Stamp trusted_stamp() const { return provisional_.any() ? provisional_.floor() : clock_.last(); }

  const ClockReading& time() const { return time_; }
  Micros wall() const { return time_.now; }
  // Every write that any member accepted before this time, by its own clock, is here.
  Micros complete_until() const;
  bool everywhere(const Dot& dot) const { return stable().covers(dot); }
  // See Engine.
  void note_changes(bool on) {
    if (on) {
      changed_.emplace();
    } else {
      changed_.reset();
    }
  }
  std::set<std::string> take_changed() { return std::exchange(*changed_, {}); }
  // Of the keys that end by themselves (datatypes/expiry.h).
  Moments& moments() { return moments_; }
  // Of what ap/engine/auth.h keeps here.
  std::uint64_t changes_of_users() const { return changes_of_users_; }
  // For who listens at this node.
  KeyEvents& key_events() { return key_events_; }
  const Moments& moments() const { return moments_; }

 private:
  Dot trial_write(const std::string& key, std::optional<std::string> value, bool as_sibling);
  Dot trial_store(const std::string& key, const Cell& cell, const Dot& dot);
  void derive_element(const std::string& key, const Cell* was, const Cell* is);

  // A peer as this replica sees it. Never a queue: a cursor, and what it has said.
  struct Peer {
    bool direct = false;
    bool returned = false;          // just came back: its next beat is compared at once
    Actor actor;                    // who it writes as
    std::uint64_t actor_since = 0;  // Ready number: by then all we took of its past is durable
    std::set<Actor> past;           // and wrote as before
    bool heard = false;             // in our life
    bool compared = false;          // it has heard us, and what it had forgotten is heeded
    struct Claim {                  // as in a beat
      VersionVector vector;
      Micros time = 0;
      std::uint64_t group = 0;
      bool keeps_back = false;
      Actor you;
    };
    Claim said;                      // in its last beat
    bool covered = false;            // that vector by ours, which only grows
    Claim settled;                   // of the last beat whose vector ours has come to cover
    std::optional<Claim> candidate;  // waits to be covered
    std::optional<Claim> newest;     // of the last beat, behind that one
    // Lag: what we lacked when we first noticed, and since when.
    std::optional<VersionVector> lacking;
    std::uint64_t lacking_since = 0;  // tick
    std::uint64_t ahead_hash = 0;     // of its last beat
    std::uint64_t past_lives = 0;     // likewise: the name
    std::uint64_t ahead_since = 0;    // its buckets differ from ours, and nothing else; 0: no
    // Push: next own dot to send; sent and not yet in its vector.
    Sequence next;
    std::deque<std::pair<Sequence, std::size_t>> in_flight;
    std::size_t in_flight_bytes = 0;
    std::uint64_t acked_tick = 0;
    std::uint64_t served = 0;  // the last session of its pulls that was sent to the end
  };

  // Every key the table holds, by bucket; read in pieces, since no turn may get long. Keys that
  // come while it is in use are added, see note_new(); those that go are passed over.
  struct Listing {
    std::array<std::vector<std::string>, kBuckets> keys;
    std::string from;  // the next key to read
    bool done = false;

    // For a comparison: what these buckets hold, and up to where it is hashed.
    std::vector<Bucket> compared;
    std::size_t bucket = 0, key = 0;
    std::vector<SketchItem> items;
    // Hashes of keys that differ as far as is known, and of those that went meanwhile.
    std::set<std::uint64_t> differing;
  };
  // Those with the numbers from `first` on, and how many items are in them.
  struct SymbolsOf {
    std::size_t first = 0;
    std::vector<Symbol> symbols;
    std::size_t added = 0;
  };

  // A sync this node asked for.
  struct Pull {
    std::uint64_t session = 0;
    MemberId peer;
    bool full = false;
    bool asked = false;          // full: the request goes once our keys are listed
    bool begun = false;          // a slice has come
    VersionVector first_vector;  // of the first slice: what the whole session covers
    VersionVector vector;        // of the last that brought one
    std::uint32_t run = 0;
    std::uint32_t next_number = 0;
    std::uint16_t next_bucket = 0;
    std::map<Bucket, VersionVector> ahead;  // likewise, of single buckets
    std::vector<SyncSlice> unfinished;
    int owed = 0;                // slices taken that no more have been asked for yet
    std::uint64_t progress = 0;  // tick
    Listing ours;                // full: at the start
    SymbolsOf sketch;            // that are wanted of us; none: nothing is
  };

  // A sync this node answers.
  struct Serve {
    std::uint64_t session = 0;
    SyncRequest request;
    std::uint32_t run = 0;
    std::uint32_t next_number = 0;
    std::uint16_t next_bucket = 0;
    bool in_bucket = false;  // `keys` are of next_bucket, partly sent
    bool whole = false;      // and all of its keys are among them
    std::deque<std::string> keys;
    VersionVector gathered_at;  // of the bucket when `keys` were gathered
    std::optional<VersionVector> sent_vector;
    VersionVector sent_trimmed;
    int credit = 0;
    std::uint64_t progress = 0;
    Listing all;  // full

    // Before the first slice of a full join (replica_compare.cc).
    enum class Comparison { kNone, kUnderWay, kDone };
    Comparison comparison = Comparison::kNone;
    SymbolsOf ours;
    std::vector<Symbol> theirs;      // the same numbers; empty: they have not come
    std::vector<Symbol> difference;  // of all before
    std::size_t symbols_max = 0;
  };

  struct Held {
    Delta delta;
    MemberId from;
    std::uint64_t tick = 0;
  };
  static std::size_t held_bytes(const Delta& delta) { return delta.packed->size() + 64; }

  // What one bucket knows: the node's vector and, in the middle of a sync, its own.
  struct Known {
    const VersionVector& node;
    const VersionVector* bucket;
    bool covers(const Dot& dot) const {
      return node.covers(dot) || (bucket != nullptr && bucket->covers(dot));
    }
    bool covers(const VersionVector& vector) const {
      for (const auto& [actor, sequence] : vector.entries()) {
        if (!covers({actor, sequence})) return false;
      }
      return true;
    }
  };
  Known known(Bucket bucket) const;
  VersionVector known_vector(Bucket bucket) const;

  // replica.cc
  void close_batch();
  bool admits(const Delta& delta) const;
  void apply(const Delta& delta);
  using Saw = std::function<bool(const Dot&)>;
  enum class Source { kDelta, kEnd, kSlice };  // kEnd: a delta that takes away what has ended
  Dot begin_write(Bucket bucket);
  struct How {
    bool takes_counter = true;
    std::optional<Stamp> stamp = {};  // else of now
    bool ends = false;
  };
  Dot write(const std::string& key, std::optional<std::string> value, const How& how);
  Dot reset(Bucket bucket, const std::string& key, const Cell& old, bool ends);
  void reset(const std::string& key, const Counter& part);
  Dot assign(const std::string& key, std::optional<std::string> value, bool ends);
  void take_counter(Cell& cell, const Dot& dot, Update& update);
  void end_write(Bucket bucket, const std::string& key, Cell cell, const std::optional<Cell>& old,
                 Update update);
  void merge(Source source, Bucket bucket, const std::string& key, Cell incoming, const Saw& saw);
  void note_register(Source source, const std::string& key, RegisterMerge outcome,
                     const Cell& local, const Cell& incoming, const Saw& saw);
  void note_returned(const std::string& key);
  void derive(const std::string& key, const Cell* was, const Cell* is);
  void tell(const std::string& key, const Cell* was, const Cell* is);  // replica_told.cc
  void index(Bucket bucket, const std::string& key, const Cell* old, const Cell* cell);
  void store(Bucket bucket, const std::string& key, Cell cell, const std::optional<Cell>& old);
  void erase(Bucket bucket, const std::string& key, const Cell& old);
  void drain_pen();
  void strip_ahead();
  void event(bool alarm, std::string name, std::string text);
  void log_record(RecordType type, std::string head, SharedBytes body);

  // replica_books.cc
  void note_replaced(Source source, const Dot& dot);
  void note_counted(Source source, const Counter& ours, const Counter& theirs, const Saw& saw);

  // replica_push.cc
  void push();
  void push_by_tree();
  void push_to(MemberId id, Peer& peer, MemberId first = {}, MemberId last = {});
  void acknowledged(Peer& peer);

  // replica_sync.cc
  void notice_lag(Peer& peer);
  bool lacks_relayed(const Peer& peer) const;
  void consider_pull();
  void expire_sessions();
  void start_pull(MemberId peer, bool full);
  void ask();
  void list_some(Listing& listing);
  void give_sign_of_life(MemberId to, const Serve& session);
  void go_on_listing();
  void note_new(Bucket bucket, const std::string& key);
  void note_gone(const std::string& key);
  void end_pull();
  void ask_more(bool after_durable);
  void take_slices(std::vector<SyncSlice> slices);
  struct SliceContext {
    VersionVector vector;  // the sender's at this slice
    KeyDots drops;         // what it had and has no more, or deletes have outlived; in order
    VersionVector cover;   // the session is complete: all of this
    VersionVector trimmed;
    Stamp forgotten;
  };
  void apply(const SyncSlice& slice, const SliceContext& context);
  void serve(MemberId to, Serve& session);
  SyncSlice next_slice(Serve& session);
  bool gather(Serve& session, Bucket bucket);
  void send_sync(MemberId to, Body body, bool after_durable = false);

  // replica_group.cc
  void check_usurped(const VersionVector& seen, const Actor& known_as = {});
  Incarnation last_incarnation(const VersionVector& vector) const;
  bool begins_life(MemberId id, Peer& peer, const Actor& actor);
  bool from_past_life(MemberId from, const Actor& origin) const;
  void part(MemberId peer);
  void drop_held(const std::function<bool(const Actor& origin, const Held& held)>& which);

  // replica_stable.cc
  VersionVector stable() const;
  void settle(Peer& peer);
  void settle_candidate(Peer& peer);
  void collect();
  void forget_gone(Bucket bucket, const Dot& dot, const std::string& key,
                   const VersionVector& stable);

  // replica_compare.cc
  void compare_or_serve(MemberId to, Serve& session);
  void want_symbols(MemberId from, Serve& session);
  void compare(MemberId with, Serve& session);
  void send_symbols();
  KeyDots gone(const std::vector<SyncSlice>& slices) const;
  bool make_symbols(Listing& of, SymbolsOf& out) const;
  static void compares(Listing& listing, std::vector<Bucket> buckets);

  // replica_exposed.cc
  void note_exposed(const LwwTag& tag);
  bool held_back(const Peer& peer) const;
  void heed(Peer& peer, const Beat& beat);
  void write_anew(const Beat& beat);

  // replica_provisional.cc
  void note_provisional(const Dot& dot);
  void replay_provisional(const LogRecord& record);
  void rewrite(const std::string& key, const Cell& cell, std::optional<Stamp> stamp);
  void move_expiry(const std::string& key, const Dot& from, const Dot& to);
  void correct_deadline(const std::string& row, Micros tolerance);

  // replica_past_lives.cc
  bool is_over(const Actor& actor) const;
  void list_past_lives();
  void put_deps(Delta& delta) const;
  bool add_past_lives(Delta& delta) const;
  void name_past_lives(Beat& beat) const;
  bool add_past_lives(Beat& beat) const;

  // replica_outlived.cc
  void find_outlived(const SyncSlice& slice, KeyDots& out) const;
  void find_outlived_here(Stamp forgotten, KeyDots& out) const;
  static bool began_before(const CounterSlot& slot, const Known& known);
  static void find_outlived(const std::string& key, const Counter& counter, const Counter* other,
                            const Known& known, KeyDots& out);
  void take_outlived(const std::string& key, Counter& counter, const KeyDots& drops);
  void note_outlived(const std::string& key, const LwwTag& tag, const std::string& value,
                     const CounterSlot& slot = {});
  void delete_outlived();

  // replica_refill.cc
  std::uint64_t recover_refill();
  void end_filling();
  void bring_back_some();
  void is_back(const std::string& row);
  void bring_back(const std::string& key, const Cell& kept);
  void bring_back_register(const std::string& key, const Cell& kept);
  bool is_of_peer(const Actor& actor) const;
  void take_again(const std::string& key, const Counter& kept);
  void bring_back_count(const std::string& key, const CounterSlot& slot);
  void note_uncertain(const std::string& key, const Dot& dot, std::int64_t by, const Cell& now);
  bool met_all() const;

  // replica_recover.cc
  void replay(const RecoveredRecord& record, bool behind_gap);
  void rebuild_index();
  void choose_actor();

  ReplicaOptions options_;
  Table& table_;
  Rng rng_;
  ClockReading time_;
  std::uint64_t ticks_ = 0;

  // What it knows. sequence_ is the last dot of actor_ and equals vector_.of(actor_).
  Actor actor_;
  VersionVector vector_;
  std::map<Bucket, VersionVector> ahead_;
  Hlc clock_;
  ProvisionalWrites provisional_;
  ChangeIndex index_;
  VersionVector trimmed_;  // what left the index; grows
  PastLives past_lives_;
  Stamp forgotten_;  // of the latest delete whose tombstone is gone; grows
  std::array<Digest, kBuckets> bucket_digests_;
  Digest digest_;
  Revision revision_{1};
  std::uint64_t keys_ = 0, tombstones_ = 0;
  Books books_;
  Moments moments_;
  RequestBudget* trial_ = nullptr;  // during run_trial()
  KeyEvents key_events_;
  std::uint64_t changes_of_users_ = 0;
  std::optional<std::set<std::string>> changed_;  // while somebody wants to know
  bool ends_ = false;                             // what is stored now is a key's end

  mutable bool knows_itself_ = false;
  RefillState refill_;
  bool keeps_back_ = false;  // something of a damaged base is still to come back
  std::string brings_back_;  // the open batch is of this row of it
  std::string group_;
  std::uint64_t group_hash_ = 0;  // 0: none

  // What we wrote in lives that may have forgotten deletes: up to which, of each own actor.
  VersionVector exposed_;
  Stamp exposed_from_;  // of the earliest
  Actor sound_;         // the actor whose writes are not exposed any more
  // To be deleted once more: without an actor the value, else this part of the counter.
  std::vector<std::pair<std::string, CounterSlot>> outlived_;

  // The batch of this turn, not yet a record.
  std::optional<Delta> open_;
  std::size_t open_bytes_ = 0;

  // Own batches, for peers whose window was full; bounded, oldest first.
  std::deque<std::shared_ptr<const Delta>> recent_;
  std::size_t recent_bytes_ = 0;

  std::map<MemberId, Peer> peers_;
  std::map<Actor, std::map<Sequence, Held>> pen_;
  std::size_t pen_bytes_ = 0;

  std::optional<Pull> pull_;
  bool pulls_paused_ = false;
  std::uint64_t pull_patience_ = 0;  // ticks without a slice; 0: the usual
  std::map<MemberId, Serve> serves_;
  std::uint64_t next_pull_tick_ = 0;
  SyncBytes sync_bytes_;
  std::map<MemberId, bool> diverged_;
  std::uint64_t returned_ = 0;

  // Outputs in the making.
  Ready ready_;
  std::uint64_t ready_number_ = 0;
  bool replaying_ = false;

  // What is durable: snapshots by Ready number until the disk has answered.
  struct Snapshot {
    VersionVector vector;
    Hash128 digest;
    std::uint64_t ahead_hash = 0;
    Stamp forgotten;
    Micros time = 0;
    std::uint64_t group = 0;
    bool keeps_back = false;
    std::uint64_t past_lives = 0;
  };
  Snapshot snapshot() const;
  std::deque<std::pair<std::uint64_t, Snapshot>> pending_;
  Snapshot durable_;
  std::vector<std::pair<SyncSlice, SliceContext>> replayed_parts_;  // of a bucket, not yet whole
  Actor replayed_provisional_;  // its writes are provisional at this point of the WAL
};

}  // namespace capstan::ap
