#include "cp/raft/config.h"

#include <algorithm>
#include <functional>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/fields.h"
#include "core/util/limits.h"
#include "core/util/url.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kConfigFormat = 1;
constexpr std::uint8_t kFormatWithWitness = 2;  // the same, and behind it who is one
constexpr std::uint8_t kFormatWithLeaving = 3;  // adds the leaving members

bool has(const std::vector<MemberId>& sorted, MemberId member) {
  return std::ranges::binary_search(sorted, member);
}

// Ascending, without repetition and without 0.
void id_fields(auto io, auto& ids, std::size_t max = kMembersMax) {
  io.list(ids, kAsU64, max);
  io.require(std::ranges::adjacent_find(ids, std::greater_equal()) == ids.end() &&
             (ids.empty() || ids.front()));
}

constexpr auto kAsMember = [](auto io, auto& member) {
  io.u64(member.id);
  io.bytes(member.name);
  io.bytes(member.peer);
  io.list(member.client_urls, kAsBytes, kClientUrlsMax);
};

void config_fields(auto io, Like<Config> auto& config, std::vector<MemberId>& witnesses) {
  std::uint8_t format = witnesses.empty() ? kConfigFormat : kFormatWithWitness;
  if (!config.leaving.empty()) format = kFormatWithLeaving;
  io.u8(format, kFormatWithLeaving);
  io.require(format >= kConfigFormat);
  for (auto* ids : {&config.voters, &config.outgoing, &config.learners, &config.joining}) {
    id_fields(io, *ids);
  }
  io.list(config.removed, kAsU64, kRemovedMax);
  io.list(config.members, kAsMember, 3 * kMembersMax);
  io.require(std::ranges::adjacent_find(config.members, std::greater_equal(), &Member::id) ==
             config.members.end());
  write_id_fields(io, config.asked);
  if (format >= kFormatWithWitness) id_fields(io, witnesses);
  if (format >= kFormatWithLeaving) id_fields(io, config.leaving, kMembersMax + kRemovedMax);
  if (format == kFormatWithWitness) io.require(!witnesses.empty());
  if (format == kFormatWithLeaving) io.require(!config.leaving.empty());
}

void insert(std::vector<MemberId>& sorted, MemberId member) {
  const auto at = std::ranges::lower_bound(sorted, member);
  if (at == sorted.end() || *at != member) sorted.insert(at, member);
}

}  // namespace

bool Config::is_voter(MemberId member) const {
  return has(voters, member) || has(outgoing, member);
}
bool Config::is_learner(MemberId member) const { return has(learners, member); }
bool Config::is_witness(MemberId member) const {
  const Member* known = record(member);
  return known != nullptr && known->witness;
}
std::vector<MemberId> Config::holders() const {
  std::vector<MemberId> out;
  for (const Member& member : members) {
    if (!member.witness) out.push_back(member.id);
  }
  return out;
}

bool Config::was_removed(MemberId member) const {
  return std::ranges::find(removed, member) != removed.end();
}

bool Config::is_leaving(MemberId member) const { return has(leaving, member); }

std::vector<MemberId> Config::everyone() const {
  std::vector<MemberId> out;
  for (const auto* part : {&voters, &outgoing, &learners}) {
    out.insert(out.end(), part->begin(), part->end());
  }
  std::ranges::sort(out);
  const auto repeated = std::ranges::unique(out);
  out.erase(repeated.begin(), repeated.end());
  return out;
}

const Member* Config::record(MemberId member) const {
  const auto at = std::ranges::lower_bound(members, member, {}, &Member::id);
  return at != members.end() && at->id == member ? &*at : nullptr;
}

Config Config::left() const {
  CAPSTAN_ASSERT(joint());
  Config out = *this;
  out.outgoing.clear();
  if (Mutants::on(Mutant::kRemovedCounted)) {
    for (MemberId id : outgoing) insert(out.voters, id);
  }
  std::erase_if(out.members, [&out](const Member& each) { return !out.is_member(each.id); });
  return out;
}

std::expected<Config, Refusal> changed(const Config& now, const MemberChangeRequest& request,
                                       const WriteId& asked, std::size_t learners_max) {
  using Action = MemberChangeRequest::Action;
  CAPSTAN_ASSERT(!now.joint());
  const auto no = [](Reason reason, std::string detail) {
    return std::unexpected(Refusal{reason, "refused: " + std::move(detail) + " Nothing changed."});
  };
  const MemberId id = request.member;
  if (request.force) {
    return no(Reason::kInvalid,
              "a membership change cannot be forced in CP mode; it requires a quorum.");
  }
  Config out = now;
  out.asked = asked;
  const auto member = std::ranges::lower_bound(out.members, id, {}, &Member::id);
  if (request.action == Action::kAdd || (request.action == Action::kUpdate && !request.confirmed)) {
    for (const Member& other : now.members) {
      if (other.id == id || !peers_overlap(other.peer, request.peer)) continue;
      return no(Reason::kPeerUrlExists,
                "the peer address " + request.peer + " is already used by " +
                    (other.name.empty() ? id_text(other.id) : other.name) + ".");
    }
  }
  if (request.action == Action::kAdd) {
    if (now.is_member(id) || now.was_removed(id)) {
      return no(Reason::kMemberExists, "member ID " + id_text(id) + " is already in use.");
    }
    if (now.everyone().size() >= kMembersMax) {
      return no(Reason::kInvalid,
                "a cluster can have at most " + std::to_string(kMembersMax) + " members.");
    }
    // Those that are promoted by themselves will be no learners soon.
    if (request.learner && now.learners.size() - now.joining.size() >= learners_max) {
      return no(Reason::kTooManyLearners,
                "the cluster has reached --max-learners=" + std::to_string(learners_max) +
                    "; promote or remove a learner first.");
    }
    if (request.witness && std::ranges::any_of(now.members, &Member::witness)) {
      return no(Reason::kMemberExists, "the cluster already has a witness; remove it first.");
    }
    if (request.witness && now.voters.size() < 2) {
      return no(Reason::kInvalid, "a witness requires at least two voters that store data.");
    }
    insert(out.learners, id);
    if (!request.learner) insert(out.joining, id);
    out.members.insert(
        member, Member{.id = id, .name = {}, .peer = request.peer, .witness = request.witness});
    return out;
  }
  if (!now.is_member(id)) {
    return no(Reason::kMemberNotFound,
              now.was_removed(id)
                  ? "member " + id_text(id) + " was already removed."
                  : "no member has ID " + id_text(id) + "; see capstan members list.");
  }
  switch (request.action) {
    case Action::kAdd:
      break;
    case Action::kUpdate:
      member->peer = request.peer;
      break;
    case Action::kPromote:
      if (!now.is_learner(id)) {
        return no(Reason::kNotLearner, "member " + id_text(id) + " is already a voter.");
      }
      std::erase(out.learners, id);
      std::erase(out.joining, id);
      out.outgoing = now.voters;
      insert(out.voters, id);
      break;
    case Action::kRemove:
      out.removed.push_back(id);
      if (!request.confirmed) std::erase(out.leaving, id);
      if (out.removed.size() > kRemovedMax) {
        std::erase(out.leaving, out.removed.front());
        out.removed.erase(out.removed.begin());
      }
      if (now.is_learner(id)) {
        std::erase(out.learners, id);
        std::erase(out.joining, id);
        out.members.erase(member);
        break;
      }
      if (now.voters.size() == 1) {
        return no(Reason::kInvalid, "the last voter cannot be removed.");
      }
      if (std::ranges::none_of(now.voters, [&](MemberId v) {
            return v != id && !now.is_witness(v) && !now.is_leaving(v);
          })) {
        return no(Reason::kInvalid, "the last voter that stores data cannot be removed.");
      }
      out.outgoing = now.voters;
      std::erase(out.voters, id);
      break;
  }
  return out;
}

Config with_leaving(Config config, MemberId member, const WriteId& asked) {
  insert(config.leaving, member);
  config.asked = asked;
  return config;
}

std::string encode_config(const Config& config) {
  std::string out;
  std::vector<MemberId> witnesses;
  for (const Member& member : config.members) {
    if (member.witness) witnesses.push_back(member.id);
  }
  config_fields(Fields(out), config, witnesses);
  return out;
}

std::optional<Config> decode_config(ByteView bytes) {
  Reader in(bytes);
  Config out;
  std::vector<MemberId> witnesses;
  config_fields(Fields(in), out, witnesses);
  if (!in.done()) return std::nullopt;
  for (MemberId id : witnesses) {
    const auto at = std::ranges::lower_bound(out.members, id, {}, &Member::id);
    if (at == out.members.end() || at->id != id) return std::nullopt;
    at->witness = true;
  }
  return out;
}

}  // namespace capstan::cp
