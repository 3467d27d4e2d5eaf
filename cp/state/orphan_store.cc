// The layout of orphans in Space::kMeta (notation: core/util/coding.h). keyspace_parts.cc declares
// an orphan.
//
//   "cp/outline/", be64 epoch, name   Version summary of a row, or ap/engine/key_outlines.cc
//   "cp/orphan/", be64 epoch, u8 needs manual merge, be64 number
//                                     u8 row existed, orphan
//   "cp/reported/", be64 member       Cluster version 3: the version vector of the first default
//                                     store that the member's orphan report covers.
//                                     The member's own actors have the sequence 2^55.
//   "cp/reported/", be64 member, be64 epoch
//                                     Cluster version 4: the version vector for any other store
//   "cp/orphan-ttl/", be64 epoch, key
//                                     i64 deadline, u64 revision of the merge
//   "cp/orphan-merged/", be64 epoch, key
//                                     u64 revision at which an unfinished merge last changed the
//                                     key
//
// An orphaned TTL is stored as the delete of a row. Its name is the expiry row of the key's
// collection of type `e`, followed by a be64 deadline and u8 flags. Flag 1 means that the key had a
// TTL. Flag 2 requires cluster version 3, and keeps the orphan listed if the key has changed. The
// version summary of an expiry row is its whole cell.
#include "cp/state/orphan_store.h"

#include <algorithm>
#include <utility>

#include "core/util/coding.h"
#include "core/util/fields.h"
#include "core/util/limits.h"
#include "core/util/shell_word.h"
#include "cp/raft/mutants.h"
#include "cp/state/keyspace_parts.h"
#include "cp/state/mvcc_data.h"
#include "cp/state/txn.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_command.h"
#include "datatypes/data_elements.h"
#include "datatypes/expiry.h"
#include "engine/catalog.h"

namespace capstan::cp {
namespace {

constexpr ByteView kOutlinePrefix = "cp/outline/", kOrphanPrefix = "cp/orphan/";
constexpr ByteView kReportedPrefix = "cp/reported/", kReportedEnd = "cp/reported0";
constexpr std::size_t kOutlinesAtOnce = 1000;  // rows
constexpr std::size_t kMergedAtOnce = 1000;    // rows
constexpr std::size_t kMergedBytes = kEntryBytesMax;
constexpr std::size_t kListedBytes = kRequestBytesMax;  // in one answer
constexpr std::size_t kPendingTtlsListed = 16;

// The epoch of the AP group that ended.
Epoch ended(const KeyspaceRule& rule) {
  return rule.mode == Mode::kAp ? rule.epoch : rule.proof.from;
}
std::string rows_of(ByteView prefix, const KeyspaceRule& rule) {
  std::string name(prefix);
  put_u64_be(name, ended(rule).value);
  return name;
}
std::string orphan_name(const KeyspaceRule& rule, bool manual, std::uint64_t number) {
  std::string name = rows_of(kOrphanPrefix, rule);
  put_u8(name, manual);
  put_u64_be(name, number);
  return name;
}
bool is_manual(ByteView name) { return name[kOrphanPrefix.size() + sizeof(std::uint64_t)] != 0; }

Refusal report_missing(const KeyspaceRule& rule) {
  return {Reason::kRecovering,
          "refused: " + called(rule) +
              " switched to CP mode without a member that has not yet reported its unreplicated "
              "writes. Nothing changed. Reconnect that member, or remove it permanently (capstan "
              "members remove)."};
}
Refusal orphans_remain(const KeyspaceRule& rule) {
  return {Reason::kInvalid,
          "refused: " + called(rule) +
              " has orphans (unreplicated writes from an excluded member). "
              "Nothing changed. List them with capstan keyspace orphans " +
              (rule.prefix.empty() ? "--default" : quoted_for_shell(rule.prefix)) +
              " and resolve them with merge-orphans or drop-orphans."};
}
Refusal no_orphans(const KeyspaceRule& rule) {
  return {Reason::kInvalid, "refused: " + called(rule) + " has no orphans. Nothing changed."};
}

// Returns nullopt if the row no longer holds a finite number. Release 0.1.0 lets the sum wrap.
std::optional<std::string> with_increment(const std::string& before, const Orphan& orphan,
                                          bool legacy_rules) {
  if (legacy_rules && orphan.added) {
    std::string sum = sum_text(before, *orphan.added);
    return sum == before ? std::nullopt : std::optional(std::move(sum));
  }
  const bool is_score = is_element(orphan.name) && has_order(orphan.name);
  const CounterKind kind = is_score ? CounterKind::kScore : CounterKind::kFloat;
  const std::optional<Amount> by =
      orphan.added ? Amount(*orphan.added) : Amount::parse(orphan.added_decimal.value_or(""));
  if (!by || !data::exact_value(before, kind)) return std::nullopt;
  return data::counter_text(before, *by, kind);
}

// The constructor must not do this, because Keyspaces::with() makes temporary stores.
void pin_last_switch(Mvcc& mvcc, const auto& counters) {
  mvcc.set_pinned_revision([&counters] {
    Revision last;
    for (const auto& [epoch, state] : counters) last = std::max(last, state.switched_at);
    return last;
  });
}

}  // namespace

OrphanStore::OrphanStore(Table& table, Mvcc& mvcc, const Leases& leases)
    : table_(table), mvcc_(mvcc), leases_(leases) {}

void OrphanStore::clear() {
  counters_.clear();
  erased_up_to_.clear();
  expiry_.load();
}

void OrphanStore::decode(Reader& in) {
  pin_last_switch(mvcc_, counters_);
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const Epoch epoch{in.varint()};
    counters_[epoch] = {{in.varint()}, in.varint(), in.varint(), in.varint()};
  }
}

void OrphanStore::encode(std::string& out) const {
  put_varint(out, counters_.size());
  for (const auto& [epoch, of] : counters_) {
    for (auto value : {epoch.value, of.switched_at.value, of.reports, of.orphans, of.next}) {
      put_varint(out, value);
    }
  }
}

OrphanStore::Counters OrphanStore::counters(const KeyspaceRule& rule) const {
  const auto at = counters_.find(ended(rule));
  return at == counters_.end() ? Counters{} : at->second;
}

std::optional<std::string> OrphanStore::outline(const KeyspaceRule& rule, ByteView name) const {
  return table_.get(Space::kMeta, rows_of(kOutlinePrefix, rule).append(name));
}

void OrphanStore::put_outlines(const KeyspaceRule& rule, const KeyspaceStep& step) {
  if (!step.counters.empty()) erased_up_to_.erase(ended(rule));
  for (const auto& [name, outline] : step.counters) {
    table_.put(Space::kMeta, rows_of(kOutlinePrefix, rule).append(name), outline);
  }
}

std::vector<std::string> OrphanStore::outline_names(const KeyspaceRule& rule,
                                                    std::size_t max) const {
  std::vector<std::string> names;
  const std::string prefix = rows_of(kOutlinePrefix, rule);
  const auto gone = erased_up_to_.find(ended(rule));
  table_.scan(Space::kMeta, gone == erased_up_to_.end() ? prefix : gone->second, {},
              [&](ByteView name, ByteView) {
                if (!name.starts_with(prefix) || names.size() == max) return false;
                names.emplace_back(name);
                return true;
              });
  return names;
}

bool OrphanStore::erase_outlines(const KeyspaceRule& rule) {
  const std::vector<std::string> names = outline_names(rule, kOutlinesAtOnce);
  for (const std::string& name : names) table_.erase(Space::kMeta, name);
  if (!names.empty()) erased_up_to_[ended(rule)] = names.back();
  return !names.empty();
}

void OrphanStore::exclude_absent(KeyspaceRule& rule, const std::vector<MemberId>& present) {
  const auto took_part = [&](MemberId member) {
    return std::ranges::find(present, member) != present.end();
  };
  std::erase_if(rule.copies, [&](const CopyReport& copy) { return !took_part(copy.member); });
  std::erase_if(rule.without, took_part);
  if (!rule.without.empty()) counters_[rule.epoch].switched_at = mvcc_.facts().revision;
  pin_last_switch(mvcc_, counters_);
}

bool OrphanStore::add_report(KeyspaceRule& rule, const KeyspaceStep& step) {
  const auto member = std::ranges::find(rule.without, step.copy.member);
  Counters& state = counters_[ended(rule)];
  if (member == rule.without.end() || step.batch != state.reports) return false;
  ++state.reports;
  expiry_.reported(rule, step.orphans);
  for (const Orphan& orphan : step.orphans) {
    if (Mutants::on(Mutant::kOrphansDropped)) break;
    const bool outdone =
        !orphan.is_increment() && std::ranges::find(step.gone, orphan.name) != step.gone.end();
    put(rule, orphan, outdone || orphan.name.empty());
  }
  put_outlines(rule, step);
  if (step.last) rule.without.erase(member);
  if (step.last && !step.copy.vector.empty()) {
    std::string name(kReportedPrefix);
    put_u64_be(name, step.copy.member.value);
    if (ended(rule) != Epoch{1}) put_u64_be(name, ended(rule).value);
    table_.put(Space::kMeta, name, step.copy.vector);
  }
  return true;
}

std::vector<std::string> OrphanStore::reported_vectors() const {
  std::vector<std::string> vectors;
  table_.scan(Space::kMeta, kReportedPrefix, kReportedEnd, [&](ByteView, ByteView vector) {
    vectors.emplace_back(vector);
    return true;
  });
  return vectors;
}

void OrphanStore::put(const KeyspaceRule& rule, const Orphan& orphan, bool manual) {
  Counters& state = counters_[ended(rule)];
  std::string row;
  put_u8(row, !orphan.name.empty() && mvcc_.get(orphan.name));  // no name: it was removed
  orphan_fields(Fields(row), orphan);
  table_.put(Space::kMeta, orphan_name(rule, manual, state.next++), row);
  ++state.orphans;
}

std::vector<Orphan> OrphanStore::list(const KeyspaceRule& rule,
                                      KeyspaceRequest::Action action) const {
  using Action = KeyspaceRequest::Action;
  std::vector<Orphan> orphans;
  if (action == Action::kOrphans) orphans = expiry_.pending(rule, kPendingTtlsListed);
  std::size_t bytes = 0;
  each_orphan(rule, [&](ByteView name, ByteView row) {
    if (action == Action::kMergeOrphans && is_manual(name)) return false;
    Reader in(row.substr(1));
    orphan_fields(Fields(in), orphans.emplace_back());
    orphans.back() = OrphanExpiry::shown(std::move(orphans.back()));
    bytes += row.size();
    return action == Action::kOrphans && bytes < kListedBytes;
  });
  return orphans;
}

void OrphanStore::each_from(const KeyspaceRule& rule, std::uint64_t position,
                            const std::function<bool(std::uint64_t, const Orphan&)>& visit) const {
  constexpr std::uint64_t kFirstManual = std::uint64_t{1} << 32;
  const std::string prefix = rows_of(kOrphanPrefix, rule);
  const bool manual = position >= kFirstManual;
  const std::string from = orphan_name(rule, manual, position - (manual ? kFirstManual : 0));
  table_.scan(Space::kMeta, from, {}, [&](ByteView name, ByteView row) {
    if (!name.starts_with(prefix)) return false;
    Reader in(row.substr(1));
    Orphan orphan;
    orphan_fields(Fields(in), orphan);
    const std::uint64_t number = Reader(name.substr(prefix.size() + 1)).u64_be();
    return visit(number + (is_manual(name) ? kFirstManual : 0),
                 OrphanExpiry::shown(std::move(orphan)));
  });
}

void OrphanStore::each_orphan(const KeyspaceRule& rule, const Visitor& visit) const {
  const std::string prefix = rows_of(kOrphanPrefix, rule);
  table_.scan(Space::kMeta, prefix, {}, [&](ByteView name, ByteView row) {
    return name.starts_with(prefix) && visit(name, row);
  });
}

bool OrphanStore::may_have_had(const KeyspaceRule& rule, const std::string& name) const {
  const auto state = counters_.find(ended(rule));
  if (state == counters_.end()) return false;
  return mvcc_.may_have_existed(name, state->second.switched_at);
}

// Returns false if an operator must decide.
bool OrphanStore::merge(const KeyspaceRules& rules, const Orphan& orphan, bool was_there,
                        Revision switched) {
  const std::string& name = orphan.name;
  // The key may belong to another keyspace by now.
  if (name.empty() || rules.of(key_of_row(name)).mode != Mode::kCp) return false;
  if (is_element(name)) {
    // A collection that was deleted since the switch has another generation.
    const Collection of = collection_of(name);
    if (of.generation != data::generation_of(MvccData(mvcc_, leases_), of.key)) return false;
  }
  const auto now = mvcc_.get(name);
  const std::optional<std::string> there = now ? std::optional(now->value) : std::nullopt;
  if (orphan.is_increment()) {
    std::optional<std::string> sum =
        with_increment(there.value_or("0"), orphan, !mvcc_.clock().absolute());
    if (!sum) return false;
    put_row(mvcc_, leases_, name, *std::move(sum));
    return true;
  }
  if (there == orphan.value) return true;
  if (now ? now->mod_revision > switched : was_there) return false;
  if (orphan.value) {
    put_row(mvcc_, leases_, name, *orphan.value);
  } else {
    erase_row(mvcc_, leases_, name);
  }
  return true;
}

std::optional<Refusal> OrphanStore::resolve(const KeyspaceRules& rules, const KeyspaceRule& rule,
                                            bool merges) {
  const auto state = counters_.find(ended(rule));
  if (state == counters_.end() || state->second.orphans == 0) return no_orphans(rule);
  struct Stored {
    std::string name;
    bool was_there;
    Orphan orphan;
  };
  std::vector<Stored> some;
  std::size_t bytes = 0;
  each_orphan(rule, [&](ByteView name, ByteView row) {
    if (merges && is_manual(name)) return false;
    Reader in(row);
    const bool was_there = in.u8() != 0;
    some.push_back({std::string(name), was_there, {}});
    orphan_fields(Fields(in), some.back().orphan);
    bytes += row.size();
    return some.size() < kMergedAtOnce && bytes < kMergedBytes;
  });
  mvcc_.begin(true);
  for (const auto& [name, was_there, orphan] : some) {
    table_.erase(Space::kMeta, name);
    --state->second.orphans;
    if (!merges) continue;
    expiry_.before_merge(rule, orphan, state->second.switched_at);
    if (expiry_.is_outdated(orphan) ||
        !merge(rules, orphan, was_there, state->second.switched_at)) {
      expiry_.not_merged(orphan);
      put(rule, orphan, true);
    }
  }
  for (const Orphan& orphan : expiry_.take_skipped()) put(rule, orphan, true);
  mvcc_.end();
  expiry_.after_merge(rule, list(rule, KeyspaceRequest::Action::kMergeOrphans).empty());
  erase_if_resolved(rule);
  return std::nullopt;
}

void OrphanStore::erase_if_resolved(const KeyspaceRule& rule) {
  const auto state = counters_.find(ended(rule));
  if (state != counters_.end() && rule.without.empty() && state->second.orphans == 0) {
    counters_.erase(state);
  }
}

std::optional<Refusal> OrphanStore::unresolved(const KeyspaceRule& rule) const {
  if (rule.mode == Mode::kAp) return std::nullopt;
  if (!rule.without.empty()) return report_missing(rule);
  if (count(rule) > 0) return orphans_remain(rule);
  if (!has_outlines(rule)) return std::nullopt;
  return Refusal{Reason::kRecovering,
                 "refused: the previous mode switch of \"" + rule.prefix +
                     "\" has not finished on every node. Nothing changed; try again shortly."};
}

std::optional<Refusal> OrphanStore::inner_refusal(const KeyspaceRules& rules,
                                                  const KeyspaceRequest& change) const {
  using enum KeyspaceRequest::Action;
  const std::string& prefix = change.rule.prefix;
  const KeyspaceRule* inner = rules.find(prefix);
  // A report tells evicted rows from deleted ones by the keyspace that they have moved to.
  const bool hides_move = change.action == kDrop && inner != nullptr && inner->mode == Mode::kCp &&
                          bool(inner->proof.from);
  const bool rewrites_keys =
      (change.action == kCreate || change.action == kSwitch) && change.rule.mode == Mode::kAp;
  for (const KeyspaceRule& outer : rules.all()) {
    if (outer.prefix == prefix || !prefix.starts_with(outer.prefix)) continue;
    if (hides_move && !outer.without.empty()) return report_missing(outer);
    if (!rewrites_keys || count(outer) == 0) continue;
    bool loses_ttl = false;
    each_orphan(outer, [&](ByteView name, ByteView row) {
      if (is_manual(name)) return false;
      Reader in(row.substr(1));
      Orphan orphan;
      orphan_fields(Fields(in), orphan);
      loses_ttl =
          OrphanExpiry::is_discardable(orphan) && key_of_row(orphan.name).starts_with(prefix);
      return !loses_ttl;
    });
    if (loses_ttl) return orphans_remain(outer);
  }
  return std::nullopt;
}

}  // namespace capstan::cp
