#include "node/lifecycle/lifecycle_formats.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "ap/wire/packed.h"
#include "core/util/fields.h"
#include "core/util/hash.h"

namespace capstan::node {
namespace {

void normalize_founders(std::vector<NodeId>& disks) {
  std::ranges::sort(disks);
  disks.erase(std::ranges::unique(disks).begin(), disks.end());
  if (disks.size() > Founding::kFoundersMax) disks.resize(Founding::kFoundersMax);
}

// A flag, followed by the value if there is one.
void maybe_fields(auto io, auto& value, const auto& each) {
  bool present = value.has_value();
  io.flags(present);
  if constexpr (decltype(io)::kReads) {
    if (present) value.emplace();
  }
  if (value) each(io, *value);
}

constexpr auto kAsFounding = [](auto io, auto& founding) {
  io.u64(founding.id);
  io.signed_varint(founding.time);
  io.list(founding.founders, kAsU64, Founding::kFoundersMax);
  io.flags(founding.complete);
};

void roster_fields(auto io, Like<Roster> auto& roster) {
  io.list(roster.disks, kAsU64, Roster::kDisksMax);
  io.list(roster.addresses, kAsU64, Roster::kAddressesMax);
  io.flags(roster.complete);
  io.u64(roster.restored_list);
}

void claim_fields(auto io, Like<MembershipClaim> auto& claim) {
  io.u64(claim.cluster);
  io.u64(claim.member);
  io.u64(claim.disk);
  io.flags(claim.joins, claim.has_data);
  maybe_fields(io, claim.founding, kAsFounding);
  io.varint(claim.members);
  roster_fields(io, claim.roster);
  io.list(claim.own, kAsU64);
  io.list(claim.listed, [](auto each, auto& listed) {
    each.u64(listed.member);
    each.u64(listed.address);
  });
}

constexpr auto kAsReplicaReport = [](auto io, auto& report) {
  io.varint(report.store);
  io.flags(report.filled);
  io.custom(report.held, ap::put_vector, ap::read_vector);
  io.custom(report.stable, ap::put_vector, ap::read_vector);
  io.varint(report.bytes);
};

void lifecycle_fields(auto io, Like<LifecycleRecord> auto& record) {
  maybe_fields(io, record.founding, kAsFounding);
  io.flags(record.new_disk, record.was_damaged);
  io.map(record.filled, kAsVarint, [](auto each, auto& filled) { each.flags(filled); });
  io.bytes(record.conflict);
  if (!io.has_tail(!record.holders.empty() || !record.roster.empty())) return;
  io.list(record.holders, kAsU64);  // release 0.4.0 ends here
  if (io.has_tail(!record.roster.empty())) roster_fields(io, record.roster);
}

void lifecycle_fields(auto io, Like<LifecycleGreeting> auto& greeting) {
  io.u64(greeting.run);
  maybe_fields(io, greeting.founding, kAsFounding);
  io.varint(greeting.members);
  io.flags(greeting.was_damaged);
  if (!io.has_tail(greeting.presence.has_value())) return;  // release 0.3.0 ends here
  auto& presence = io.content(greeting.presence);
  io.enumeration(presence.side, Presence::Side::kMajority);
  io.varint(presence.writes);
  if (!io.has_tail(greeting.awaited || greeting.claim)) return;
  io.u64(greeting.awaited);  // release 0.4.0 ends here
  if (io.has_tail(greeting.claim.has_value())) claim_fields(io, io.content(greeting.claim));
}

void lifecycle_fields(auto io, Like<LifecycleNotice> auto& notice) {
  io.flags(notice.asks);
  maybe_fields(io, notice.founding, kAsFounding);
  maybe_fields(io, notice.replicas,
               [](auto each, auto& reports) { each.list(reports, kAsReplicaReport); });
  if (io.has_tail(bool(notice.awaited))) io.u64(notice.awaited);
}

std::string lifecycle_bytes(const auto& value) {
  std::string out;
  lifecycle_fields(Fields(out), value);
  return out;
}

template <class Value>
std::optional<Value> lifecycle_value(ByteView bytes) {
  Reader in(bytes);
  Value value;
  lifecycle_fields(Fields(in), value);
  return in.ok() ? std::optional(std::move(value)) : std::nullopt;
}

}  // namespace

// Node IDs are random, so members that see the same founders draw the same random ID.
Founding Founding::by(std::vector<NodeId> disks, Micros time) {
  normalize_founders(disks);
  std::string text;
  for (const NodeId disk : disks) put_u64(text, disk.value);
  return {std::max<std::uint64_t>(xxh3(text), 1), std::max<Micros>(time, 1), std::move(disks)};
}

Founding Founding::restored(ClusterId cluster) {
  Founding founding = by({NodeId{cluster.value}}, 0);
  founding.time = 0;
  return founding;
}

bool Founding::shares_founder(const Founding& other) const {
  return std::ranges::find_first_of(founders, other.founders) != founders.end();
}

bool Founding::precedes(const Founding& other) const {
  return std::tie(time, id) < std::tie(other.time, other.id);
}

bool Founding::backdate(const Founding& other) {
  if (!complete || other.complete || other.time <= 1 || precedes(other)) return false;
  time = other.time - 1;
  return true;
}

void Founding::merge(const Founding& other) {
  if (!is_related(other)) {
    if (other.precedes(*this)) *this = other;
    return;
  }
  if (other.precedes(*this)) std::tie(time, id) = std::tie(other.time, other.id);
  complete = complete || other.complete;
  founders.insert(founders.end(), other.founders.begin(), other.founders.end());
  normalize_founders(founders);
}

std::string encode_lifecycle(const LifecycleRecord& record) { return lifecycle_bytes(record); }
std::string encode_lifecycle(const LifecycleGreeting& greeting) {
  return lifecycle_bytes(greeting);
}
std::string encode_lifecycle(const LifecycleNotice& notice) { return lifecycle_bytes(notice); }

std::optional<LifecycleRecord> decode_lifecycle_record(ByteView bytes) {
  return lifecycle_value<LifecycleRecord>(bytes);
}
std::optional<LifecycleGreeting> decode_lifecycle_greeting(ByteView bytes) {
  return lifecycle_value<LifecycleGreeting>(bytes);
}
std::optional<LifecycleNotice> decode_lifecycle_notice(ByteView bytes) {
  return lifecycle_value<LifecycleNotice>(bytes);
}

}  // namespace capstan::node
