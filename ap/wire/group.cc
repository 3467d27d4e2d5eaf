// The layout of the AP membership (notation: core/util/coding.h). Members are sorted by ID.
//
//   members  = u8 format (the lowest that suffices), u8 Raft bootstrap stage (0 requested,
//              2 founder agreed, 3 or formerly 1 running), v round, u64 founder (or 0),
//              [from stage 2: u64 founder's node ID], [format 3: list(u64 first voter)],
//              list(u64 ID, u8 state (0 joining, 1 member, 2 leaving, 3 removed), v version,
//              b name, b address, list(b client URL), [from format 2: v reinstatements,
//              u8 flags (1 irrevocably leaving, 2 removed by force or evicted)])
#include "ap/wire/group.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kGroupFormat = 1;
constexpr std::uint8_t kGroupFormatWithDeparture = 2;
constexpr std::uint8_t kGroupFormatWithVoters = 3;
constexpr std::size_t kTextMax = 1024;
constexpr std::size_t kUrlsMax = 16;

// Among equal versions any order will do that all agree on.
auto word(const GroupMember& of) {
  return std::tie(of.version, of.member.name, of.member.peer, of.member.client_urls);
}

auto state_rank(const GroupMember& of) {
  return std::tuple(of.standing == Standing::kRemoved, of.forced, of.reinstatements, of.standing,
                    of.irrevocable);
}

std::uint8_t format_of(const Group& group) {
  if (!group.log_founder().voters.empty()) return kGroupFormatWithVoters;
  const bool extended = std::ranges::any_of(group.all(), [](const GroupMember& each) {
    return each.reinstatements > 0 || each.irrevocable || each.forced;
  });
  return extended ? kGroupFormatWithDeparture : kGroupFormat;
}

std::string read_text(Reader& in) {
  const ByteView text = in.bytes();
  if (text.size() > kTextMax) in.reject();
  return std::string(text);
}

}  // namespace

const GroupMember* Group::find(MemberId id) const {
  const auto at = std::ranges::lower_bound(all_, id, {}, [](const auto& m) { return m.member.id; });
  return at != all_.end() && at->member.id == id ? &*at : nullptr;
}

bool Group::merge(GroupMember theirs) {
  const auto at = std::ranges::lower_bound(all_, theirs.member.id, {},
                                           [](const auto& m) { return m.member.id; });
  if (at == all_.end() || at->member.id != theirs.member.id) {
    if (all_.size() >= kEverMax) return false;
    all_.insert(at, std::move(theirs));
    return true;
  }
  const bool grows = state_rank(*at) < state_rank(theirs);
  if (grows) {
    at->standing = theirs.standing;
    at->reinstatements = theirs.reinstatements;
    at->irrevocable = theirs.irrevocable;
    at->forced = theirs.forced;
  }
  if (word(theirs) <= word(*at)) return grows;
  at->member = std::move(theirs.member);
  at->version = theirs.version;
  return true;
}

bool Group::merge(const Group& theirs) {
  bool changed = merge(theirs.log_founder_);
  for (const GroupMember& member : theirs.all_) changed |= merge(member);
  return changed;
}

bool Group::raise(MemberId id, Standing standing) {
  const GroupMember* known = find(id);
  if (known == nullptr) return false;
  GroupMember next = *known;
  next.standing = standing;
  return merge(std::move(next));
}

std::string encode_group(const Group& group) {
  std::string out;
  const std::uint8_t format = format_of(group);
  put_u8(out, format);
  const LogFounder& log = group.log_founder();
  put_u8(out, log.disk ? 1 + static_cast<std::uint8_t>(log.stage)
                       : log.stage == LogFounder::Stage::kInUse);
  put_varint(out, log.round);
  put_u64(out, log.member.value);
  if (log.disk) put_u64(out, log.disk.value);
  if (format == kGroupFormatWithVoters) {
    put_varint(out, log.voters.size());
    for (const MemberId voter : log.voters) put_u64(out, voter.value);
  }
  put_varint(out, group.all().size());
  for (const GroupMember& each : group.all()) {
    put_u64(out, each.member.id.value);
    put_u8(out, static_cast<std::uint8_t>(each.standing));
    put_varint(out, each.version);
    put_bytes(out, each.member.name);
    put_bytes(out, each.member.peer);
    put_varint(out, each.member.client_urls.size());
    for (const std::string& url : each.member.client_urls) put_bytes(out, url);
    if (format == kGroupFormat) continue;
    put_varint(out, each.reinstatements);
    put_u8(out, static_cast<std::uint8_t>(each.irrevocable | each.forced << 1));
  }
  return out;
}

Group read_group(Reader& in) {
  Group group;
  const std::uint8_t format = in.u8();
  using enum LogFounder::Stage;
  constexpr LogFounder::Stage kStages[] = {kWanted, kInUse, kSealed,
                                           kInUse};  // the last two with a disk
  const std::uint8_t stage = read_flags(in, 3) & 3;
  LogFounder log{kStages[stage], in.varint(), {in.u64()}};
  if (stage >= 2 && !(log.disk = {in.u64()})) in.reject();
  const std::uint64_t voters = format == kGroupFormatWithVoters ? in.varint() : 0;
  if (voters > (log.disk ? kMembersMax : 0)) in.reject();
  for (std::uint64_t i = 0; i < voters && in.ok(); ++i) {
    const MemberId voter{in.u64()};
    if (i > 0 && voter <= log.voters.back()) in.reject();
    log.voters.push_back(voter);
  }
  group.merge(log);
  const std::uint64_t count = in.varint();
  if (count > Group::kEverMax || !in.plausible(count, 13)) in.reject();
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    GroupMember each;
    each.member.id.value = in.u64();
    each.standing = read_enum(in, Standing::kRemoved);
    if (!each.member.id) in.reject();
    each.version = in.varint();
    each.member.name = read_text(in);
    each.member.peer = read_text(in);
    const std::uint64_t urls = in.varint();
    if (urls > kUrlsMax) in.reject();
    for (std::uint64_t u = 0; u < urls && in.ok(); ++u) {
      each.member.client_urls.push_back(read_text(in));
    }
    if (format != kGroupFormat) {
      each.reinstatements = in.varint();
      const std::uint8_t flags = read_flags(in, 3);
      each.irrevocable = (flags & 1) != 0;
      each.forced = (flags & 2) != 0;
    }
    if (i > 0 && !(group.all().back().member.id < each.member.id)) in.reject();
    if (in.ok()) group.merge(std::move(each));
  }
  for (const MemberId voter : log.voters) {
    if (group.find(voter) == nullptr) in.reject();
  }
  if (format != format_of(group)) in.reject();
  return group;
}

}  // namespace capstan::ap
