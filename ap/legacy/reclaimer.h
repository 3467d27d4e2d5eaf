// Removes the rows of keys that have expired, or that a client has deleted in one step.
//
// Readers do not see such a key, because its expiry row hides it (crdt/expiry_register.h). A sweep
// removes the rows over as many event-loop iterations as it needs, and the expiry row last. Sweeps
// start at these times:
//
//   an expired key    when the caller's horizon passes its deadline (ap/engine/expiry_horizon.h)
//   a sealed key      after a pause, or at once if writes survive the seal and must become visible
//   a deleted key     at once on the node that deleted it; elsewhere if that node makes no progress
//   any of them       when a client writes to the key
//
// Invariant: an expiry writes tombstones only if no renewal can be missing here, or if a client
// replaces the key. Otherwise it is tentative (ap/legacy/mark_rules.h), from cluster version 4.
//
// All state here is in memory. The expiry rows are enough to resume after a restart.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/expiry_standby.h"
#include "ap/engine/key_count.h"
#include "ap/legacy/mark_resolver.h"
#include "ap/legacy/row_replica.h"
#include "datatypes/request_budget.h"

namespace capstan::ap::legacy {

class Reclaimer {
 public:
  // An iteration visits about this many rows in the background, which takes a few milliseconds.
  static constexpr std::size_t kRowsPerIteration = 512;
  static constexpr std::size_t kExpiriesMin = 64;  // of a call of expire() that follows no write

  Reclaimer(Replica& replica, const Table& table, MarkResolver& marks)
      : replica_(replica), table_(table), marks_(marks) {}

  // `paused`: the disk is behind, so only small keys are swept, and only for a client's write.
  void begin_turn(bool paused) { left_ = paused ? 0 : kRowsPerIteration; }
  bool is_exhausted() const { return left_ == 0; }
  // Does a bounded part of the sorting that a scan of the expiry times needs. True: it is complete.
  bool prepare_expiry_scan() { return prepare_scan(Space::kOrder, left_); }
  // Sweeps some keys whose deadline is not later than `upto`. Returns whether more may be due.
  // Their rows follow the writes since the last call, so a backlog shrinks without starving the
  // clients.
  bool expire(Micros upto);
  ExpiryStandby::RowsByKey first_overdue(Micros upto) const;
  // See MarkResolver::finalize_stable().
  void finalize(Micros delay) { marks_.finalize_stable(delay, left_); }
  // Continues the sweeps of sealed and deleted keys.
  void advance();
  // Finds the deleted keys whose sweep a restart has interrupted.
  void resume();
  // A local client has deleted `key`.
  void deleted(const std::string& key);

  // False means that no key is hidden or marked.
  bool may_have_work() const;
  // Continues the sweep of a large key that must precede a write. Returns true if none is left.
  bool prepare_write(const std::string& key);
  // Whether a write must first change what is left of the key. `replaces`: it deletes or overwrites
  // the whole key.
  bool has_remains(const std::string& key, bool replaces);
  // Removes what is left of an expired, deleted or emptied key in one step, unless a large key
  // exceeds `budget`. It may be part of a trial run. Returns whether anything was left.
  bool finish(const std::string& key, bool replaces, RequestBudget& budget);

  // The deleted keys that still have rows.
  KeyCount deleted_keys() const;
  // The same for the scheduled sweeps, without a scan. nullopt if there are many.
  std::optional<KeyCount> deleted_keys_if_few() const;
  // Whether a seal of `key` may not have been applied yet.
  bool is_scheduled(const std::string& key) const { return sweeps_.contains(key); }

 private:
  struct Sweep {
    std::vector<Moment> times;  // of the expiry row, when the current pass began
    // Seals that must be applied even if the expiry row no longer has them.
    std::vector<Moment> kept;
    std::string resume_at;        // empty between passes
    bool began_in_sync = false;   // rows that the seals cover could still arrive
    bool waits_for_sync = false;  // for the last pass
    bool urgent = false;
    Micros noticed = 0;  // wall time
    Micros due = 0;      // monotonic time
  };

  // What one step of a sweep does.
  struct Step {
    std::vector<Moment> times;
    bool all = false;                // the key has expired without a seal
    bool replaces = false;           // the removal is final
    RequestBudget* whole = nullptr;  // if set, the step completes the pass within this budget

    bool ends(const Moment& time) const;
    // Whether only the times that end here could restore the hidden writes of `cell`.
    bool must_mark_again(const Cell& cell) const;
  };

  Sweep& schedule(const std::string& key, Micros delay);
  void forget(const std::string& key);
  void take_notices();
  bool prepare_scan(Space space, std::size_t& left) const;
  bool is_synced(const Sweep& sweep) const;
  bool is_small(const std::string& key) const;
  std::uint64_t element_rows(const std::string& key) const;
  bool has_only_ttl(const std::string& key) const;
  std::optional<Step> step_before_write(const std::string& key);
  bool ends_missed_renewal(const std::string& key, const Step& step) const;
  bool is_stable(const Cell& cell) const;
  // `is_needed`: the sweep has met a row that some member lacks.
  std::optional<ExpiryMark> tentative_mark(const std::string& key, const Step& step,
                                           bool is_needed = false) const;
  void run(const std::string& key);
  // These return true when the pass is complete.
  bool take_step(const std::string& key, const Step& step);
  bool remove_rows(const std::string& key, Sweep& sweep, const Step& step, std::size_t& left,
                   RequestBudget& budget);
  void clear_expiry_row(const std::string& key, bool all);

  Replica& replica_;
  const Table& table_;
  MarkResolver& marks_;
  std::size_t left_ = kRowsPerIteration;
  Revision expired_at_;  // of the replica, after the last call of expire()
  std::map<std::string, Sweep> sweeps_;
  std::set<std::pair<Micros, std::string>> queue_;  // each sweep, by its due time
};

}  // namespace capstan::ap::legacy
