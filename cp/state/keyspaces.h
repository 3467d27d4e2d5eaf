// The rules of keyspaces as part of the replicated state (core/api/keyspace.h): every member knows
// the same at the same place of the log, and a command whose keys belong to a group of their own by
// then is refused there, whoever took it and when.
//
// A keyspace leaves the log once its members have made ready for that, or the leader waits no
// longer. What the log holds of it stays as it is until every founder of the group has said that it
// has it, all the same; then it goes, some rows at a time. What comes back is put where it was,
// unseen until all of it is there: most of it while clients still write, the rest behind a fence.
// tests/model has the protocol as a whole.
//
// A keyspace that is created within one in AP mode begins so, too: as a part of that one's group,
// on its way into the log. Given up, it was never there. Once it has arrived the group still has
// its rows, until the leader has deleted them there.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/api/keyspace.h"
#include "core/storage/table.h"
#include "cp/state/command.h"
#include "cp/state/conflict_archive.h"
#include "cp/state/lease.h"
#include "cp/state/mvcc.h"
#include "cp/state/orphan_store.h"
#include "engine/router.h"

namespace capstan::cp {

// In the place of its vector, from a member that makes ready for AP mode: it says how near that is,
// and has no copy to be compared yet. So it counts before the keyspace leaves, and never after.
inline constexpr std::string_view kMakesReady = "makes ready";

class Keyspaces {
 public:
  // `own`: the mode in which the cluster was founded.
  Keyspaces(Table& table, Mvcc& mvcc, const Leases& leases, Mode own)
      : table_(table), mvcc_(mvcc), leases_(leases), own_(own) {}

  // Takes them from the table, as at start.
  void load();
  std::optional<Refusal> apply(const KeyspaceRequest& change);
  // `by`: who put it there. What comes too late changes nothing.
  std::optional<Refusal> apply(const KeyspaceStep& step, const Actor& by);
  // Adapts restored rules to a new cluster. `restored` lists the AP epochs whose stores it has. A
  // switch to AP mode continues, and a switch to CP mode is cancelled.
  void begin_anew(const std::vector<MemberId>& founders, const std::vector<Epoch>& restored);

  const KeyspaceRules& rules() const { return rules_; }
  Mode founding_mode() const { return own_; }
  // No rule has had a later one. Of a rule that is not there now an epoch up to here is over.
  Epoch last_epoch() const { return last_; }
  // Of this object: another number whenever the rules may have changed.
  std::uint64_t version() const { return version_; }
  // One number of all of them; 0: there is but the cluster's own.
  std::uint64_t digest() const { return digest_; }

  // Where rows of a keyspace have their names, in the log as in a group: [from, to), ascending.
  struct Area {
    std::string from, to;
  };
  std::vector<Area> areas_of(const KeyspaceRule& rule) const;
  bool is_of(const KeyspaceRule& rule, const std::string& row) const;

  // The rows of a keyspace in the log, from a name on, in an order that is the same everywhere,
  // until `visit` returns false.
  using RowVisitor = std::function<bool(const std::string& name, const std::string& value)>;
  void each_row(const KeyspaceRule& rule, const std::string& from, const RowVisitor& visit) const;
  bool holds_any(const KeyspaceRule& rule) const;
  // Whether requests must be checked even if the default keyspace is the only one. In an AP
  // cluster, a request can reach the log after its keyspace has been dropped.
  bool checks_initial_rules() const;
  // One of them; nullopt: the log has none of this name.
  std::optional<std::string> row(const std::string& name) const;
  // Keys of it that hang on a lease. All leases belong to the default keyspace, so for that one
  // this includes the keys of other keyspaces.
  std::vector<std::string> leased(const KeyspaceRule& rule, std::size_t most) const;
  // Its streams, which keep it in CP mode too.
  std::vector<std::string> streams(const KeyspaceRule& rule, std::size_t most) const;
  // So do its lists with an unacknowledged pop (datatypes/redelivery.h).
  std::vector<std::string> in_delivery(const KeyspaceRule& rule, std::size_t most) const;
  // These, as they would be with this rule.
  Keyspaces with(const KeyspaceRule& rule) const {
    KeyspaceRules then = rules_;
    then.set(rule);
    return {table_, mvcc_, leases_, std::move(then)};
  }
  // Takes away keys whose moment has come by then (datatypes/expiry.h), and leaves those that have
  // left the log. nullopt: there is none.
  std::optional<TxnRequest> end_of_keys(Micros time) const;

  // ---- Where members were left out (cp/state/orphan_store.h)
  // With what they alone had: as much as fits; after a command for it, what the next would take.
  KeyspacesResult answer(const KeyspaceRequest& request) const;
  std::uint64_t parked(const KeyspaceRule& rule) const { return orphans_.count(rule); }
  std::optional<std::string> outline(const KeyspaceRule& rule, ByteView name) const {
    return orphans_.outline(rule, name);
  }
  std::uint64_t told(const KeyspaceRule& rule) const { return orphans_.reports(rule); }
  std::vector<std::string> reported_vectors() const { return orphans_.reported_vectors(); }
  bool holds_outlines(const KeyspaceRule& rule) const { return orphans_.has_outlines(rule); }
  bool may_have_had(const KeyspaceRule& rule, const std::string& name) const {
    return orphans_.may_have_had(rule, name);
  }
  bool changed_since_switch(const KeyspaceRule& rule, const std::string& key) const {
    return orphans_.changed_since_switch(rule, key);
  }
  // Changes with each report and each merge of orphans. From cluster version 4, a kLeave step
  // carries it as its batch, and applies only if it is still the same.
  std::uint64_t orphans_version() const;
  const OrphanExpiry& orphan_expiry() const { return orphans_.expiry(); }
  OrphanExpiry& orphan_expiry() { return orphans_.expiry(); }
  const OrphanStore& orphans() const { return orphans_; }
  const ConflictArchive& conflicts() const { return conflicts_; }

 private:
  Keyspaces(Table& table, Mvcc& mvcc, const Leases& leases, KeyspaceRules rules)
      : Keyspaces(table, mvcc, leases, rules.own().mode) {
    rules_ = std::move(rules);
  }
  std::optional<Refusal> refusal(const KeyspaceRequest& change) const;
  std::optional<Refusal> drop_refusal(const KeyspaceRule& there) const;
  std::optional<Refusal> switch_refusal(const KeyspaceRule& there, Mode into) const;
  std::optional<Refusal> create_refusal(const std::string& prefix) const;
  bool has_returning_part(const KeyspaceRule& rule) const;
  void forget_some(const KeyspaceRule& rule);
  std::int64_t clock_ahead(Micros wall) const;  // of the log's time, in ms
  bool set_clock(KeyspaceRule& rule, Micros wall) const;
  KeyspaceRule begun(const KeyspaceRequest& change);
  KeyspaceRule leaving_first(KeyspaceRule rule);
  KeyspaceRule left(const KeyspaceRule& rule);
  KeyspaceRule arrived(const KeyspaceRule& rule, std::uint64_t rows);
  void give_up(const KeyspaceRule& rule);
  void look_what_stays(KeyspaceRule& rule);
  std::optional<Refusal> carry(const KeyspaceStep& step, const Actor& by);
  std::optional<Refusal> apply_step(const KeyspaceStep& step, const Actor& by);

  void store();
  // A refused step can add an empty entry to the progress of imports and orphan reports. The entry
  // enters the digest at the next store(), as it does on members that run an earlier release. Until
  // then a row of its own preserves it across a restart or a snapshot.
  void store_progress();
  std::string encode_progress() const;
  void decode_progress(Reader& in);
  void keep_certificate(const KeyspaceRule& over);
  void forget_certificates(const std::string& prefix, std::size_t but_last);
  std::vector<KeyspaceRule> certificates(const std::string& prefix) const;

  Table& table_;
  Mvcc& mvcc_;
  const Leases& leases_;
  const Mode own_;
  KeyspaceRules rules_;
  Epoch last_{1};
  std::uint64_t digest_ = 0, version_ = 0;

  // What has been carried here, by whom; another goes on with what is there.
  struct Carried {
    Actor by;
    std::uint64_t batches = 0, rows = 0;
  };
  std::map<Epoch, Carried> carried_;  // by attempt

  OrphanStore orphans_{table_, mvcc_, leases_};
  ConflictArchive conflicts_{table_};

  // Of rows that are being forgotten: none is left before this one. Of this object alone, so that
  // it need not pass over what is gone again and again.
  std::map<Epoch, std::string> forgotten_;
};

// Why what has these keys is not for the log of the CP keys; nullopt: it is.
std::optional<Refusal> keyspace_refusal(const Touched& touched, Epoch knows = {UINT64_MAX});
// The same of a request, or the body of a command.
// `knows`: the latest epoch its node knew of when it put it there. Its keys may have left the log
// since, and returned, and its client may have asked again meanwhile.
template <class Body>
std::optional<Refusal> keyspace_refusal(const KeyspaceRules& rules, const Body& body,
                                        Epoch knows = {UINT64_MAX},
                                        bool checks_initial_rules = false) {
  if (rules.is_initial() && !checks_initial_rules) return std::nullopt;
  Touched touched(rules);
  std::visit(touched, body);
  return keyspace_refusal(touched, knows);
}

// Reads do, too: the keyspace may be in the log by now, and written there, without this node having
// heard of it.
bool stops_at_fence(const RequestBody& body);

// Have all of these said the same of their copies?
bool copies_agree(const KeyspaceRule& rule, const std::vector<MemberId>& of);

}  // namespace capstan::cp
