#include "ap/members.h"

#include <algorithm>

#include "core/check.h"
#include "core/hash.h"
#include "core/limits.h"
#include "core/trace.h"

namespace capstan::ap {
namespace {

constexpr ByteView kFlagsName = "ap.f";           // in Space::kMeta: the list of the last start
constexpr std::uint64_t kHandOverTicksMax = 500;  // that a removal's answer waits

bool is_present(const GroupMember& member) { return member.standing != Standing::kRemoved; }

}  // namespace

MemberId new_member_id(const Group& group, const std::string& peer) {
  // Two sides of a cut that add the same node add the same member.
  const auto times = std::ranges::count_if(group.all(), [&](const GroupMember& each) {
    return !is_present(each) && each.member.peer == peer;
  });
  const std::uint64_t hash = xxh3(peer + '\0' + std::to_string(times), 0x6a6f696e);
  return {hash == 0 ? 1 : hash};
}

// ---- The view -----------------------------------------------------------------------------------

void Members::recover() {
  if (!replica_.group().empty()) {
    Reader in(replica_.group());
    group_ = read_group(in);
    CAPSTAN_ASSERT(in.done());
    kept_ = true;
  } else {
    for (const Member& member : config_.members) {
      const bool self = member.id == config_.self;
      if (config_.joins && !self) {
        has_contacts_ = true;
      } else {
        group_.merge({member, config_.joins ? Standing::kJoining : Standing::kMember, 0});
      }
    }
  }
  follow_flags();
  describe_self();
  changed(false);
}

// Where the list of this start names another address than the list of the last one did, people have
// moved a member.
void Members::follow_flags() {
  Group now;
  for (const Member& member : config_.members) now.merge({member, Standing::kMember, 0});
  std::string bytes = encode_group(now);
  const auto stored = table_.get(Space::kMeta, kFlagsName);
  if (stored == bytes) return;
  if (stored) {
    Reader in(*stored);
    const Group before = read_group(in);
    for (const GroupMember& each : now.all()) {
      const GroupMember* was = before.find(each.member.id);
      const GroupMember* known = group_.find(each.member.id);
      if (was == nullptr || known == nullptr || was->member.peer == each.member.peer) continue;
      GroupMember moved = *known;
      moved.member.peer = each.member.peer;
      ++moved.version;
      group_.merge(std::move(moved));
    }
  }
  table_.put(Space::kMeta, kFlagsName, std::move(bytes));
}

// Nobody knows better where this node is.
void Members::describe_self() {
  const GroupMember* known = group_.find(config_.self);
  const auto self = std::ranges::find(config_.members, config_.self, &Member::id);
  CAPSTAN_ASSERT(known != nullptr && self != config_.members.end());
  if (known->member == *self) return;
  GroupMember own = *known;
  own.member = *self;
  ++own.version;
  group_.merge(std::move(own));
}

void Members::changed(bool tell_all) {
  ++version_;
  if (tell_all) {
    for (const GroupMember& each : group_.all()) {
      if (each.member.id != config_.self) send_to(each.member.id);
    }
  }
  replica_.set_group(encode_group(group_), peers());
}

std::vector<Member> Members::present() const {
  std::vector<Member> out;
  for (const GroupMember& each : group_.all()) {
    if (is_present(each)) out.push_back(each.member);
  }
  return out;
}

void Members::want_log() {
  const LogFounder& now = group_.log_founder();
  const bool open = now.stage == LogFounder::Stage::kWanted && now.member != config_.self;
  if (!open || standing() != Standing::kMember) return;
  group_.merge(LogFounder{.round = now.round + 1, .member = config_.self});
  changed(true);
}

// Nobody can want it elsewhere any more: whoever belongs to the cluster has heard of this.
void Members::seal_log() {
  LogFounder log = group_.log_founder();
  if (log.stage != LogFounder::Stage::kWanted || log.member != config_.self || !known_to_all())
    return;
  log.stage = LogFounder::Stage::kSealed;
  log.disk = config_.node;
  group_.merge(log);
  changed(true);
}

void Members::use_log() {
  LogFounder log = group_.log_founder();
  log.stage = LogFounder::Stage::kInUse;
  if (group_.merge(log)) changed(true);
}

bool Members::known_to_all() const {
  return std::ranges::all_of(peers(), [this](MemberId id) { return replica_.met(id); });
}

bool Members::was_told() const {
  const auto others = peers();
  return kept_ || others.empty() ||
         std::ranges::any_of(others, [this](MemberId id) { return replica_.met(id); });
}

std::vector<Member> Members::linked() const {
  if (standing() == Standing::kRemoved) return {};
  return has_contacts_ ? config_.members : present();
}

std::vector<MemberId> Members::peers() const {
  std::vector<MemberId> out;
  for (const Member& member : linked()) {
    if (member.id != config_.self) out.push_back(member.id);
  }
  return out;
}

bool Members::is_peer(MemberId id) const {
  const GroupMember* known = group_.find(id);
  return known != nullptr && is_present(*known) && standing() != Standing::kRemoved;
}

bool Members::counts(MemberId id) const {
  const GroupMember* known = group_.find(id);
  return known != nullptr && is_present(*known) && known->standing != Standing::kJoining;
}

bool Members::grown() const {
  return config_.joins || std::ranges::any_of(group_.all(), [this](const GroupMember& each) {
           return !is_present(each) || std::ranges::find(config_.members, each.member.id,
                                                         &Member::id) == config_.members.end();
         });
}

void Members::receive(MemberId from, const Group& theirs) {
  // Nobody adds itself. One that joins knows nobody yet, and hears everybody.
  if (group_.find(from) == nullptr && standing() != Standing::kJoining) return;
  const Standing before = standing();
  const bool news = group_.merge(theirs);
  if (news) {
    has_contacts_ = false;
    describe_self();
    changed(false);
  }
  if (standing() != before && standing() >= Standing::kLeaving) {
    trace(Level::kInfo, "leaves",
          config_.name +
              (standing() == Standing::kRemoved ? " was removed" : " is leaving the cluster"),
          {{"node", config_.name}});
  }
  if (group_ != theirs) send_to(from);
}

void Members::receive(MemberId from, const Beat& beat) {
  if (beat.group != replica_.group_hash()) send_to(from);
}

void Members::send_to(MemberId to) { out_.emplace_back(to, group_); }

std::vector<std::pair<MemberId, Body>> Members::take_messages() { return std::exchange(out_, {}); }

std::vector<std::pair<Reply, Answer>> Members::take_answers() {
  return std::exchange(answers_, {});
}

// ---- In and out ---------------------------------------------------------------------------------

MemberId Members::heir() const {
  const auto first = std::ranges::find(group_.all(), Standing::kMember, &GroupMember::standing);
  return first == group_.all().end() ? MemberId{} : first->member.id;
}

bool Members::inherits() const {
  return heir() == config_.self && std::ranges::all_of(group_.all(), [this](const auto& each) {
           return each.member.id == config_.self || !counts(each.member.id) ||
                  replica_.met(each.member.id);
         });
}

// Whom this node has met with the group as it is now in view of both.
void Members::join_if_met() {
  const auto members = peers();
  const auto missing = [this](MemberId id) { return counts(id) && !replica_.met(id); };
  if (std::ranges::none_of(members, [this](MemberId id) { return counts(id); }) ||
      std::ranges::any_of(members, missing)) {
    return;
  }
  group_.raise(config_.self, Standing::kMember);
  changed(true);
  trace(Level::kInfo, "joined", config_.name + " joined the cluster", {{"node", config_.name}});
}

// Each hears it from the log, so nobody has to be added by one that knows it, or waits for one that
// is gone. Where all who had the keyspace were removed before anybody else had joined, it goes on
// with what those that are left were sent: the first of them begins, once it has met the rest.
void Members::follow(const std::vector<Member>& members, const std::vector<MemberId>& removed) {
  bool news = false;
  for (const MemberId id : removed) news |= group_.raise(id, Standing::kRemoved);
  for (const Member& member : members) {
    if (member.witness || group_.find(member.id) != nullptr) continue;
    news |= group_.merge({member, Standing::kJoining, 0});
  }
  if (news) has_contacts_ = false;
  const std::vector<MemberId> others = peers();
  if (standing() == Standing::kJoining && present().front().id == config_.self &&
      std::ranges::none_of(others, [this](MemberId id) { return counts(id); }) &&
      std::ranges::all_of(others, [this](MemberId id) { return replica_.met(id); })) {
    news |= group_.raise(config_.self, Standing::kMember);
  }
  if (news) changed(true);
}

void Members::part_from_leaving() {
  std::vector<MemberId> gone;
  for (const GroupMember& each : group_.all()) {
    const MemberId id = each.member.id;
    const bool needed = std::ranges::find(in_log_, id) != in_log_.end();
    if (each.standing == Standing::kLeaving && !needed && replica_.took_over(id)) {
      gone.push_back(id);
    }
  }
  if (gone.empty()) return;
  for (const MemberId id : gone) group_.raise(id, Standing::kRemoved);
  changed(true);
}

void Members::tick() {
  ++ticks_;
  if (standing() == Standing::kJoining) join_if_met();
  if (standing() == Standing::kMember) {
    part_from_leaving();
    seal_log();
  }
  std::vector<Leaving> waiting = std::exchange(leaving_, {});
  for (Leaving& each : waiting) {
    const GroupMember& member = *group_.find(each.member);
    if (!is_present(member)) {
      answer(std::move(each.answer), each.member, "");
    } else if (ticks_ >= each.until) {
      answer(
          std::move(each.answer), each.member,
          name_of(member) +
              " no longer accepts writes and will leave automatically once its data is replicated");
    } else {
      leaving_.push_back(std::move(each));
    }
  }
}

std::optional<Refusal> Members::refusal(bool writes) const {
  const Standing now = standing();
  if (now == Standing::kJoining) {
    std::string missing;
    for (const GroupMember& each : group_.all()) {
      if (counts(each.member.id) && !replica_.met(each.member.id)) missing += " " + name_of(each);
    }
    return Refusal{
        Reason::kRecovering,
        "refused: " + config_.name + " is joining the cluster and must first sync with" +
            (missing.empty() ? " a member" : missing) +
            ". Not applied. Use another member. If a member is permanently lost, remove it."};
  }
  if (now == Standing::kRemoved) {
    return Refusal{Reason::kRemoved,
                   "refused: " + config_.name +
                       " was removed from the cluster and should be stopped. To rejoin, start it "
                       "with --join and an empty data directory."};
  }
  if (now == Standing::kLeaving && writes && somebody_stays(config_.self)) {
    return Refusal{Reason::kShuttingDown, "refused: " + config_.name +
                                              " is leaving the cluster and no longer accepts "
                                              "writes. Not applied. Use another member."};
  }
  return std::nullopt;
}

void Members::change(const MemberChangeRequest& request, const Membership& there, Answer to) {
  using Action = MemberChangeRequest::Action;
  if (request.learner || request.witness || request.action == Action::kPromote) {
    return refuse(std::move(to), Reason::kNotInAp,
                  "learners, witnesses and promotion exist only in CP mode");
  }
  if (request.action == Action::kAdd) return add(request, std::move(to));
  const GroupMember* member = group_.find(request.member);
  if (member == nullptr || !is_present(*member)) {
    return refuse(std::move(to), Reason::kMemberNotFound, "the member does not exist");
  }
  if (request.action == Action::kUpdate) {
    return refuse(std::move(to), Reason::kNotInAp,
                  "in AP mode each node advertises its own address: restart " + name_of(*member) +
                      " with its new --listen");
  }
  remove(*member, there, request.force, std::move(to));
}

void Members::add(const MemberChangeRequest& request, Answer to) {
  std::size_t members = 0;
  for (const GroupMember& each : group_.all()) {
    if (!is_present(each)) continue;
    ++members;
    if (each.member.peer == request.peer) {
      return refuse(std::move(to), Reason::kPeerUrlExists,
                    "the peer address " + request.peer + " is already used by " + name_of(each));
    }
  }
  const MemberId id = request.member ? request.member : new_member_id(group_, request.peer);
  if (group_.find(id) != nullptr) {
    return refuse(std::move(to), Reason::kMemberExists,
                  "member ID " + id_text(id) + " is already in use");
  }
  if (members >= kApMembersMax || group_.all().size() >= Group::kEverMax) {
    return refuse(std::move(to), Reason::kInvalid,
                  "a cluster can have at most " + std::to_string(kApMembersMax) + " members");
  }
  group_.merge({{.id = id, .name = "", .peer = request.peer}, Standing::kJoining, 0});
  changed(true);
  answer(std::move(to), id, "");
}

bool Members::somebody_stays(MemberId leaves) const {
  return std::ranges::any_of(group_.all(), [leaves](const GroupMember& each) {
    return each.member.id != leaves && each.standing == Standing::kMember;
  });
}

// Of two halves that with the first member.
bool Members::reaches_most(const Membership& there) const {
  std::size_t all = 0, reached = 0;
  bool first = false;
  for (const GroupMember& each : group_.all()) {
    if (!counts(each.member.id)) continue;
    const bool reaches = there.reachable(each.member.id);
    if (all == 0) first = reaches;
    ++all;
    reached += reaches ? 1 : 0;
  }
  return 2 * reached > all || (2 * reached == all && first);
}

void Members::remove(const GroupMember& member, const Membership& there, bool force, Answer to) {
  const MemberId id = member.member.id;
  const std::string name = name_of(member);
  const bool joined = member.standing != Standing::kJoining;
  if (joined && !somebody_stays(id)) {
    return refuse(std::move(to), Reason::kInvalid, name + " is the only member");
  }
  // Whether one that joins has done so by now, only those may know that it can reach.
  if (there.reachable(id) && (joined || there.silent_ticks(id))) {
    if (group_.raise(id, Standing::kLeaving)) changed(true);
    leaving_.push_back({id, ticks_ + kHandOverTicksMax, std::move(to)});
    return;
  }
  if (joined && !force && !reaches_most(there)) {
    return refuse(std::move(to), Reason::kTooFewStarted,
                  name +
                      " is unreachable and this node cannot reach a majority, so the other side "
                      "could be removing " +
                      config_.name +
                      ". Send the request to the majority side, or use --force if those members "
                      "are permanently lost");
  }
  group_.raise(id, Standing::kRemoved);
  changed(true);
  answer(std::move(to), id,
         name + " is unreachable: its unreplicated writes are lost" +
             (joined ? "" : " if it had already joined"));
}

void Members::answer(Answer to, MemberId member, std::string detail) {
  MemberChangeResult result;
  result.member = member;
  for (const Member& each : present()) {
    PeerStatus status;
    status.id = each.id;
    status.name = each.name;
    status.peer_address = each.peer;
    status.client_urls = each.client_urls;
    status.self = each.id == config_.self;
    result.members.push_back(std::move(status));
  }
  Reply reply;
  reply.body = std::move(result);
  reply.detail = std::move(detail);
  answers_.emplace_back(std::move(reply), std::move(to));
}

void Members::refuse(Answer to, Reason reason, std::string why) {
  answers_.emplace_back(refused(reason, "refused: " + why + ". Nothing changed."), std::move(to));
}

std::string Members::name_of(const GroupMember& member) const {
  return member.member.name.empty() ? "the node at " + member.member.peer : member.member.name;
}

}  // namespace capstan::ap
