// What members alone had of keyspaces that returned to the log without them. Rows of Space::kMeta,
// by the epoch of the group that ended:
//
//   cp/outline/ EPOCH name     a cell of it as all others had it (ap/engine/left_out.h), so that whoever
//                              comes back can tell what is beyond that
//   cp/orphan/  EPOCH 0|1 n    what it told, behind whether the log had the row then: to be merged;
//                              to be looked at by people, since others have written the row later
#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/limits.h"
#include "cp/raft/mutants.h"
#include "cp/state/keyspace_parts.h"
#include "cp/state/keyspaces.h"
#include "cp/state/txn.h"
#include "datatypes/data_command.h"
#include "datatypes/expiry.h"

namespace capstan::cp {
namespace {

constexpr ByteView kOutlinePrefix = "cp/outline/", kOrphanPrefix = "cp/orphan/";
constexpr std::size_t kOutlinesAtOnce = 1000;  // rows
constexpr std::size_t kMergedAtOnce = 1000;    // likewise
constexpr std::size_t kMergedBytes = kEntryBytesMax;
constexpr std::size_t kListedBytes = kRequestBytesMax;  // in one answer

std::string outlines_of(Epoch ended) {
  std::string name(kOutlinePrefix);
  put_u64_be(name, ended.value);
  return name;
}
std::string orphans_of(Epoch ended) {
  std::string name(kOrphanPrefix);
  put_u64_be(name, ended.value);
  return name;
}
std::string orphan_name(Epoch ended, bool stays, std::uint64_t number) {
  std::string name = orphans_of(ended);
  put_u8(name, stays);
  put_u64_be(name, number);
  return name;
}
bool stays(ByteView name) { return name[kOrphanPrefix.size() + sizeof(std::uint64_t)] != 0; }

Refusal still_owed(const KeyspaceRule& rule) {
  return {Reason::kRecovering,
          "refused: \"" + rule.prefix +
              "\" switched to CP mode without a member that has not yet reported its unreplicated "
              "writes. Nothing changed. Reconnect that member, or remove it permanently (capstan "
              "members remove)."};
}
Refusal still_parked(const KeyspaceRule& rule) {
  return {Reason::kInvalid, "refused: \"" + rule.prefix +
                                "\" has orphans (unreplicated writes from an excluded member). "
                                "Nothing changed. List them with capstan keyspace orphans " +
                                rule.prefix +
                                " and resolve them with merge-orphans or drop-orphans."};
}
Refusal no_orphans(const KeyspaceRule& rule) {
  return {Reason::kInvalid, "refused: \"" + rule.prefix + "\" has no orphans. Nothing changed."};
}

}  // namespace

Epoch Keyspaces::ended(const KeyspaceRule& rule) {
  return rule.mode == Mode::kAp ? rule.epoch : rule.proof.from;
}

// ---- Outlines -----------------------------------------------------------------------------------

std::optional<std::string> Keyspaces::outline(const KeyspaceRule& rule, ByteView name) const {
  return table_.get(Space::kMeta, outlines_of(ended(rule)).append(name));
}

void Keyspaces::keep_outlines(const KeyspaceRule& rule, const KeyspaceStep& step) {
  if (!step.counters.empty()) outlines_gone_.erase(ended(rule));
  for (const auto& [name, outline] : step.counters) {
    table_.put(Space::kMeta, outlines_of(ended(rule)).append(name), outline);
  }
}

std::vector<std::string> Keyspaces::some_outlines(const KeyspaceRule& rule, std::size_t max) const {
  std::vector<std::string> names;
  const std::string prefix = outlines_of(ended(rule));
  const auto gone = outlines_gone_.find(ended(rule));
  table_.scan(Space::kMeta, gone == outlines_gone_.end() ? prefix : gone->second, {},
              [&](ByteView name, ByteView) {
                if (!name.starts_with(prefix) || names.size() == max) return false;
                names.emplace_back(name);
                return true;
              });
  return names;
}

bool Keyspaces::holds_outlines(const KeyspaceRule& rule) const {
  return !some_outlines(rule, 1).empty();
}

// True: there were some.
bool Keyspaces::forget_outlines(const KeyspaceRule& rule) {
  const std::vector<std::string> names = some_outlines(rule, kOutlinesAtOnce);
  for (const std::string& name : names) table_.erase(Space::kMeta, name);
  if (!names.empty()) outlines_gone_[ended(rule)] = names.back();
  return !names.empty();
}

// Of a keyspace that has arrived with the copies of these.
void Keyspaces::leave_out(KeyspaceRule& rule, const std::vector<MemberId>& others) {
  const auto took_part = [&](MemberId member) {
    return std::ranges::find(others, member) != others.end();
  };
  std::erase_if(rule.copies, [&](const CopyReport& copy) { return !took_part(copy.member); });
  std::erase_if(rule.without, took_part);
  if (!rule.without.empty()) left_out_[rule.epoch].returned = mvcc_.facts().revision;
}

// ---- What is told -------------------------------------------------------------------------------

std::uint64_t Keyspaces::told(const KeyspaceRule& rule) const {
  const auto at = left_out_.find(ended(rule));
  return at == left_out_.end() ? 0 : at->second.told;
}

// In order, from whomever: who compared with outlines that have grown since does it again.
bool Keyspaces::take_orphans(KeyspaceRule& rule, const KeyspaceStep& step) {
  const auto member = std::ranges::find(rule.without, step.copy.member);
  LeftOut& left_out = left_out_[ended(rule)];
  if (member == rule.without.end() || step.batch != left_out.told) return false;
  ++left_out.told;
  for (const Orphan& orphan : step.orphans) {
    if (Mutants::on(Mutant::kOrphansDropped)) break;
    const bool outdone =
        !orphan.added && std::ranges::find(step.gone, orphan.name) != step.gone.end();
    park(rule, orphan, outdone || orphan.name.empty());
  }
  keep_outlines(rule, step);
  if (step.last) rule.without.erase(member);
  return true;
}

void Keyspaces::park(const KeyspaceRule& rule, const Orphan& orphan, bool for_people) {
  LeftOut& left_out = left_out_[ended(rule)];
  std::string row;
  put_u8(row, !orphan.name.empty() && mvcc_.get(orphan.name));  // without: it was removed
  put_orphan(row, orphan);
  table_.put(Space::kMeta, orphan_name(ended(rule), for_people, left_out.next++), row);
  ++left_out.parked;
}

KeyspacesResult Keyspaces::answer(const KeyspaceRequest& request) const {
  using Action = KeyspaceRequest::Action;
  if (request.action == Action::kCertificates) return {certificates(request.rule.prefix)};
  KeyspacesResult result{rules_.all()};
  const KeyspaceRule* rule = rules_.find(request.rule.prefix);
  const bool about_orphans =
      request.action >= Action::kOrphans && request.action <= Action::kDropOrphans;
  if (!about_orphans || rule == nullptr) return result;
  std::size_t bytes = 0;
  each_orphan(*rule, [&](ByteView name, ByteView row) {
    if (request.action == Action::kMergeOrphans && stays(name)) return false;
    Reader in(row.substr(1));
    result.orphans.push_back(read_orphan(in));
    bytes += row.size();
    return request.action == Action::kOrphans && bytes < kListedBytes;
  });
  return result;
}

std::uint64_t Keyspaces::parked(const KeyspaceRule& rule) const {
  const auto at = left_out_.find(ended(rule));
  return at == left_out_.end() ? 0 : at->second.parked;
}

void Keyspaces::each_orphan(const KeyspaceRule& rule, const Visitor& visit) const {
  const std::string prefix = orphans_of(ended(rule));
  table_.scan(Space::kMeta, prefix, {}, [&](ByteView name, ByteView row) {
    return name.starts_with(prefix) && visit(name, row);
  });
}

// ---- What becomes of it -------------------------------------------------------------------------

bool Keyspaces::may_have_had(const KeyspaceRule& rule, const std::string& name) const {
  const auto left_out = left_out_.find(ended(rule));
  if (left_out == left_out_.end()) return false;
  const auto then = static_cast<std::int64_t>(left_out->second.returned.value);
  return mvcc_.check_revision(then) ||
         mvcc_.range({.range = {name, ""}, .revision = then, .count_only = true}).count > 0;
}

// False: people have to decide.
bool Keyspaces::merge(const Orphan& orphan, bool was_there, Revision returned) {
  const std::string& name = orphan.name;
  // It may have got a keyspace of its own since.
  if (name.empty() || rules_.of(key_of_row(name)).mode != Mode::kCp) return false;
  const auto now = mvcc_.get(name);
  const std::optional<std::string> there = now ? std::optional(now->value) : std::nullopt;
  if (orphan.added) {
    const std::string before = there.value_or("0");
    std::string sum = sum_text(before, *orphan.added);
    if (sum == before) return false;  // it is no number any more
    put_row(mvcc_, leases_, name, std::move(sum));
    return true;
  }
  if (there == orphan.value) return true;
  if (now ? now->mod_revision > returned : was_there) return false;
  if (orphan.value) {
    put_row(mvcc_, leases_, name, *orphan.value);
  } else {
    erase_row(mvcc_, leases_, name);
  }
  return true;
}

std::optional<Refusal> Keyspaces::settle_orphans(const KeyspaceRule& rule, bool merges) {
  const auto left_out = left_out_.find(ended(rule));
  if (left_out == left_out_.end() || left_out->second.parked == 0) return no_orphans(rule);
  struct Parked {
    std::string name;
    bool was_there;
    Orphan orphan;
  };
  std::vector<Parked> some;
  std::size_t bytes = 0;
  each_orphan(rule, [&](ByteView name, ByteView row) {
    if (merges && stays(name)) return false;
    Reader in(row);
    const bool was_there = in.u8() != 0;
    some.push_back({std::string(name), was_there, read_orphan(in)});
    bytes += row.size();
    return some.size() < kMergedAtOnce && bytes < kMergedBytes;
  });
  mvcc_.begin(true);
  for (const auto& [name, was_there, orphan] : some) {
    table_.erase(Space::kMeta, name);
    --left_out->second.parked;
    if (merges && !merge(orphan, was_there, left_out->second.returned)) park(rule, orphan, true);
  }
  mvcc_.end();
  forget_settled(rule);
  return std::nullopt;
}

// Nobody owes anything, and nothing is parked.
void Keyspaces::forget_settled(const KeyspaceRule& rule) {
  const auto left_out = left_out_.find(ended(rule));
  if (left_out != left_out_.end() && rule.without.empty() && left_out->second.parked == 0) {
    left_out_.erase(left_out);
  }
}

std::optional<Refusal> Keyspaces::orphan_refusal(const KeyspaceRule& rule) const {
  if (rule.mode == Mode::kAp) return std::nullopt;
  if (!rule.without.empty()) return still_owed(rule);
  if (parked(rule) > 0) return still_parked(rule);
  if (!holds_outlines(rule)) return std::nullopt;
  return Refusal{Reason::kRecovering,
                 "refused: the previous mode switch of \"" + rule.prefix +
                     "\" has not finished on every node. Nothing changed; try again shortly."};
}

}  // namespace capstan::cp
