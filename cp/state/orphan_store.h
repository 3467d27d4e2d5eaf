// Stores the orphans of keyspaces that switched to CP mode without some of their members.
//
// An orphan is an unreplicated write of an excluded member. The store is part of the replicated
// state. Its rows are in Space::kMeta, under the epoch of the AP group that ended:
//
//   cp/outline/ EPOCH name     the version of a key that all other members had
//                              (ap/engine/left_out.h); a returning member reports what exceeds it
//   cp/orphan/  EPOCH 0|1 n    whether the log had the key, then the orphan; 0: it can be merged;
//                              1: an operator must decide, because the key was written again
//   cp/reported/ MEMBER        the version vector of a complete report, if the member sent one
//
// count() always equals the number of orphan rows. The caller persists the counters with encode().
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/api/keyspace.h"
#include "core/storage/table.h"
#include "core/util/coding.h"
#include "cp/state/lease.h"
#include "cp/state/mvcc.h"
#include "cp/state/orphan_expiry.h"

namespace capstan::cp {

class OrphanStore {
 public:
  OrphanStore(Table& table, Mvcc& mvcc, const Leases& leases);

  void clear();  // resets the state in memory, before a decode()
  void decode(Reader& in);
  void encode(std::string& out) const;

  std::optional<std::string> outline(const KeyspaceRule& rule, ByteView name) const;
  bool has_outlines(const KeyspaceRule& rule) const { return !outline_names(rule, 1).empty(); }
  void put_outlines(const KeyspaceRule& rule, const KeyspaceStep& step);
  // Erases one batch. Returns false if there were none.
  bool erase_outlines(const KeyspaceRule& rule);

  // The keyspace switches with the replicas of `present`. Only the others stay in rule.without.
  void exclude_absent(KeyspaceRule& rule, const std::vector<MemberId>& present);
  // Stores a member's report. Returns false unless the member is excluded and step.batch equals
  // reports(). A member that compared with outdated outlines must compare again.
  bool add_report(KeyspaceRule& rule, const KeyspaceStep& step);
  std::uint64_t reports(const KeyspaceRule& rule) const { return counters(rule).reports; }
  std::vector<std::string> reported_vectors() const;
  std::uint64_t count(const KeyspaceRule& rule) const { return counters(rule).orphans; }
  // True if the key existed at the switch, or if that history is compacted.
  bool may_have_had(const KeyspaceRule& rule, const std::string& name) const;
  bool changed_since_switch(const KeyspaceRule& rule, const std::string& key) const {
    return expiry_.changed_since(key, counters(rule).switched_at);
  }
  const OrphanExpiry& expiry() const { return expiry_; }
  OrphanExpiry& expiry() { return expiry_; }

  // kOrphans lists as many as fit, after the TTLs that are being merged.
  // A merge or drop lists the first that the next one would take.
  std::vector<Orphan> list(const KeyspaceRule& rule, KeyspaceRequest::Action action) const;
  // Visits them in order until `visit` returns false. A position has 33 bits.
  void each_from(const KeyspaceRule& rule, std::uint64_t position,
                 const std::function<bool(std::uint64_t position, const Orphan&)>& visit) const;
  // Merges or drops one batch.
  std::optional<Refusal> resolve(const KeyspaceRules& rules, const KeyspaceRule& rule, bool merges);
  // Erases the counters if every excluded member has reported and no orphan is left.
  void erase_if_resolved(const KeyspaceRule& rule);
  // Why the keyspace may not yet switch again or be dropped.
  std::optional<Refusal> unresolved(const KeyspaceRule& rule) const;
  // Why the orphans of an enclosing keyspace forbid the change. The node that admits the request
  // checks this, because the log must apply a change as every release does.
  std::optional<Refusal> inner_refusal(const KeyspaceRules& rules,
                                       const KeyspaceRequest& change) const;

 private:
  struct Counters {
    Revision switched_at;
    std::uint64_t reports = 0, orphans = 0;
    std::uint64_t next = 0;  // the number of the next orphan row
  };
  Counters counters(const KeyspaceRule& rule) const;
  std::vector<std::string> outline_names(const KeyspaceRule& rule, std::size_t max) const;
  void put(const KeyspaceRule& rule, const Orphan& orphan, bool manual);
  void each_orphan(const KeyspaceRule& rule, const Visitor& visit) const;
  bool merge(const KeyspaceRules& rules, const Orphan& orphan, bool was_there, Revision switched);

  Table& table_;
  Mvcc& mvcc_;
  const Leases& leases_;
  std::map<Epoch, Counters> counters_;
  OrphanExpiry expiry_{mvcc_, leases_};
  // No outline is left before this name. It is not replicated, and only saves scans of erased rows.
  std::map<Epoch, std::string> erased_up_to_;
};

}  // namespace capstan::cp
