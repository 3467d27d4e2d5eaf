#include "cp/state/keyspace_parts.h"

#include <utility>

#include "cp/state/command.h"

namespace capstan::cp {
namespace {

void put_copies(std::string& out, const std::vector<CopyReport>& copies) {
  put_varint(out, copies.size());
  for (const CopyReport& copy : copies) {
    put_u64(out, copy.member.value);
    put_bytes(out, copy.vector);
    put_bytes(out, copy.digest);
  }
}
std::vector<CopyReport> read_copies(Reader& in) {
  std::vector<CopyReport> copies;
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    CopyReport& copy = copies.emplace_back();
    copy.member = {in.u64()};
    copy.vector = in.bytes();
    copy.digest = in.bytes();
  }
  return copies;
}

using Pairs = std::vector<std::pair<std::string, std::string>>;
void put_pairs(std::string& out, const Pairs& pairs) {
  put_varint(out, pairs.size());
  for (const auto& [name, value] : pairs) {
    put_bytes(out, name);
    put_bytes(out, value);
  }
}
void read_pairs(Reader& in, Pairs& pairs) {
  const std::uint64_t count = in.varint();
  if (!in.plausible(count, 2)) in.reject();
  while (in.ok() && pairs.size() < count) {
    std::string name(in.bytes());
    pairs.emplace_back(std::move(name), in.bytes());
  }
}

void put_account(std::string& out, const WriteAccount& account) {
  put_u64(out, account.member.value);
  for (const WriteCounts* counts : {&account.before, &account.during}) {
    for (const std::uint64_t count : *counts) put_varint(out, count);
  }
}

WriteAccount read_account(Reader& in) {
  WriteAccount account;
  account.member = {in.u64()};
  for (WriteCounts* counts : {&account.before, &account.during}) {
    for (std::uint64_t& count : *counts) count = in.varint();
  }
  return account;
}

bool has_limits(const KeyspaceRule& rule) {
  return rule.types.any() || rule.durability || rule.siblings;
}

void put_limits(std::string& out, const KeyspaceRule& rule) {
  put_u8(out, static_cast<std::uint8_t>(rule.types.to_ulong()));
  put_u8(out, rule.durability ? 1 + static_cast<std::uint8_t>(*rule.durability) : 0);
  put_u8(out, rule.siblings ? 1 + static_cast<std::uint8_t>(*rule.siblings) : 0);
}

void read_limits(Reader& in, KeyspaceRule& rule) {
  rule.types = KeyTypes(in.u8());
  const std::uint8_t durability = in.u8();
  if (durability > 1 + static_cast<std::uint8_t>(Durability::kNone)) in.reject();
  if (durability > 0) rule.durability = static_cast<Durability>(durability - 1);
  const std::uint8_t siblings = in.u8();
  if (siblings > kSiblingWords.size()) in.reject();
  if (siblings > 0) rule.siblings = static_cast<SiblingRule>(siblings - 1);
}

}  // namespace

void put_members(std::string& out, const std::vector<MemberId>& members) {
  put_varint(out, members.size());
  for (const MemberId member : members) put_u64(out, member.value);
}

std::vector<MemberId> read_members(Reader& in) {
  std::vector<MemberId> members;
  const std::uint64_t count = in.varint();
  if (!in.plausible(count, 8)) in.reject();
  while (in.ok() && members.size() < count) members.push_back({in.u64()});
  return members;
}

void put_orphan(std::string& out, const Orphan& orphan) {
  put_u64(out, orphan.member.value);
  put_bytes(out, orphan.name);
  put_u8(out, static_cast<std::uint8_t>(orphan.value.has_value() | orphan.added.has_value() << 1));
  if (orphan.value) put_bytes(out, *orphan.value);
  if (orphan.added) put_u64(out, static_cast<std::uint64_t>(*orphan.added));
}

Orphan read_orphan(Reader& in) {
  Orphan orphan;
  orphan.member = {in.u64()};
  orphan.name = in.bytes();
  const std::uint8_t flags = in.u8();
  if (flags > 2) in.reject();
  if ((flags & 1) != 0) orphan.value = in.bytes();
  if ((flags & 2) != 0) orphan.added = static_cast<std::int64_t>(in.u64());
  return orphan;
}

bool needs_whole(const KeyspaceRule& rule) { return has_limits(rule) || rule.proof.revision; }

void put_rule(std::string& out, const KeyspaceRule& rule, bool whole) {
  put_bytes(out, rule.prefix);
  put_u8(out, static_cast<std::uint8_t>(rule.mode));
  put_u8(out, static_cast<std::uint8_t>(rule.merge));
  put_varint(out, rule.epoch.value);
  put_members(out, rule.founders);
  put_members(out, rule.without);
  put_varint(out, rule.leaving.value);
  put_varint(out, rule.returning.value);
  put_varint(out, rule.within.value);
  put_u8(out, rule.fenced);
  put_u64(out, static_cast<std::uint64_t>(rule.clock_ahead));
  put_u8(out, rule.handed_over);
  put_copies(out, rule.copies);
  put_varint(out, rule.proof.from.value);
  put_varint(out, rule.proof.rows);
  put_copies(out, rule.proof.copies);
  put_varint(out, rule.proof.writes.size());
  for (const WriteAccount& account : rule.proof.writes) put_account(out, account);
  if (!whole) return;
  put_limits(out, rule);
  put_varint(out, rule.proof.revision.value);
  put_varint(out, rule.proof.siblings_dropped);
}

KeyspaceRule read_rule(Reader& in, bool whole) {
  KeyspaceRule rule;
  rule.prefix = in.bytes();
  rule.mode = static_cast<Mode>(in.u8());
  rule.merge = static_cast<MergeRule>(in.u8());
  rule.epoch = {in.varint()};
  rule.founders = read_members(in);
  rule.without = read_members(in);
  rule.leaving = {in.varint()};
  rule.returning = {in.varint()};
  rule.within = {in.varint()};
  rule.fenced = in.u8() != 0;
  rule.clock_ahead = static_cast<std::int64_t>(in.u64());
  rule.handed_over = in.u8() != 0;
  rule.copies = read_copies(in);
  rule.proof.from = {in.varint()};
  rule.proof.rows = in.varint();
  rule.proof.copies = read_copies(in);
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    rule.proof.writes.push_back(read_account(in));
  }
  if (whole) {
    read_limits(in, rule);
    rule.proof.revision = {in.varint()};
    rule.proof.siblings_dropped = in.varint();
  }
  return rule;
}

void put_change(std::string& out, const KeyspaceRequest& keyspace) {
  put_u8(out, static_cast<std::uint8_t>(keyspace.action));
  put_bytes(out, keyspace.rule.prefix);
  put_u8(out, static_cast<std::uint8_t>(keyspace.rule.mode));
  put_u8(out, static_cast<std::uint8_t>(keyspace.rule.merge));
  put_members(out, keyspace.rule.founders);
  put_members(out, keyspace.rule.without);
  put_u64(out, static_cast<std::uint64_t>(keyspace.wall));
  if (has_limits(keyspace.rule)) put_limits(out, keyspace.rule);
}
KeyspaceRequest read_change(Reader& in) {
  KeyspaceRequest keyspace;
  keyspace.action = read_enum(in, KeyspaceRequest::Action::kDropOrphans);
  keyspace.rule.prefix = in.bytes();
  keyspace.rule.mode = read_enum(in, Mode::kAp);
  keyspace.rule.merge = read_enum(in, MergeRule::kCounter);
  keyspace.rule.founders = read_members(in);
  keyspace.rule.without = read_members(in);
  keyspace.wall = static_cast<Micros>(in.u64());
  if (in.ok() && !in.done()) {
    read_limits(in, keyspace.rule);
    if (!has_limits(keyspace.rule)) in.reject();
  }
  if (keyspace.rule.prefix.empty() || keyspace.rule.mode < Mode::kCp) in.reject();
  return keyspace;
}

void put_step(std::string& out, const KeyspaceStep& step) {
  put_u8(out, static_cast<std::uint8_t>(step.kind));
  put_bytes(out, step.prefix);
  put_varint(out, step.about.value);
  put_u64(out, step.copy.member.value);
  put_bytes(out, step.copy.vector);
  put_bytes(out, step.copy.digest);
  put_members(out, step.members);
  put_varint(out, step.batch);
  put_pairs(out, step.rows);
  put_varint(out, step.gone.size());
  for (const std::string& name : step.gone) put_bytes(out, name);
  put_pairs(out, step.counters);
  if (step.kind == KeyspaceStep::Kind::kAccount) put_account(out, step.writes);
  if (has_wall(step)) put_u64(out, static_cast<std::uint64_t>(step.wall));
  if (step.siblings_dropped > 0) put_varint(out, step.siblings_dropped);
  if (step.kind != KeyspaceStep::Kind::kOrphans) return;
  put_varint(out, step.orphans.size());
  for (const Orphan& orphan : step.orphans) put_orphan(out, orphan);
  put_u8(out, step.last);
}
KeyspaceStep read_step(Reader& in) {
  KeyspaceStep step;
  step.kind = read_enum(in, KeyspaceStep::Kind::kOrphans);
  step.prefix = in.bytes();
  step.about = {in.varint()};
  step.copy.member = {in.u64()};
  step.copy.vector = in.bytes();
  step.copy.digest = in.bytes();
  step.members = read_members(in);
  step.batch = in.varint();
  read_pairs(in, step.rows);
  const std::uint64_t gone = in.varint();
  if (!in.plausible(gone, 1)) in.reject();
  while (in.ok() && step.gone.size() < gone) step.gone.emplace_back(in.bytes());
  read_pairs(in, step.counters);
  if (step.kind == KeyspaceStep::Kind::kAccount) step.writes = read_account(in);
  if (has_wall(step)) step.wall = static_cast<Micros>(in.u64());
  if (step.kind == KeyspaceStep::Kind::kArrive && in.ok() && !in.done()) {
    step.siblings_dropped = in.varint();
    if (step.siblings_dropped == 0) in.reject();
  }
  if (step.kind != KeyspaceStep::Kind::kOrphans) return step;
  const std::uint64_t orphans = in.varint();
  if (!in.plausible(orphans, 10)) in.reject();
  while (in.ok() && step.orphans.size() < orphans) step.orphans.push_back(read_orphan(in));
  step.last = read_flags(in, 1) != 0;
  return step;
}

}  // namespace capstan::cp
