// Gives merged orphans their TTLs.
//
// A TTL must not apply to a value that a client wrote after the switch, but the merge command of
// cluster version 2 decides each row alone. An expiry time is therefore reported as the deletion of
// a row that never exists, and the name of that row holds the deadline. Every release merges such
// an orphan without effect. This class watches the merge. If nothing else has changed the key since
// the switch, it yields an ordinary transaction that sets the TTL. Otherwise an orphan that was
// reported at cluster version 3 stays listed, and an older one is discarded.
//
// Invariants:
// - Below cluster version 3, this class changes nothing that members compare. It only keeps its own
//   rows in Space::kMeta, where release 0.2.0 ignores them.
// - After a report at cluster version 3, all members have the same cp/orphan-merged/ rows.
// - A transaction compares the key's last change, so any member may submit it, any number of times.
//
//   cp/orphan-ttl/ EPOCH key      the deadline, and the revision of the merge
//   cp/orphan-merged/ EPOCH key   the revision of the last merge of a key that no client has
//   changed
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "cp/state/lease.h"
#include "cp/state/mvcc.h"

namespace capstan::cp {

class OrphanExpiry {
 public:
  OrphanExpiry(Mvcc& mvcc, const Leases& leases) : mvcc_(mvcc), leases_(leases) {}

  // The orphan that gives `key` a deadline in Unix milliseconds. kNever removes the TTL.
  // `replaces`: the key had a TTL at the switch. `stays_listed` requires cluster version 3.
  static Orphan orphan_of(MemberId member, const std::string& key, std::int64_t deadline,
                          bool replaces, bool stays_listed = false);
  // Presents such an orphan as a write to the key's expiry row. Other orphans are unchanged.
  static Orphan shown(Orphan orphan);
  // Whether it is a TTL that a merge discards if its key has been written since the switch.
  static bool is_discardable(const Orphan& orphan);

  // A deletion that has been compacted does not count as a change.
  bool changed_since(const std::string& key, Revision revision) const;

  // Call this for each step of a report.
  void reported(const KeyspaceRule& rule, const std::vector<Orphan>& orphans);
  // Call this inside the merge command, before each orphan.
  void before_merge(const KeyspaceRule& rule, const Orphan& orphan, Revision switched);
  // Whether a change of its key since the switch keeps the orphan listed. It follows
  // before_merge().
  bool is_outdated(const Orphan& orphan) const;
  // The orphan was left to the operator, so its key must not get the TTL.
  void not_merged(const Orphan& orphan);
  // The TTL orphans of this command that must be left to the operator after all.
  std::vector<Orphan> take_skipped();
  // Call this after the command. `finished`: the keyspace has no more orphans that can be merged.
  void after_merge(const KeyspaceRule& rule, bool finished);
  // Call this before a compaction, which erases the evidence that a client has removed a TTL.
  void before_compaction() { store(); }
  void load();

  // The TTLs that are merged but not set yet, as transactions and as orphans without a member.
  std::vector<TxnRequest> transactions(const KeyspaceRule& rule, std::size_t max) const;
  std::vector<Orphan> pending(const KeyspaceRule& rule, std::size_t max) const;
  // Whether the request names a merged key whose TTL is not set yet and has ended by `unix_ms`.
  bool names_expired_key(const KeyspaceRules& rules, const RequestBody& request,
                         std::int64_t unix_ms) const;

 private:
  struct Pending {
    std::int64_t deadline = 0;
    Revision merged;  // the last change of the key
  };
  void store();
  bool is_needed(const std::string& key, const Pending& expiry) const;

  Mvcc& mvcc_;
  const Leases& leases_;
  struct Touched {
    bool unchanged = true;  // by clients since the switch
    std::optional<std::int64_t> deadline = {};
    std::vector<Orphan> listed_if_changed = {};
  };
  std::map<std::string, Touched> command_;  // the keys of the current merge command
  // pending() erases the entries that are no longer needed.
  mutable std::map<Epoch, std::map<std::string, Pending>> pending_;
};

}  // namespace capstan::cp
