#include "cp/state/keyspaces.h"

#include <algorithm>
#include <cstdlib>
#include <iterator>

#include "core/api/key_range.h"
#include "core/api/switch_phase.h"
#include "core/util/check.h"
#include "core/util/limits.h"
#include "cp/raft/mutants.h"
#include "cp/state/txn.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/redelivery.h"
#include "engine/catalog.h"
#include "engine/request_traits.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kForgottenAtOnce = 1000;  // rows
constexpr std::int64_t kClockOff = 50;          // ms, by which keys may end early

std::string text_of(const KeyspaceRule& rule) {
  return called(rule) + " (" + std::string(to_text(rule.mode)) + ", epoch " +
         std::to_string(rule.epoch.value) + ")";
}

Refusal not_over(const KeyspaceRule& rule) {
  return {Reason::kRecovering,
          "refused: the previous mode switch of " + text_of(rule) +
              " has not finished on every node. Nothing changed; try again shortly."};
}

Refusal too_late() {
  return {Reason::kWrongEpoch, "refused: this mode switch step is out of date."};
}

// As it was before a change of its mode began.
KeyspaceRule without_change(KeyspaceRule rule) {
  if (rule.leaving) {
    rule.merge = MergeRule::kNone;
    rule.durability.reset();
    rule.siblings.reset();
    rule.founders.clear();
  }
  if (rule.returning) rule.without.clear();
  rule.leaving = rule.returning = {};
  rule.fenced = false;
  rule.copies.clear();
  return rule;
}

// `founders`: who holds data now.
std::optional<Refusal> without_refusal(const KeyspaceRule& wanted) {
  const auto holds = [&](MemberId member) {
    return std::ranges::find(wanted.founders, member) != wanted.founders.end();
  };
  const auto is_left_out = [&](MemberId member) {
    return std::ranges::find(wanted.without, member) != wanted.without.end();
  };
  if (!std::ranges::all_of(wanted.without, holds)) {
    return Refusal{Reason::kInvalid,
                   "refused: only a member that stores data can be excluded. Nothing changed; see "
                   "capstan members list."};
  }
  if (wanted.without.empty() || !std::ranges::all_of(wanted.founders, is_left_out)) {
    return std::nullopt;
  }
  return Refusal{
      Reason::kInvalid,
      "refused: switching \"" + wanted.prefix +
          "\" to CP mode requires at least one member that is not excluded. Nothing changed."};
}

std::optional<Refusal> level_refusal(Consistency levels, Mode mode, Mode next_mode) {
  std::optional<std::string_view> why = unsupported_in(mode, levels);
  if (!why) why = unsupported_in(next_mode, levels);
  if (!why) return std::nullopt;
  return Refusal{Reason::kInvalid,
                 "refused: " + std::string(*why) + ". Nothing changed." +
                     (mode == next_mode ? ""
                                        : " During a switch, both modes must support the default "
                                          "levels; change them with capstan keyspace set.")};
}

Refusal not_in_cp(const KeyspaceRule& rule) {
  return {Reason::kWrongEpoch, (rule.prefix.empty() ? "refused: " : "refused: the keyspace ") +
                                   text_of(rule) +
                                   " is no longer in CP mode. Not applied; try again."};
}

// Asserts that the command in its scope makes a legal transition, unless it creates or drops the
// keyspace.
class PhaseCheck {
 public:
  PhaseCheck(const KeyspaceRules& rules, const std::string& prefix)
      : rules_(rules), prefix_(prefix) {
    if (const KeyspaceRule* rule = rules_.find(prefix_)) before_ = phase_of(*rule);
  }
  ~PhaseCheck() {
    const KeyspaceRule* rule = rules_.find(prefix_);
    if (before_ && rule != nullptr) CAPSTAN_ASSERT(may_follow(*before_, phase_of(*rule)));
  }

 private:
  const KeyspaceRules& rules_;
  const std::string& prefix_;
  std::optional<SwitchPhase> before_;
};

Refusal changed_since() {
  return {Reason::kWrongEpoch,
          "refused: these keys switched mode after the request was sent. Not applied; try again."};
}

}  // namespace

std::optional<Refusal> keyspace_refusal(const Touched& touched, Epoch knows) {
  for (const KeyspaceRule* rule : {touched.rule(), touched.other()}) {
    if (rule != nullptr && rule->mode == Mode::kAp) return not_in_cp(*rule);
  }
  return touched.latest() > knows ? std::optional(changed_since()) : std::nullopt;
}

bool stops_at_fence(const RequestBody& body) {
  if (Mutants::on(Mutant::kReadBehindFence)) return is_write(body);
  return !std::holds_alternative<SessionRequest>(body);
}

bool copies_agree(const KeyspaceRule& rule, const std::vector<MemberId>& of) {
  const CopyReport* first = nullptr;
  return !of.empty() && std::ranges::all_of(of, [&](MemberId member) {
    const auto copy = std::ranges::find(rule.copies, member, &CopyReport::member);
    if (copy == rule.copies.end()) return Mutants::on(Mutant::kCopyNotAwaited);
    if (first == nullptr) first = &*copy;
    const bool whole = !copy->digest.empty();  // else it has yet to look at what it holds
    // The digests of two layouts have different sizes (ap/engine/beginning.h).
    const auto has_layout = [&](const CopyReport& other) {
      return other.digest.size() == copy->digest.size() && std::ranges::count(of, other.member) > 0;
    };
    const CopyReport& peer =
        rule.returning ? *first : *std::ranges::find_if(rule.copies, has_layout);
    return (whole && copy->vector == first->vector && copy->digest == peer.digest) ||
           Mutants::on(Mutant::kCopiesNotCompared);
  });
}

// ---- What the log holds of one ------------------------------------------------------------------

// Plain keys, when they end, and what lies within keys. Of AP groups also when what lies there
// ends.
std::vector<Keyspaces::Area> Keyspaces::areas_of(const KeyspaceRule& rule) const {
  std::vector<Area> keys, all;
  for (const KeyRange& range : ranges_of(rules_, rule)) {
    KeyBounds bounds(range);
    // The empty key owns the expiry set of all keyspaces. Release 0.1.0 counts it as a key of the
    // default keyspace, and entries that such a member may apply must have the same effect here.
    if (bounds.from.empty() && mvcc_.clock().absolute()) bounds.from.push_back('\0');
    keys.push_back({std::move(bounds.from), std::move(bounds.to)});
  }
  all = keys;
  for (const Area& area : keys) all.push_back({expiry_name(area.from), expiry_name(area.to)});
  for (const Area& area : keys) {
    all.push_back(
        {expiry_name(collections_from(area.from)), expiry_name(collections_from(area.to))});
  }
  for (const Area& area : keys) {
    all.push_back({collections_from(area.from), collections_from(area.to)});
  }
  return all;
}

bool Keyspaces::is_of(const KeyspaceRule& rule, const std::string& row) const {
  const std::string key = key_of_row(row);  // empty for users and leases
  return !key.empty() && rules_.of(key).prefix == rule.prefix;
}

void Keyspaces::each_row(const KeyspaceRule& rule, const std::string& from,
                         const RowVisitor& visit) const {
  for (const Area& area : areas_of(rule)) {
    if (area.to <= from) continue;
    bool goes_on = true;
    mvcc_.each(KeyBounds::between(std::max(area.from, from), area.to), Mvcc::Values::kRead,
               [&](const KeyValue& kv) { return goes_on = visit(kv.key, kv.value); });
    if (!goes_on) return;
  }
}

bool Keyspaces::holds_any(const KeyspaceRule& rule) const {
  const auto gone = forgotten_.find(rule.epoch);
  const std::string from = gone == forgotten_.end() ? std::string() : gone->second;
  bool any = false;
  for (const Area& area : areas_of(rule)) {
    if (area.to <= from) continue;
    mvcc_.each(KeyBounds::between(std::max(area.from, from), area.to), Mvcc::Values::kLeftOut,
               [&](const KeyValue&) { return !(any = true); });
    if (any) return true;
  }
  return holds_outlines(rule);
}

bool Keyspaces::checks_initial_rules() const {
  return own_ == Mode::kAp && last_ > Epoch{1} && !Mutants::on(Mutant::kDroppedKeyspaceWritable);
}

std::optional<std::string> Keyspaces::row(const std::string& name) const {
  auto row = mvcc_.get(name);
  return row ? std::optional(std::move(row->value)) : std::nullopt;
}

std::vector<std::string> Keyspaces::leased(const KeyspaceRule& rule, std::size_t most) const {
  std::vector<std::string> found;
  leases_.each_ending(kLeaseTimeMax, [&](std::int64_t id, std::uint64_t) {
    for (std::string& key : mvcc_.keys_of(id)) {
      if (found.size() < most && (rule.prefix.empty() || rules_.of(key).prefix == rule.prefix)) {
        found.push_back(std::move(key));
      }
    }
    return found.size() < most;
  });
  return found;
}

std::vector<std::string> Keyspaces::streams(const KeyspaceRule& rule, std::size_t most) const {
  std::vector<std::string> found;
  if (tally_of(table_, kStreamIndex) == 0 || Mutants::on(Mutant::kStreamLeavesCp)) return found;
  const std::string prefix = std::string(kStreamIndex) + collections_from(rule.prefix);
  table_.scan(Space::kTally, prefix, end_of_prefix(prefix), [&](ByteView name, ByteView) {
    const std::string collection(name.substr(kStreamIndex.size()));
    // A deleted collection has an expiry row until its rows are reclaimed.
    if (is_of(rule, collection) && !row(expiry_name(collection))) {
      found.push_back(key_of_row(collection));
    }
    return found.size() < most;
  });
  return found;
}

std::optional<TxnRequest> Keyspaces::end_of_keys(Micros time) const {
  const auto ours = [this](ByteView key) { return rules_.of(key_of_row(key)).mode == Mode::kCp; };
  std::vector<std::string> keys = mvcc_.moments().due(time / kMillisecond, ours);
  if (keys.empty()) return std::nullopt;
  DataRequest end{{"end"}};
  TxnRequest txn{{}, {}, {}, true};
  constexpr std::size_t kReturnsMax = 32;  // the other pending rows stay due
  std::size_t returned_bytes = 0;
  for (std::string& key : keys) {
    if (!data::is_pending_row(key)) {
      end.args.push_back(std::move(key));
    } else if (txn.success.size() < kReturnsMax && returned_bytes < kEntryBytesMax) {
      returned_bytes += key.size() + row(key).value_or("").size();
      txn.success.push_back({data::return_request(key)});
    }
  }
  if (end.args.size() > 1) txn.success.insert(txn.success.begin(), {std::move(end)});
  return txn;
}

std::vector<std::string> Keyspaces::in_delivery(const KeyspaceRule& rule, std::size_t most) const {
  std::vector<std::string> keys;
  data::each_pending_key(table_, rule.prefix, [&](ByteView key) {
    const bool is_new = keys.empty() || keys.back() != key;
    if (is_new && rules_.of(key).prefix == rule.prefix) keys.emplace_back(key);
    return keys.size() < most;
  });
  return keys;
}

void Keyspaces::forget_some(const KeyspaceRule& rule) {
  if (orphans_.erase_outlines(rule)) return;
  std::vector<std::string> names;
  std::string& from = forgotten_[rule.epoch];
  each_row(rule, from, [&](const std::string& name, const std::string&) {
    names.push_back(name);
    return names.size() < kForgottenAtOnce;
  });
  if (!names.empty()) from = names.back();
  mvcc_.begin(true);
  for (const std::string& name : names) erase_row(mvcc_, leases_, name);
  mvcc_.end();
}

// ---- Changes ------------------------------------------------------------------------------------

std::optional<Refusal> Keyspaces::switch_refusal(const KeyspaceRule& there, Mode into) const {
  if (there.is_changing()) {
    return Refusal{Reason::kInvalid, "refused: " + text_of(there) + " is already switching to " +
                                         std::string(to_text(there.next_mode())) + " mode."};
  }
  if (there.mode == into) {
    return Refusal{Reason::kInvalid, "refused: " + text_of(there) + " is already in that mode."};
  }
  if (into == Mode::kAp) {
    if (auto no = orphans_.unresolved(there)) return no;
  }
  const bool over = into == Mode::kAp || (there.handed_over && !holds_any(there));
  return over && !has_returning_part(there) ? std::nullopt : std::optional(not_over(there));
}

bool Keyspaces::has_returning_part(const KeyspaceRule& rule) const {
  return std::ranges::any_of(rules_.all(), [&](const KeyspaceRule& part) {
    return part.returning && part.within == rule.epoch;
  });
}

std::optional<Refusal> Keyspaces::create_refusal(const std::string& prefix) const {
  if (rules_.all().size() > kKeyspacesMax) {
    return Refusal{Reason::kInvalid, "refused: the limit of " + std::to_string(kKeyspacesMax) +
                                         " keyspaces has been reached. Nothing changed."};
  }
  const KeyspaceRule& around = rules_.of(prefix);
  if (around.is_changing()) {
    return Refusal{Reason::kRecovering, "refused: \"" + prefix + "\" is inside " + text_of(around) +
                                            ", which is switching to " +
                                            std::string(to_text(around.next_mode())) +
                                            " mode. Nothing changed; try again shortly."};
  }
  // It leaves that one's group as a whole would; one part at a time, since who carries notes what
  // changes meanwhile.
  return around.mode == Mode::kAp ? switch_refusal(around, Mode::kCp) : std::nullopt;
}

// Nothing that the log still holds may show under another rule, and nothing may vanish there.
std::optional<Refusal> Keyspaces::drop_refusal(const KeyspaceRule& there) const {
  if (there.mode == Mode::kAp) {
    const bool over = !there.returning && !has_returning_part(there) && !holds_any(there);
    return over ? std::nullopt : std::optional(not_over(there));
  }
  if (auto no = orphans_.unresolved(there)) return no;
  KeyspaceRules then = rules_;
  then.erase(there.prefix);
  const KeyspaceRule& around = then.of(there.prefix);
  if (around.mode == Mode::kCp && !around.leaving) {
    if (!around.options.evicts() || there.options.evicts() || !holds_any(there)) return {};
    return Refusal{Reason::kNotSupported,
                   "refused: the keys of " + text_of(there) + " would fall to " + text_of(around) +
                       ", which evicts. Nothing changed. Delete them first, or turn its eviction "
                       "off."};
  }
  return Refusal{Reason::kNotSupported, "refused: the keys of " + text_of(there) +
                                            " cannot be moved to the enclosing keyspace " +
                                            text_of(around) +
                                            ". Nothing changed. To drop the keyspace and delete "
                                            "its keys, switch it to AP mode first."};
}

std::optional<Refusal> Keyspaces::refusal(const KeyspaceRequest& change) const {
  using Action = KeyspaceRequest::Action;
  const std::string& prefix = change.rule.prefix;
  const KeyspaceRule* there = rules_.find(prefix);
  if (!(there != nullptr ? there->options : KeyspaceOptions())
           .with(change.rule.options)
           .is_valid()) {
    return Refusal{Reason::kInvalid,
                   "refused: a keyspace that evicts needs a quota. Nothing changed. Give --quota, "
                   "or --eviction=noeviction."};
  }
  if (change.action != Action::kCreate) {
    if (there == nullptr) {
      return Refusal{Reason::kInvalid, "refused: there is no keyspace \"" + prefix +
                                           "\". Nothing changed; see capstan keyspace list."};
    }
    if (change.action == Action::kDrop) return drop_refusal(*there);
    if (change.action == Action::kConfigure) {
      return level_refusal(change.rule.consistency, there->mode, there->next_mode());
    }
    if (change.action != Action::kSwitch) return std::nullopt;
    if (auto no = switch_refusal(*there, change.rule.mode)) return no;
    if (auto no = without_refusal(change.rule)) return no;
    const KeyspaceRule& configured = change.rule.consistency.empty() ? *there : change.rule;
    if (auto no = level_refusal(configured.consistency, Mode::kCp, Mode::kAp)) return no;
    if (prefix.empty() && !mvcc_.clock().absolute()) {  // see areas_of()
      return Refusal{Reason::kRecovering,
                     "refused: the Raft log has not recorded the time yet. Nothing changed; try "
                     "again shortly."};
    }
  } else if (there != nullptr) {
    return Refusal{Reason::kInvalid, "refused: the keyspace " + text_of(*there) +
                                         " already exists. Nothing changed."};
  } else if (auto no = create_refusal(prefix)) {
    return no;
  }
  if (change.rule.mode == Mode::kCp) return std::nullopt;
  if (const auto found = with(change.rule).streams(change.rule, 1); !found.empty()) {
    return Refusal{Reason::kNotSupported,
                   "refused: \"" + found.front() +
                       "\" is a stream, and streams require CP mode. Nothing changed. Delete the "
                       "streams, or give them a CP keyspace of their own."};
  }
  if (const auto keys = with(change.rule).in_delivery(change.rule, 1); !keys.empty()) {
    return Refusal{Reason::kNotSupported,
                   "refused: \"" + keys.front() +
                       "\" has an unacknowledged pop, and --redis-redelivery requires CP mode. "
                       "Nothing changed. Stop its consumers, and wait for the redelivery."};
  }
  const std::vector<std::string> leased = with(change.rule).leased(change.rule, 1);
  if (leased.empty()) return std::nullopt;
  return Refusal{Reason::kNotSupported,
                 "refused: keys" + (prefix.empty() ? "" : " under \"" + prefix + "\"") +
                     " are attached to a lease (for example \"" + leased.front() +
                     "\"), and leases cannot switch mode. Nothing changed. Delete these keys, or "
                     "write them again without a lease."};
}

std::int64_t Keyspaces::clock_ahead(Micros wall) const {
  return mvcc_.clock().offset_ms().value_or((wall - leases_.facts().time) / kMillisecond);
}

// If the log's time has stood still since the change began, moments that were given later would be
// off by that on the other side: then they are copied anew first.
bool Keyspaces::set_clock(KeyspaceRule& rule, Micros wall) const {
  const std::int64_t ahead = clock_ahead(wall);
  const std::int64_t tolerance = mvcc_.clock().absolute() ? 0 : kClockOff;
  if (!mvcc_.moments().any() || std::abs(ahead - rule.clock_ahead) <= tolerance) return false;
  rule.clock_ahead = ahead;
  return true;
}

// A new keyspace, or the beginning of a change of mode.
KeyspaceRule Keyspaces::begun(const KeyspaceRequest& change) {
  const bool into_ap = change.rule.mode == Mode::kAp;
  const KeyspaceRule* there = rules_.find(change.rule.prefix);
  KeyspaceRule rule;
  if (there != nullptr) {
    rule = *there;
    rule.copies.clear();
    (into_ap ? rule.leaving : rule.returning) = last_;
  } else {
    rule.prefix = change.rule.prefix;
    rule.mode = change.rule.mode;
    rule.types = change.rule.types;
    rule.epoch = last_;
    if (const KeyspaceRule& around = rules_.of(rule.prefix); around.mode == Mode::kAp) {
      rule.mode = Mode::kAp;
      rule.within = around.epoch;
      rule.returning = last_ = next(last_);
      rule.handed_over = true;
    }
  }
  rule.clock_ahead = clock_ahead(change.wall);
  if (!change.rule.consistency.empty()) rule.consistency = change.rule.consistency;
  if (change.rule.scripts) rule.scripts = change.rule.scripts;
  rule.options = rule.options.with(change.rule.options);
  if (change.rule.siblings && rule.ap_epoch()) rule.siblings = change.rule.siblings;
  if (into_ap) {
    rule.merge = change.rule.merge;
    rule.durability = change.rule.durability;
    rule.founders = change.rule.founders;
  } else {
    rule.without = change.rule.without;
  }
  return rule;
}

// Where there are keys already a new AP keyspace begins in CP mode, so that nobody waits while its
// members copy them.
KeyspaceRule Keyspaces::leaving_first(KeyspaceRule rule) {
  rule.mode = Mode::kCp;
  rule.leaving = last_ = next(last_);
  return rule;
}

std::optional<Refusal> Keyspaces::apply(const KeyspaceRequest& change) {
  using Action = KeyspaceRequest::Action;
  if (auto no = refusal(change)) return no;
  const PhaseCheck check(rules_, change.rule.prefix);
  if (change.action == Action::kConfigure) {
    last_ = next(last_);  // a last epoch of 1 means that the log holds no rules
    KeyspaceRule rule = *rules_.find(change.rule.prefix);
    if (change.rule.sets_levels()) rule.consistency = change.rule.consistency;
    if (change.rule.scripts) rule.scripts = change.rule.scripts;
    rule.options = rule.options.with(change.rule.options);
    rules_.set(std::move(rule));
  } else if (change.action > Action::kOrphans) {
    const KeyspaceRule rule = *rules_.find(change.rule.prefix);
    const bool merges = change.action == Action::kMergeOrphans;
    if (auto no = orphans_.resolve(rules_, rule, merges)) return no;
  } else if (change.action == Action::kDrop) {
    rules_.erase(change.rule.prefix);
    forget_certificates(change.rule.prefix, 0);
  } else {
    last_ = next(last_);
    KeyspaceRule rule = begun(change);
    if (rule.epoch == last_ && rule.mode == Mode::kAp) {
      look_what_stays(rule);
      if (!rule.handed_over) rule = leaving_first(std::move(rule));
    }
    rules_.set(std::move(rule));
  }
  store();
  return std::nullopt;
}

std::optional<Refusal> Keyspaces::apply(const KeyspaceStep& step, const Actor& by) {
  if (step.kind == KeyspaceStep::Kind::kConflicts) {
    conflicts_.add(step);
    return std::nullopt;
  }
  const PhaseCheck check(rules_, step.prefix);
  const std::string before = encode_progress();
  std::optional<Refusal> refusal = apply_step(step, by);
  if (refusal && encode_progress() != before) store_progress();
  return refusal;
}

std::optional<Refusal> Keyspaces::apply_step(const KeyspaceStep& step, const Actor& by) {
  using Kind = KeyspaceStep::Kind;
  const KeyspaceRule* there = rules_.find(step.prefix);
  if (there == nullptr) return too_late();
  KeyspaceRule rule = *there;
  const auto of_member = [](auto& all, MemberId member) {
    std::erase_if(all, [&](const auto& one) { return one.member == member; });
  };
  if (step.kind == Kind::kAccount) {
    if (rule.epoch != step.about || !rule.proof.from) return too_late();
    of_member(rule.proof.writes, step.writes.member);
    rule.proof.writes.push_back(step.writes);
  } else if (rule.mode == Mode::kCp && rule.within && step.kind == Kind::kForget) {
    if (rule.epoch != step.about) return too_late();
    rule.within = {};
  } else if (rule.asked() != step.about) {
    return too_late();
  } else if (!rule.ap_epoch()) {
    const bool forgets = step.kind == Kind::kForget && rule.without.empty();
    if (!forgets && (step.kind != Kind::kOrphans || !orphans_.add_report(rule, step)))
      return too_late();
    if (forgets) orphans_.erase_outlines(rule);
    orphans_.erase_if_resolved(rule);
  } else if (step.kind == Kind::kReport) {
    if ((step.copy.vector == kMakesReady) != bool(rule.leaving)) return too_late();
    of_member(rule.copies, step.copy.member);
    rule.copies.push_back(step.copy);
  } else if (step.kind == Kind::kLeave) {
    if (!rule.leaving || (step.batch != 0 && step.batch != orphans_version())) return too_late();
    if (set_clock(rule, step.wall)) {
      rule.copies.clear();
    } else {
      rule = left(rule);
    }
  } else if (step.kind == Kind::kForget) {
    if (rule.is_changing()) return too_late();
    if (!rule.handed_over) {
      if (!copies_agree(rule, step.members)) return too_late();
      rule.handed_over = true;
      rule.proof.copies = std::exchange(rule.copies, {});
    }
    forget_some(rule);
  } else if (!rule.returning) {
    return too_late();
  } else if (step.kind == Kind::kCarry) {
    forgotten_.erase(rule.epoch);
    // Who begins anew may lack what the one before him had.
    while (step.batch == 0 && orphans_.erase_outlines(rule)) {
    }
    if (auto no = carry(step, by)) return no;
    orphans_.put_outlines(rule, step);
  } else if (step.kind == Kind::kAbort) {
    give_up(rule);
    store();
    return std::nullopt;
  } else if (step.kind == Kind::kFence) {
    rule.fenced = true;
  } else {
    const Carried carried = carried_[step.about];
    const bool whole = rule.fenced && carried.by == by && carried.batches == step.batch;
    if (!whole || !copies_agree(rule, step.members)) return too_late();
    if (!set_clock(rule, step.wall)) {
      carried_.erase(step.about);
      orphans_.exclude_absent(rule, step.members);
      rule = arrived(rule, carried.rows);
      rule.proof.siblings_dropped = step.siblings_dropped;
    }
  }
  rules_.set(std::move(rule));
  store();
  if (step.kind == Kind::kArrive) {
    // What has ended behind the fence, and was gone for readers there, must not show again.
    if (const auto end = end_of_keys(mvcc_.clock().now(leases_.facts().time))) {
      mvcc_.begin(true);
      CommandBudget unlimited(std::nullopt, false);
      TxnRun(mvcc_, leases_, *end, unlimited).run();
      mvcc_.end();
    }
  }
  return std::nullopt;
}

std::uint64_t Keyspaces::orphans_version() const {
  std::uint64_t version = 1;
  for (const KeyspaceRule& rule : rules_.all()) version += (told(rule) << 32) + parked(rule);
  return version;
}

void Keyspaces::begin_anew(const std::vector<MemberId>& founders,
                           const std::vector<Epoch>& restored) {
  carried_.clear();
  const KeyspaceRules before = rules_;
  for (const KeyspaceRule& was : before.all()) {
    if (was.returning && was.within) {
      rules_.erase(was.prefix);
      continue;
    }
    const bool has_store = std::ranges::find(restored, was.ap_epoch()) != restored.end();
    // A node can serve the new store before the cutover entry is durable in its own WAL.
    KeyspaceRule rule = !was.leaving ? without_change(was) : has_store ? left(was) : was;
    rule.copies.clear();
    rule.without.clear();
    orphans_.erase_if_resolved(rule);
    if (rule.ap_epoch()) rule.founders = founders;
    // Without its store, a fenced keyspace starts from the rows that were copied to the log.
    if (rule.mode == Mode::kAp && (has_store || was.fenced)) rule.handed_over = has_store;
    rules_.set(std::move(rule));
  }
  if (!before.only_own() || before.needs_version_3()) store();
}

// In CP mode from here on. One that was created in AP mode within another has come this way, and
// goes on.
KeyspaceRule Keyspaces::arrived(const KeyspaceRule& rule, std::uint64_t rows) {
  keep_certificate(without_change(rule));
  last_ = next(last_);
  KeyspaceRule back{.prefix = rule.prefix,
                    .mode = Mode::kCp,
                    .types = rule.types,
                    .epoch = last_,
                    .without = rule.without,
                    .within = rule.within,
                    .clock_ahead = rule.clock_ahead,
                    .consistency = rule.consistency,
                    .scripts = rule.scripts,
                    .options = rule.options};
  back.proof = {rule.epoch, mvcc_.revision(), rows, rule.copies};
  if (!rule.passes_through()) return back;
  back.merge = rule.merge;
  back.durability = rule.durability;
  back.siblings = rule.siblings;
  back.founders = rule.founders;
  return leaving_first(std::move(back));
}

// It stays in AP mode; a part that was to leave its group, in that.
void Keyspaces::give_up(const KeyspaceRule& rule) {
  carried_.erase(rule.returning);
  if (!rule.within) return rules_.set(without_change(rule));
  forgotten_.erase(rule.within);  // the log holds some of it, under the rule of that group again
  rules_.erase(std::string(rule.prefix));
}

// In AP mode from here on. Unless keys have come meanwhile that cannot go there: then it stays.
KeyspaceRule Keyspaces::left(const KeyspaceRule& rule) {
  if (!leased(rule, 1).empty() || !streams(rule, 1).empty()) return without_change(rule);
  if (!in_delivery(rule, 1).empty()) return without_change(rule);
  keep_certificate(without_change(rule));
  KeyspaceRule away{.prefix = rule.prefix,
                    .mode = Mode::kAp,
                    .merge = rule.merge,
                    .types = rule.types,
                    .durability = rule.durability,
                    .siblings = rule.siblings,
                    .epoch = rule.leaving,
                    .founders = rule.founders,
                    .clock_ahead = rule.clock_ahead,
                    .consistency = rule.consistency,
                    .scripts = rule.scripts,
                    .options = rule.options};
  away.proof.from = rule.epoch;
  away.proof.revision = mvcc_.revision();
  look_what_stays(away);
  return away;
}

// Of one that is in AP mode from here on. Which rows are its own depends on all rules.
void Keyspaces::look_what_stays(KeyspaceRule& rule) {
  rules_.set(rule);
  rule.handed_over = !holds_any(rule);
}

// In order and from one node.
std::optional<Refusal> Keyspaces::carry(const KeyspaceStep& step, const Actor& by) {
  Carried& carried = carried_[step.about];
  if (step.batch == 0) carried = {by, 0, carried.rows};
  if (carried.by != by || carried.batches != step.batch) return too_late();
  ++carried.batches;
  for (const auto& [name, value] : step.rows) carried.rows += mvcc_.get(name) ? 0 : 1;
  for (const std::string& name : step.gone) carried.rows -= mvcc_.get(name) ? 1 : 0;
  mvcc_.begin(true);
  for (const auto& [name, value] : step.rows) put_row(mvcc_, leases_, name, value);
  for (const std::string& name : step.gone) erase_row(mvcc_, leases_, name);
  mvcc_.end();
  return std::nullopt;
}

}  // namespace capstan::cp
