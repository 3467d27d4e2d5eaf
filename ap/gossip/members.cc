#include "ap/gossip/members.h"

#include <algorithm>

#include "ap/wire/mutants.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "core/util/trace.h"
#include "core/util/url.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kHandOverTicksMax = 500;  // that a removal's answer waits
constexpr std::uint64_t kProbeEveryTicks = kSecond / kTick;
constexpr std::uint64_t kProbeForTicks = kProbeEveryTicks * 24 * 3600;

bool is_present(const GroupMember& member) { return member.standing != Standing::kRemoved; }

bool lists_as_removed(const Group& group, MemberId id) {
  const GroupMember* known = group.find(id);
  return known != nullptr && !is_present(*known);
}

// A leaving member still seals expiry times. A sync that carries a seal can end only while that
// member remains, and its buckets would otherwise stay ahead of the version vector permanently.
bool has_latest_writes(const Replica& replica, MemberId id) {
  const auto& peer = replica.peers().all().at(id);
  return replica.vector().of(peer.actor) >= peer.claim.vector.of(peer.actor);
}

// Sorted.
std::vector<MemberId> remaining_members(const Group& group) {
  std::vector<MemberId> ids;
  for (const GroupMember& each : group.all()) {
    if (is_present(each) && each.standing != Standing::kJoining) ids.push_back(each.member.id);
  }
  return ids;
}

}  // namespace

Reply removal_cancelled(const std::string& name) {
  return refused(Reason::kInvalid, "refused: all other members were removed at the same time, so " +
                                       name + " remains a member. Do not stop it.");
}

Reply removal_pending(const std::string& name, bool evicted) {
  Reply reply;
  reply.outcome = Outcome::kUnknown;
  reply.reason = Reason::kTimeout;
  reply.detail = "unknown: " + name +
                 (evicted ? " was unreachable, and the Raft group of the keyspaces has not "
                            "committed its removal yet. Keep its data directory until it "
                            "disappears from the member list. Start it if Raft lacks a quorum."
                          : " has not finished handing over its data. Keep it running until it "
                            "disappears from the member list, or repeat the command with a longer "
                            "timeout.");
  return reply;
}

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
  describe_self();
  must_leave_ = group_.find(config_.self)->irrevocable;
  changed(false);
}

// The node decides its name and client URLs. Its peer address changes through update(), unless the
// record still comes from a bootstrap list.
void Members::describe_self() {
  const GroupMember* known = group_.find(config_.self);
  const auto self = std::ranges::find(config_.members, config_.self, &Member::id);
  CAPSTAN_ASSERT(known != nullptr && self != config_.members.end());
  GroupMember own = *known;
  own.member = *self;
  if (known->version > 0) own.member.peer = known->member.peer;
  if (own == *known) return;
  ++own.version;
  group_.merge(std::move(own));
}

void Members::announce_rebuild() {
  GroupMember own = *group_.find(config_.self);
  ++own.version;
  group_.merge(std::move(own));
  changed(true);
}

// Cluster version 1 does not record whether a removal was forced.
bool Members::was_released() const {
  return was_leaving_ && standing() == Standing::kRemoved && !group_.find(config_.self)->forced &&
         config_.cluster_version() >= ClusterVersion::k2;
}

void Members::changed(bool tell_all) {
  ++version_;
  if (standing() != Standing::kRemoved) was_leaving_ = standing() == Standing::kLeaving;
  probe_until_ = ticks_ + kProbeForTicks;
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
  for (const GroupMember& each : group_.all()) {
    if (each.standing == Standing::kMember) log.voters.push_back(each.member.id);
  }
  // Fewer than three voters cannot survive the loss of a disk in any case.
  if (log.voters.size() < 3 || log.voters.size() > kMembersMax ||
      config_.cluster_version() < ClusterVersion::k3 || mutants::log_founded_alone) {
    log.voters.clear();
  }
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

bool Members::known_to_any() const {
  return std::ranges::any_of(peers(), [this](MemberId id) { return replica_.met(id); });
}

bool Members::was_told() const { return kept_ || peers().empty() || known_to_any(); }

std::vector<Member> Members::linked() const {
  if (standing() == Standing::kRemoved) return {};
  return has_contacts_ ? config_.members : present();
}

std::vector<Member> Members::probed() const {
  std::vector<Member> out;
  if (ticks_ >= probe_until_ || standing() == Standing::kRemoved) return out;
  for (const GroupMember& each : group_.all()) {
    const auto reuses_address = [&](const GroupMember& other) {
      return is_present(other) && other.member.peer == each.member.peer;
    };
    if (each.forced && std::ranges::none_of(group_.all(), reuses_address)) {
      out.push_back(each.member);
    }
  }
  return out;
}

std::vector<MemberId> Members::peers() const {
  std::vector<MemberId> out;
  if (standing() == Standing::kRemoved) return out;
  const auto add = [&](MemberId id) {
    if (id != config_.self) out.push_back(id);
  };
  if (has_contacts_) {
    for (const Member& member : config_.members) add(member.id);
    return out;
  }
  for (const GroupMember& each : group_.all()) {
    if (is_present(each)) add(each.member.id);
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

// A node cannot add itself, but it finishes joining only after all members have stored its record.
// If such a sender is unknown, this node has lost that record. A list that removes this node counts
// only if this node has removed nobody, because the two sides may have removed each other.
bool Members::accepts_unknown(MemberId from, const Group& theirs) const {
  const GroupMember* sender = theirs.find(from);
  const bool has_joined = sender != nullptr && sender->standing != Standing::kJoining;
  if (standing() == Standing::kJoining) return has_joined || mutants::joiner_admits_anyone;
  if (mutants::forgotten_member_ignored || theirs.find(config_.self) == nullptr) return false;
  return has_joined && is_present(*sender) &&
         (!lists_as_removed(theirs, config_.self) || std::ranges::all_of(group_.all(), is_present));
}

void Members::receive(MemberId from, const Group& theirs) {
  if (group_.find(from) == nullptr && !accepts_unknown(from, theirs)) return;
  if (lists_as_removed(group_, from)) return receive_from_removed(from, theirs);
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

// A removed member cannot change the membership. The exception is a cluster that has split into two
// disjoint ones: the smaller one gives up, or in a tie the one without the lowest member ID.
void Members::receive_from_removed(MemberId from, const Group& theirs) {
  if (lists_as_removed(theirs, from)) return;
  if (!lists_as_removed(theirs, config_.self)) return send_to(from);
  const std::vector<MemberId> here = remaining_members(group_), there = remaining_members(theirs);
  // A member of both sides decides by the view that it receives first.
  if (standing() == Standing::kRemoved || std::ranges::find_first_of(here, there) != here.end()) {
    return;
  }
  if (here.size() != there.size() ? here.size() > there.size() : here < there) return send_to(from);
  for (const Member& member : present()) group_.raise(member.id, Standing::kRemoved);
  changed(true);
  trace(Level::kError, "removed",
        config_.name + " and " + name_of(*group_.find(from)) +
            " removed each other during a partition. The other side continues as the cluster");
}

void Members::receive(MemberId from, const Beat& beat) {
  if (beat.group != replica_.group_hash()) send_to(from);
}

void Members::send_to(MemberId to) { out_.emplace_back(to, group_); }

std::vector<std::pair<MemberId, Body>> Members::take_messages(
    const std::function<Micros(MemberId)>& round_trip) {
  std::vector<std::pair<MemberId, Body>> messages;
  for (auto& [to, body] : std::exchange(out_, {})) {
    if (const Group* group = std::get_if<Group>(&body)) {
      Sent& last = sent_[to];
      const auto ticks = static_cast<std::uint64_t>(round_trip(to) / kTick);
      if (ticks_ < last.tick + ticks && last.group == *group && !mutants::member_list_repeated)
        continue;
      last = {*group, ticks_};
    }
    messages.emplace_back(to, std::move(body));
  }
  return messages;
}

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
  const auto is_gone = [&](const Member& contact) {
    return contact.id == config_.self || std::ranges::count(removed, contact.id) > 0;
  };
  news |= has_contacts_ && std::ranges::all_of(config_.members, is_gone) && !mutants::contacts_kept;
  if (news) has_contacts_ = false;
  const std::vector<MemberId> others = peers();
  if (standing() == Standing::kJoining && present().front().id == config_.self &&
      std::ranges::none_of(others, [this](MemberId id) { return counts(id); }) &&
      std::ranges::all_of(others, [this](MemberId id) { return replica_.met(id); })) {
    news |= group_.raise(config_.self, Standing::kMember);
  }
  if (news) changed(true);
}

void Members::leave() {
  GroupMember own = *group_.find(config_.self);
  if (!is_present(own) || own.irrevocable) return;
  // A joining replica has acknowledged no writes.
  own.standing = own.standing == Standing::kJoining ? Standing::kRemoved : Standing::kLeaving;
  own.irrevocable = true;
  group_.merge(std::move(own));
  changed(true);
}

// A departure becomes irrevocable only after a staying member has seen it. If all members are
// leaving, the last one to learn of its own removal can therefore always be reinstated.
void Members::advance_departure() {
  GroupMember own = *group_.find(config_.self);
  if (own.irrevocable) {
    must_leave_ = must_leave_ || known_to_any();
    return;
  }
  if (config_.cluster_version() < ClusterVersion::k2) return;
  if (somebody_stays(config_.self)) {
    const bool seen = std::ranges::any_of(group_.all(), [this](const GroupMember& each) {
      return each.standing == Standing::kMember && replica_.met(each.member.id);
    });
    if (seen && group_.log_founder().stage != LogFounder::Stage::kWanted) leave();
    return;
  }
  const auto first = std::ranges::find_if(group_.all(), [](const GroupMember& each) {
    return each.standing == Standing::kLeaving && !each.irrevocable;
  });
  const auto agrees = [this](MemberId id) { return !counts(id) || replica_.met(id); };
  if (first->member.id != config_.self || !std::ranges::all_of(peers(), agrees)) return;
  own.standing = Standing::kMember;
  ++own.reinstatements;
  group_.merge(std::move(own));
  changed(true);
  trace(Level::kWarn, "removal_cancelled",
        config_.name + " remains a member, because all other members are leaving too");
}

void Members::part_from_leaving() {
  // A rebuild ends on a peer's report, so it would never end after the last peer has left.
  if (replica_.filling()) return;
  // Until the Raft log is open, any member may be one of its voters.
  const bool has_log = group_.log_founder().stage != LogFounder::Stage::kWanted;
  if (!in_log_ && has_log && !mutants::voter_released) return;
  std::vector<MemberId> gone;
  for (const GroupMember& each : group_.all()) {
    const MemberId id = each.member.id;
    if (each.standing == Standing::kLeaving) replica_.conflicts().hurry();
    const bool needed = in_log_ && std::ranges::find(*in_log_, id) != in_log_->end();
    if (each.standing == Standing::kLeaving && !needed && replica_.took_over(id) &&
        has_latest_writes(replica_, id)) {
      gone.push_back(id);
    }
  }
  if (gone.empty()) return;
  for (const MemberId id : gone) group_.raise(id, Standing::kRemoved);
  changed(true);
}

void Members::finish_evictions() {
  if (!in_log_) return;
  const auto released = std::ranges::find_if(group_.all(), [this](const GroupMember& each) {
    return each.is_evicted() && each.member.id != config_.self &&
           std::ranges::count(*in_log_, each.member.id) == 0;
  });
  if (released == group_.all().end()) return;
  group_.raise(released->member.id, Standing::kRemoved);
  changed(true);
}

void Members::tick(bool is_stopping) {
  ++ticks_;
  finish_evictions();
  if (standing() == Standing::kJoining) join_if_met();
  if (standing() == Standing::kLeaving) advance_departure();
  if (ticks_ == probe_until_) ++version_;
  if (ticks_ % kProbeEveryTicks == 0) {
    for (const Member& member : probed()) send_to(member.id);
  }
  if (standing() == Standing::kMember) {
    if (!is_stopping) part_from_leaving();
    seal_log();
  }
  std::vector<Leaving> waiting = std::exchange(leaving_, {});
  for (Leaving& each : waiting) {
    const GroupMember& member = *group_.find(each.member);
    if (!is_present(member)) {
      answer(std::move(each.answer), each.member, member.forced ? std::move(each.warning) : "");
    } else if (member.standing == Standing::kMember) {
      answers_.emplace_back(removal_cancelled(name_of(member)), std::move(each.answer));
    } else if (ticks_ >= each.until) {
      answers_.emplace_back(removal_pending(name_of(member), member.is_evicted()),
                            std::move(each.answer));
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
    const char* advice =
        was_released() ? "" : "Keep its data directory, which may hold writes that no member has. ";
    return Refusal{Reason::kRemoved,
                   "refused: " + config_.name + " was removed from the cluster and stops. " +
                       advice +
                       "To rejoin, start it on a new data directory with --listen, and list only "
                       "the other members in --join."};
  }
  if (now == Standing::kLeaving && writes && somebody_stays(config_.self)) {
    return Refusal{Reason::kShuttingDown, "refused: " + config_.name +
                                              " is leaving the cluster and no longer accepts "
                                              "writes. Not applied. Use another member."};
  }
  return std::nullopt;
}

bool Members::accepts_while_leaving(const MemberChangeRequest& request,
                                    const Membership& there) const {
  const GroupMember& own = *group_.find(config_.self);
  return own.standing == Standing::kLeaving && !own.irrevocable &&
         config_.cluster_version() >= ClusterVersion::k2 && forces_out(request, there);
}

// A rebuild ends on a peer's report, so a peer must remain.
bool Members::accepts_while_rebuilding(const MemberChangeRequest& request,
                                       const Membership& there) const {
  const auto remains = [&](MemberId id) { return counts(id) && there.reachable(id); };
  return standing() == Standing::kMember && forces_out(request, there) &&
         std::ranges::any_of(peers(), remains) && !mutants::rebuild_blocks_removal;
}

bool Members::forces_out(const MemberChangeRequest& request, const Membership& there) const {
  return request.action == MemberChangeRequest::Action::kRemove && request.force &&
         is_peer(request.member) && !there.reachable(request.member);
}

void Members::change(const MemberChangeRequest& request, const Membership& there, Answer to) {
  using Action = MemberChangeRequest::Action;
  if (request.learner || request.witness || request.action == Action::kPromote) {
    return refuse(std::move(to), Reason::kNotInAp,
                  "learners, witnesses and promotion exist only in CP mode, and this cluster was "
                  "founded in AP mode");
  }
  if (request.action == Action::kAdd) return add(request, std::move(to));
  const GroupMember* member = group_.find(request.member);
  if (member == nullptr || !is_present(*member)) {
    return refuse(std::move(to), Reason::kMemberNotFound, "the member does not exist");
  }
  if (request.action == Action::kUpdate) return update(*member, request, std::move(to));
  const bool joined = member->standing != Standing::kJoining;
  if (joined && !somebody_stays(request.member) && !accepts_while_leaving(request, there)) {
    return refuse(std::move(to), Reason::kInvalid, name_of(*member) + " is the only member");
  }
  remove(*member, there, request.force, std::move(to));
}

void Members::update(const GroupMember& member, const MemberChangeRequest& request, Answer to) {
  for (const GroupMember& each : group_.all()) {
    if (!request.confirmed && is_present(each) && &each != &member &&
        peers_overlap(each.member.peer, request.peer)) {
      return refuse(std::move(to), Reason::kPeerUrlExists,
                    "the peer address " + request.peer + " is already used by " + name_of(each));
    }
  }
  GroupMember moved = member;
  moved.member.peer = request.peer;
  moved.version += 2;  // outranks a concurrent describe_self(), which repeats the old address
  group_.merge(std::move(moved));
  changed(true);
  answer(std::move(to), request.member, "");
}

void Members::add(const MemberChangeRequest& request, Answer to) {
  std::size_t members = 0;
  for (const GroupMember& each : group_.all()) {
    if (!is_present(each)) continue;
    ++members;
    if (peers_overlap(each.member.peer, request.peer)) {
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
  // Whether one that joins has done so by now, only those may know that it can reach.
  if (there.reachable(id) && (joined || there.silent_ticks(id))) {
    if (group_.raise(id, Standing::kLeaving)) changed(true);
    leaving_.push_back({id, ticks_ + kHandOverTicksMax, std::move(to),
                        name + " became unreachable: its unreplicated writes are lost"});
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
  const bool has_log = log_formed_ || group_.log_founder().stage == LogFounder::Stage::kInUse;
  const bool evicts = !force && has_log && config_.cluster_version() >= ClusterVersion::k3 &&
                      !mutants::eviction_skips_log;
  GroupMember removed = member;
  removed.standing = evicts ? Standing::kLeaving : Standing::kRemoved;
  removed.irrevocable |= evicts;
  // Cutting a handover short counts as force, so that requests which wait for it can report that.
  removed.forced = evicts || (joined && (force || member.standing == Standing::kLeaving) &&
                              config_.cluster_version() >= ClusterVersion::k2);
  if (group_.merge(std::move(removed))) changed(true);
  std::string warning = name + " is unreachable and was removed: its unreplicated writes are lost" +
                        (joined ? "" : " if it had already joined");
  if (!evicts) return answer(std::move(to), id, std::move(warning));
  leaving_.push_back({id, ticks_ + kHandOverTicksMax, std::move(to), std::move(warning)});
}

void Members::answer(Answer to, MemberId member, std::string detail) {
  MemberChangeResult result;
  result.member = member;
  for (const Member& each : present()) {
    result.members.push_back(member_status(each, config_.self, false));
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
