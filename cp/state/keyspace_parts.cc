// The field lists in this file declare a keyspace change, a switch step, an orphan, a rule and
// levels. Wall times are the leader's, in microseconds. A version summary is an AP cell
// (ap/replica/cell.cc) without its value.
//
// A rule has all its fields from format 2. An orphan with a decimal increment needs cluster version
// 2. Levels, action 9 (set), an empty prefix and table format 3 need cluster version 3. Only format
// 3 lists the rule of the default keyspace. The last two flags of an orphan need cluster version 5.
//
// Options and table format 4 need cluster version 5. A change that has options also has the limits
// and the levels before them.
//
// The step kinds are 0 report, 1 cut over to AP, 2 release CP rows, 3 import rows, 4 fence, 5 cut
// over to CP, 6 abort, 7 counts and 8 orphans. During pre-copy, a report's vector is the literal
// `makes ready`, and a changing digest shows progress. In kind 8, the deleted names are rows that
// another member wrote later. Its report has a vector only for the first default store of an AP
// cluster.
#include "cp/state/keyspace_parts.h"

#include <cstdint>
#include <utility>

#include "cp/state/command.h"

namespace capstan::cp {
namespace {

constexpr auto kAsCopy = [](auto io, auto& copy) {
  io.u64(copy.member);
  io.bytes(copy.vector);
  io.bytes(copy.digest);
};

constexpr auto kAsAccount = [](auto io, auto& account) {
  io.u64(account.member);
  for (auto& count : account.before) io.varint(count);
  for (auto& count : account.during) io.varint(count);
};

bool has_limits(const KeyspaceRule& rule) {
  return rule.types.any() || rule.durability || rule.siblings || rule.scripts;
}

// 0 without a value, otherwise the enumerator plus 1.
int optional_number(const auto& field) { return field ? 1 + std::to_underlying(*field) : 0; }

template <class Enum>
void assign_optional(auto io, auto& field, int stored, Enum last) {
  io.require(stored <= 1 + std::to_underlying(last));
  if (stored > 0) io.assign(field, static_cast<Enum>(stored - 1));
}

// The byte of the types is full, so lists and streams are the high bits of the durability byte.
// The script rule is the high half of the sibling byte.
void limit_fields(auto io, Like<KeyspaceRule> auto& rule) {
  constexpr int kAllowsLists = 0x80, kAllowsStreams = 0x40;
  constexpr auto kList = static_cast<std::size_t>(KeyType::kList);
  constexpr auto kStream = static_cast<std::size_t>(KeyType::kStream);
  std::uint64_t types = rule.types.to_ulong();
  int durability = optional_number(rule.durability) | (rule.types.test(kList) ? kAllowsLists : 0) |
                   (rule.types.test(kStream) ? kAllowsStreams : 0);
  int siblings = optional_number(rule.siblings) | optional_number(rule.scripts) << 4;
  io.u8(types);
  io.u8(durability);
  io.u8(siblings);
  io.assign(rule.types, KeyTypes(types)
                            .set(kList, (durability & kAllowsLists) != 0)
                            .set(kStream, (durability & kAllowsStreams) != 0));
  assign_optional(io, rule.durability, durability % kAllowsStreams, Durability::kNone);
  assign_optional(io, rule.siblings, siblings & 0xf, SiblingRule::kKeep);
  assign_optional(io, rule.scripts, siblings >> 4, ScriptRule::kWrite);
}

}  // namespace

void orphan_fields(auto io, Like<Orphan> auto& orphan) {
  io.u64(orphan.member);
  io.bytes(orphan.name);
  bool has_value = orphan.value.has_value(), has_added = orphan.added.has_value();
  bool has_decimal = orphan.added_decimal.has_value();
  io.flags(has_value, has_added, has_decimal, orphan.is_renewed, orphan.has_deadline);
  io.require(has_value + has_added + has_decimal <= 1);
  if (has_value) io.bytes(io.content(orphan.value));
  if (has_added) io.u64(io.content(orphan.added));
  if (has_decimal) io.bytes(io.content(orphan.added_decimal));
}

bool needs_whole(const KeyspaceRule& rule) { return has_limits(rule) || rule.proof.revision; }

void rule_fields(auto io, Like<KeyspaceRule> auto& rule, bool whole) {
  io.bytes(rule.prefix);
  io.u8(rule.mode);
  io.u8(rule.merge);
  io.varint(rule.epoch);
  io.list(rule.founders, kAsU64);
  io.list(rule.without, kAsU64);
  io.varint(rule.leaving);
  io.varint(rule.returning);
  io.varint(rule.within);
  io.u8(rule.fenced);
  io.u64(rule.clock_ahead);
  io.u8(rule.handed_over);
  io.list(rule.copies, kAsCopy);
  io.varint(rule.proof.from);
  io.varint(rule.proof.rows);
  io.list(rule.proof.copies, kAsCopy);
  io.list(rule.proof.writes, kAsAccount);
  if (!whole) return;
  limit_fields(io, rule);
  io.varint(rule.proof.revision);
  io.varint(rule.proof.siblings_dropped);
}

void level_fields(auto io, Like<Consistency> auto& levels) {
  io.u8(levels.read);
  io.u8(levels.write);
  io.varint(levels.max_age_ms, UINT32_MAX);
  io.require(levels.is_valid());
}

void option_fields(auto io, Like<KeyspaceOptions> auto& options) {
  bool has_conditions = options.conditions.has_value(), has_quota = options.quota.has_value();
  bool has_eviction = options.eviction.has_value();
  io.flags(has_conditions, has_quota, has_eviction);
  if (has_conditions) io.enumeration(io.content(options.conditions), ConditionRule::kLocal);
  if (has_quota) io.varint(io.content(options.quota));
  if (has_eviction) io.enumeration(io.content(options.eviction), EvictionPolicy::kVolatileTtl);
}

void change_fields(auto io, Like<KeyspaceRequest> auto& keyspace) {
  auto& rule = keyspace.rule;
  using enum KeyspaceRequest::Action;
  io.u8(keyspace.action);
  io.require(keyspace.action <= kDropOrphans || keyspace.action == kConfigure);
  io.bytes(rule.prefix);
  io.enumeration(rule.mode, Mode::kAp);
  io.enumeration(rule.merge, MergeRule::kCounter);
  io.list(rule.founders, kAsU64);
  io.list(rule.without, kAsU64);
  io.u64(keyspace.wall);
  if (io.has_tail(has_limits(rule) || !rule.consistency.empty() || !rule.options.empty())) {
    limit_fields(io, rule);
    const bool has_levels = io.has_tail(!rule.consistency.empty() || !rule.options.empty());
    if (has_levels) level_fields(io, rule.consistency);
    const bool has_options = io.has_tail(!rule.options.empty());
    if (has_options) option_fields(io, rule.options);
    io.require(has_options  ? !rule.options.empty()
               : has_levels ? !rule.consistency.empty()
                            : has_limits(rule));
  }
  io.require((!rule.prefix.empty() || keyspace.action > kDrop) && rule.mode >= Mode::kCp);
}

void step_fields(auto io, Like<KeyspaceStep> auto& step) {
  using Step = KeyspaceStep::Kind;
  io.enumeration(step.kind, Step::kConflicts);
  io.bytes(step.prefix);
  io.varint(step.about);
  kAsCopy(io, step.copy);
  io.list(step.members, kAsU64);
  io.varint(step.batch);
  io.list(step.rows, kAsBytesPair);
  io.list(step.gone, kAsBytes);
  io.list(step.counters, kAsBytesPair);
  if (step.kind == Step::kAccount) kAsAccount(io, step.writes);
  if (has_wall(step)) io.u64(step.wall);
  if (step.kind == Step::kArrive && io.has_tail(step.siblings_dropped > 0)) {
    io.varint(step.siblings_dropped);
    io.require(step.siblings_dropped > 0);
  }
  if (step.kind != Step::kOrphans) return;
  io.list(step.orphans, [](auto stream, auto& orphan) { orphan_fields(stream, orphan); });
  io.flags(step.last);
}

template void orphan_fields(FieldWriter, const Orphan&);
template void orphan_fields(FieldReader, Orphan&);
template void rule_fields(FieldWriter, const KeyspaceRule&, bool);
template void rule_fields(FieldReader, KeyspaceRule&, bool);
template void level_fields(FieldWriter, const Consistency&);
template void level_fields(FieldReader, Consistency&);
template void option_fields(FieldWriter, const KeyspaceOptions&);
template void option_fields(FieldReader, KeyspaceOptions&);
template void change_fields(FieldWriter, const KeyspaceRequest&);
template void change_fields(FieldReader, KeyspaceRequest&);
template void step_fields(FieldWriter, const KeyspaceStep&);
template void step_fields(FieldReader, KeyspaceStep&);

}  // namespace capstan::cp
