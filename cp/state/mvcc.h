// Keys, versions and revisions with etcd's meaning, on core/storage/table.h.
//
// The store begins at revision 1. A command that changes something adds one, and every key it
// touches carries it as mod_revision. Nothing is forgotten before a compaction (below):
//
//   Space::kNow      key   -> create, version, lease, then the tip (cp/state/history.h)
//   Space::kGone     key   -> the tip, if its newest change is a delete
//   Space::kHistory  place -> the change: links down the key's history, key, head, value
//   Space::kLeaseKey lease and key -> nothing, of every live key that hangs on a lease
//
// A value stands in history alone. So writing appends it once and touches one small row a key,
// counting and comparing never read values, and an old version is a few links away.
//
// No client can read an old version of an element (datatypes/element.h). After upgrade(), an
// element therefore has no history (cp/state/live_rows.h), and a delete leaves nothing.
//
// Reading and writing touch no clock and no randomness: every member that applies the same commands
// gives the same answers. Facts::digest covers each change in order.
//
// A compaction only moves Facts::compacted, on every member at the same place of the log. What it
// frees each removes for itself from its base, a slice at a time (Sweep); no answer depends on
// how far that has come. It walks the changes since the last compaction and erases the change that
// each follows:
//
//      swept              target = compacted, as the base has it
//   ─────┼──────────●──────────┼──────────────►  changes
//                   next       deletes below it go too; one exactly at it stays until the next,
//                              since a watch may begin there
//
// Cost   put: one get and two puts of the table. Range: one row a key, and one read of history for
//        each value returned; at an old revision O(log² changes since) for each key. Sweep: reads
//        each change since the last compaction once, and erases at most one row for each, off the
//        loop.
// Source etcd v3 API
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "core/api/key_range.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/storage/table.h"
#include "core/util/limits.h"
#include "cp/state/command.h"
#include "cp/state/expiry_clock.h"
#include "cp/state/history.h"
#include "cp/state/redis_history.h"
#include "cp/state/sweep_batch.h"
#include "datatypes/expiry.h"
#include "datatypes/request_budget.h"
#include "engine/key_events.h"

namespace capstan::cp {

class Collections;  // cp/state/pages/collections.h
class KeyCounts;    // cp/state/key_counts.h
class KeyspaceUsage;  // cp/state/keyspace_usage.h
class LiveRows;     // cp/state/live_rows.h
struct NowRow;      // cp/state/now_row.h

class Mvcc {
 public:
  // What the state machine keeps beside the keys.
  struct Facts {
    Revision revision{1};
    Revision compacted;      // nothing below it is answered; 0: none
    std::uint64_t keys = 0;  // elements are counted by themselves (datatypes/element.h)
    std::uint64_t digest = 0;
  };

  // How far the removal of what is compacted has come here.
  struct Sweep {
    Revision swept;   // passes up to here are complete
    Revision target;  // of the pass under way; swept: none is
    Place next;       // where it goes on
    // The batch that begins at `next`, and the number of its erased rows. Neither is stored.
    std::shared_ptr<const SweepBatch> batch = {};
    std::size_t erased = 0;
    bool is_of_redis = false;  // it erases only what cp/state/redis_history.h has released
    bool under_way() const { return target != swept; }
  };
  static constexpr ByteView kSweepKey = "cp/sweep";  // where the base keeps it, in Space::kMeta
  static constexpr ByteView kRedisSweepKey = "cp/redis-sweep";
  struct SweepBudget {
    std::size_t changes = SweepBatch::kChanges;  // read for one batch
    std::size_t bytes = SweepBatch::kBytes;      // likewise
    std::size_t rows = kSweepChanges;            // erased by one slice
  };
  struct SweepSlice {
    Sweep after;
    std::vector<Change> changes;  // of the base, `after` among them
  };

  explicit Mvcc(Table& table);
  ~Mvcc();

  // Starts the row layout of cluster version 4, between two commands.
  void upgrade();
  // Starts that of version 5 as well (cp/state/pages/paged_keys.h).
  void upgrade_to_pages();
  bool uses_pages() const { return uses_pages_; }
  void set_page_bytes(std::size_t bytes);
  // The revision at upgrade(), or 0 before it.
  Revision upgraded_at() const { return upgraded_at_; }
  // Reads the layout from the table, and drops what is cached of its rows.
  void load_layout();
  // `revision` returns the latest one that may_have_existed() will be asked about, or 0. It must
  // follow from the replicated state.
  void set_pinned_revision(std::function<Revision()> revision) { pinned_ = std::move(revision); }
  Revision pinned_revision() const { return pinned_ ? pinned_() : Revision{}; }

  Collections& collections() { return *collections_; }
  const Collections& collections() const { return *collections_; }
  const LiveRows& live() const { return *live_; }
  const Table& table() const { return table_; }
  Table& table() { return table_; }
  const Facts& facts() const { return facts_; }
  // At most one of the two is under way.
  const Sweep& sweep_state() const { return sweep_; }
  const Sweep& redis_sweep_state() const { return redis_sweep_; }
  RedisHistory& redis_history() { return redis_history_; }
  const RedisHistory& redis_history() const { return redis_history_; }
  KeyspaceUsage& usage() { return *usage_; }
  const KeyspaceUsage& usage() const { return *usage_; }
  // Since this member has started.
  struct Removals {
    std::uint64_t expired = 0, evicted = 0;
  };
  Removals& removals() { return removals_; }
  const Removals& removals() const { return removals_; }
  void set_facts(const Facts& facts) { facts_ = facts; }
  // The names of all rows that change from here on, for as long as somebody holds them. `lost`: a
  // snapshot has taken the place of everything.
  struct Changed {
    std::set<std::string, std::less<>> names;
    bool lost = false;
  };
  std::shared_ptr<Changed> note_changes() {
    return changed_.emplace_back(std::make_shared<Changed>());
  }
  void lose_changes();
  // Of keys that end by themselves: kept up by whoever writes these rows (cp/state/txn.cc).
  Moments& moments() { return moments_; }
  const Moments& moments() const { return moments_; }
  ExpiryClock& clock() { return clock_; }
  const ExpiryClock& clock() const { return clock_; }
  // For who listens at this node: likewise.
  KeyEvents& events() { return events_; }

  // ---- Writing: begin(), any of these, end(). All of it is one revision.
  // `rewrites`: keys may be written more than once. Then only the last change of each stays, so
  // that every key has one a revision, as etcd's clients expect.
  void begin(bool rewrites = false);
  PutResult put(const PutView& put);
  DeleteRangeResult erase(const DeleteRangeRequest& request, bool from_redis = false);
  // Erases the element if there is no `value`. Returns nullopt if it did not exist. Otherwise
  // returns its old value if `reads_old`, or an empty string.
  std::optional<std::string> set_element(ByteView name, std::optional<ByteView> value,
                                         bool reads_old);
  // The same for an element that the pages hold. Returns whether it existed. `watched` becomes the
  // revision of its collection.
  bool set_paged_element(ByteView name, std::optional<ByteView> value, Revision watched);
  // Records a delete of a name that never has a value, for last_change().
  // `freed_key`: the mark belongs to the Redis history of that key.
  void mark_deleted(ByteView name, std::optional<ByteView> freed_key = {});
  // The keys that hang on a lease, in their order.
  void erase_keys_of(std::int64_t lease);
  // The revision after it: one more if anything changed.
  Revision end();
  // Like begin(), but ends with commit() or roll_back().
  void begin_undoable(bool rewrites);
  void commit();
  void roll_back();
  // Appends a change from another store, with that store's numbers. `at` must follow all earlier
  // changes, whose predecessors may have been compacted. Without `head`, the change is a delete.
  void import_change(Place at, ByteView key, std::optional<VersionHead> head, ByteView value);

  // Store revision as a reader inside the command sees it.
  Revision revision() const { return {facts_.revision.value + (changes_ > 0 ? 1 : 0)}; }

  // ---- Compaction (mvcc_compaction.cc)
  // Refused below what is compacted, or at it, and in the future. The revision stays.
  std::optional<Refusal> compact(std::int64_t revision);
  // Begins a pass up to there; none may be under way. The base must hold the compaction itself, or
  // a restart would read, from before it, what is not there any more.
  void begin_sweep(Revision target, bool is_of_redis = false);
  // Does nothing if the revision is released already, or if a revision is pinned.
  void release_redis_history(Revision revision, std::uint64_t bytes);
  // The first revision from which the keys are whole after a sweep of Redis history up to `target`.
  // The result is exact only if it is above `wanted`.
  Revision redis_history_begins(const KeyBounds& keys, std::uint64_t wanted, Revision target) const;
  // A slice of the pass `from` is in the middle of. Of the base alone: for Disk::amend.
  static Result<SweepSlice> sweep_slice(const BaseView& base, const Sweep& from,
                                        SweepBudget budget);
  // The base has taken a slice.
  void swept(const Sweep& after) { (after.is_of_redis ? redis_sweep_ : sweep_) = after; }
  // Takes the sweep from the table, as at start.
  void load_sweep();

  // ---- Reading
  // Prefetches the rows and deadlines of at most Memtable::kExpectedMax keys. Overwrites `keys`.
  void expect(std::span<ByteView> keys) const;
  // Is this revision one we can read at? 0 or less: now.
  std::optional<Refusal> check_revision(std::int64_t revision) const;
  std::optional<Refusal> check_revision(const RangeRequest& request) const;
  // After check_revision(). Filters, then sort, then limit, as etcd.
  RangeResult range(const RangeRequest& request) const;
  // Stops when the budget is exceeded. The result stays charged, even if `keeps` is false and the
  // rows are left out of it.
  // A read of the current revision omits the keys whose deadline is at or before `now_ms`.
  RangeResult range(const RangeRequest& request, RequestBudget& budget, bool keeps,
                    std::optional<std::int64_t> now_ms = {}) const;
  // A range read in slices, all at one revision; between two of them anything may be written, and
  // compacted, but what `at` needs must not have been swept.
  struct RangeWalk {
    Revision at;
    std::string next;  // the key it goes on with
    bool done = false;
    bool more = false;                        // the limit left some out
    std::int64_t count = 0;                   // of keys in the range, once it is done
    std::int64_t listed = 0;                  // what the limit counts
    std::optional<std::int64_t> known_count;  // from an earlier walk
    // The versions that are omitted because they had expired; ascending. Null: none.
    std::shared_ptr<const std::vector<Place>> expired;
    std::size_t keys_hint = SIZE_MAX;  // more than the next slice is likely to need
  };
  struct RangeBudget {
    std::size_t keys = kRangeSliceKeys;    // looked at, of those that are there and those gone
    std::size_t bytes = kRangeSliceBytes;  // about, of keys and values
  };
  // While a walk may be below what is compacted, the links that new versions do not take over are
  // kept aside, up to kCutLinksMax; beyond that such a walk would miss keys: lost_cut_links().
  static constexpr std::size_t kCutLinksMax = 65'536;
  void keep_cut_links(bool on);
  bool lost_cut_links() const { return cut_links_lost_; }
  // `request` wants no sort (core/api/key_range.h) and is no single key.
  RangeWalk begin_range(const RangeRequest& request, std::optional<std::int64_t> now_ms = {}) const;
  // With `value_sizes`, it omits the values and appends the size of each there.
  std::vector<KeyValue> range_slice(const RangeRequest& request, RangeWalk& walk,
                                    RangeBudget budget,
                                    std::vector<std::size_t>* value_sizes = nullptr) const;
  // False only if the row did not exist at `revision`, which must have been pinned since then.
  bool may_have_existed(const std::string& name, Revision revision) const;
  std::optional<KeyValue> get(ByteView key) const;
  // The same without the value.
  std::optional<KeyValue> get_metadata(ByteView key) const;
  // The revision of the last put or delete of a row. It is never below the compacted revision,
  // because members remove older deletes at different times. An element's delete may leave no
  // trace.
  Revision last_change(ByteView name) const;
  // Stops when `budget` is exceeded.
  std::vector<std::string> keys_of(std::int64_t lease, RequestBudget* budget = nullptr) const;
  enum class Values : bool { kLeftOut, kRead };
  // Every change of the revisions [from, upto], in order, until `visit` returns false.
  using ChangeVisitor = std::function<bool(Place, const ChangeView&)>;
  void changes(Revision from, Revision upto, const ChangeVisitor& visit) const;
  // What a change made of its key, and what the key was before: nullopt where it was not there, or
  // where that is being swept away.
  static KeyValue key_value_of(Place place, const ChangeView& change);
  std::optional<KeyValue> before(Place place, const ChangeView& change) const;
  // Facts::digest as it was at a revision that is not compacted. nullopt: it was written before
  // digests were kept. After upgrade(), it is the digest at the last change in the history.
  std::optional<std::uint64_t> digest_at(Revision revision) const;
  // Every live key in the bounds, ascending, until `visit` returns false.
  void each(const KeyBounds& bounds, Values values,
            const std::function<bool(const KeyValue&)>& visit) const;

 private:
  // A version found in a range: views, valid during the visit. `value` is there where finding the
  // version has read it; else it is read later, and only if it is asked for.
  struct Version {
    ByteView key;
    VersionHead head;
    Place place;
    std::optional<ByteView> value;
    const NowRow* row = nullptr;  // if it is the current version
  };
  using VersionVisitor = std::function<bool(const Version&)>;

  void each_now(const KeyBounds& bounds, const VersionVisitor& visit) const;
  // Looks at no more than `keys_max` keys that are there now and as many that are gone. The key to
  // go on with; nullopt: there is none. A visitor that returns false has taken what it was shown.
  std::optional<std::string> each_at(const KeyBounds& bounds, Revision at, std::size_t keys_max,
                                     const VersionVisitor& visit) const;
  // Shows the version of one key at `at`, if it was there then. False: the visitor has had enough.
  bool show_at(ByteView key, const Tip& tip, Revision at, const VersionVisitor& visit) const;
  // `now_ms` if a key of `request` may have expired by then, and otherwise nullopt.
  std::optional<std::int64_t> expiry_time(const RangeRequest& request,
                                          std::optional<std::int64_t> now_ms) const;
  bool is_expired(ByteView key, std::int64_t now_ms) const;
  std::vector<Place> expired_versions(const KeyBounds& bounds, std::int64_t now_ms) const;
  // Counts the keys from walk.next on, with about `work` rows.
  void count_slice(RangeWalk& walk, const std::string& to, std::size_t work,
                   std::size_t segment_rows) const;
  std::string change_bytes(Place place) const;
  // The same where it may have been swept away: nullopt.
  std::optional<std::string> change_bytes_if_kept(Place place) const;
  // The value of the change of `key` at a place.
  std::string value_at(ByteView key, Place place) const;
  KeyValue read(const Version& version) const;
  void erase_row(ByteView key, const NowRow& was, bool from_redis = false);
  // Takes a live key from one lease to another; 0: none.
  void hang(ByteView key, std::int64_t from, std::int64_t to);
  // Appends a change of `key` to history and returns its new tip, encoded.
  std::string append(ByteView key, const Tip& tip, std::optional<VersionHead> head, ByteView value,
                     Writers writers);
  // The writers of a key after a change. It records the history that the change frees.
  Writers writers_after(ByteView key, const Tip& tip, std::size_t value_bytes, bool from_redis);
  // Whether a sweep may have erased the delete with this tip.
  bool is_forgotten(const Tip& deleted) const;

  void save_layout();
  void note_element(ByteView name, std::optional<ByteView> value, Revision created);
  // That of the last change at or before a revision.
  std::optional<std::uint64_t> last_digest(Revision revision) const;
  // A key has come (1) or gone (-1); of elements cp/state/txn.cc takes care.
  void count(ByteView key, int by);
  void note(ByteView key);
  // Where keys may be rewritten: keeps the rows of one as they are, and brings them back.
  void remember(ByteView key);
  void take_back(ByteView key);
  PutResult put_again(PutView put);

  void keep_cut_link(ByteView key, std::string tip);

  Table& table_;
  std::unique_ptr<LiveRows> live_;
  std::unique_ptr<Collections> collections_;
  std::unique_ptr<KeyCounts> counts_;
  std::unique_ptr<KeyspaceUsage> usage_;
  RedisHistory redis_history_;
  Removals removals_, removals_before_;
  Revision upgraded_at_;
  bool uses_pages_ = false;
  // digest_at() of the upgrade, the compaction or the release, whichever is the latest.
  std::uint64_t base_digest_ = 0;
  std::function<Revision()> pinned_;
  Moments moments_;
  ExpiryClock clock_;
  KeyEvents events_;
  std::vector<std::shared_ptr<Changed>> changed_;
  Facts facts_;
  Sweep sweep_, redis_sweep_;
  // Of this node alone: of keys that were put again after a delete that is compacted, the tips they
  // had, oldest first.
  bool keeps_cut_links_ = false, cut_links_lost_ = false;
  std::map<std::string, std::vector<std::string>, std::less<>> cut_links_;
  std::size_t cut_links_count_ = 0;
  // Of the command being run.
  std::uint64_t changes_ = 0;
  std::uint64_t subs_ = 0;  // places given out; changes_, and what was taken back
  struct Before {
    Place change;                          // what was done since
    std::optional<std::string> now, gone;  // its rows
  };
  std::optional<std::map<std::string, Before, std::less<>>> before_;  // if keys may be rewritten
  std::uint64_t digest_before_ = 0;
  std::uint64_t keys_before_ = 0;
  std::size_t events_before_ = 0;
};

}  // namespace capstan::cp
