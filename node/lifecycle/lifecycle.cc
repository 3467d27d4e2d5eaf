#include "node/lifecycle/lifecycle.h"

#include <algorithm>
#include <array>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "core/util/url.h"
#include "node/lifecycle/admission.h"
#include "node/lifecycle/mutants.h"

namespace capstan::node {
namespace {

using NodeStanding = NodeFacts::Standing;

constexpr Micros kNoticeInterval = 100 * kMillisecond;
// All nodes open a new keyspace together. That must not make them all unready.
constexpr Micros kKeyspaceOpeningGrace = 5 * kSecond;

std::optional<LifecycleGreeting> greeting_of(const PeerGreeting& peer) {
  return peer.lifecycle.empty() ? std::nullopt : decode_lifecycle_greeting(peer.lifecycle);
}

// Whether the peer is a full member of a cluster. An older release does not say so exactly.
bool is_established(const PeerGreeting& peer) {
  const std::optional<LifecycleGreeting> theirs = greeting_of(peer);
  return theirs ? theirs->members > 0 : peer.formed;
}

std::string removal_text(const std::string& name, bool advises_import) {
  const char* directory =
      advises_import
          ? "Its data directory is unchanged, and may hold AP writes that no member has. "
            "To merge them into the cluster, run capstan import-writes on that directory. "
          : "";
  return name + std::string(kRefusalOfRemoved) + " and stops. " + directory +
         "To rejoin, add it again and start it with a new data directory.";
}

// Members that restore different files, or with different lists, get different clusters.
std::optional<std::string> restore_mismatch(const MemberFacts& members,
                                            const PeerRejections& rejections) {
  for (const MemberFacts::Entry& member : members.present) {
    const auto found = rejections.holders().find(member.id);
    if (found == rejections.holders().end()) continue;
    const PeerRefusal& refusal = found->second;
    if (refusal.text.empty() || refusal.data == PeerData::kUnknown) continue;
    return " was restored, but " + member.name + " refuses it: " + refusal.text +
           ". Run capstan restore-backup with the same file and --join on every member";
  }
  return std::nullopt;
}

}  // namespace

std::string_view to_text(LifecycleState state) {
  constexpr std::array<std::string_view, 11> kNames{
      "founding", "joining", "rebuilding", "catching_up", "serving", "leaving",
      "stopping", "removed", "rejected",   "duplicate",   "conflict"};
  return kNames.at(static_cast<std::size_t>(state));
}

Lifecycle::Lifecycle(LifecycleOptions options, LifecycleRecord record)
    : options_(std::move(options)),
      record_(std::move(record)),
      roster_({options_.cluster, options_.self, options_.disk, options_.has_cluster_list},
              options_.addresses, record_.founding || record_.was_damaged),
      formed_(options_.joins || options_.accepted),
      reported_removed_(options_.removed) {
  for (const MemberId holder : record_.holders) rejections_.add_holder(holder);
  if (options_.holder) rejections_.add_holder(options_.holder);
  record_holders();
}

// ---- Inputs -------------------------------------------------------------------------------------

void Lifecycle::set_members(MemberFacts members) {
  // The report of a peer counts only once the peer is listed.
  for (auto& [member, link] : links_) link.answered = link.answered && is_listed(member);
  members_ = std::move(members);
  has_news_ = true;
}

void Lifecycle::store_opened(GroupId store, bool damaged, const VersionVector& unsalvaged) {
  replicas_[store] = {};
  replicas_[store].losses.expect(unsalvaged);
  backlog_.store_opened(store, !was_ready_);
  const auto stored = record_.filled.find(store);
  const bool filled = stored != record_.filled.end() ? stored->second : !record_.new_disk;
  if ((!filled || damaged) && options_.has_notices && !mutants::empty_is_filled) {
    set_filled(store, false);
  }
  for (auto& [member, link] : links_) {
    link.answered = false;
    link.asked_at.reset();
  }
  has_news_ = true;
}

void Lifecycle::store_closed(GroupId store) {
  replicas_.erase(store);
  record_.filled.erase(store);
}

void Lifecycle::connected(const PeerGreeting& peer) {
  const Link& link = links_[peer.member] = {greeting_of(peer), peer.disk, claim_of(peer).roster};
  backlog_.connected(peer.member, link.greeting ? link.greeting->presence : std::nullopt,
                     !was_ready_);
  contenders_.erase(peer.member);
  rejections_.connected(peer.member, link.greeting && link.greeting->founding);
  has_news_ = true;
}

void Lifecycle::disconnected(MemberId peer) {
  if (links_.erase(peer) == 0) return;
  backlog_.disconnected(peer);
  for (auto& [store, replica] : replicas_) {
    if (replica.fill) replica.fill->forget(peer);
  }
  std::erase_if(inbox_, [peer](const auto& notice) { return notice.first == peer; });
  left_.push_back(peer);
  has_news_ = true;
}

void Lifecycle::refused(MemberId by, bool same_cluster, PeerRefusal reason, Micros now) {
  const std::optional<LifecycleGreeting> theirs = decode_lifecycle_greeting(reason.lifecycle);
  // An older release does not identify itself. A member with a link is no duplicate by its word.
  const bool is_stranger =
      theirs && theirs->claim
          ? judge_admission(roster_.claim(record_, members_), *theirs->claim).is_stranger()
          : reason.cause == PeerRefusal::Cause::kDuplicate && has_link();
  if (is_stranger && !mutants::stranger_refusal_counts) {  // L7
    same_cluster = false;
    reason.cause = PeerRefusal::Cause::kStranger;
  }
  rejections_.refused(by, same_cluster, std::move(reason), now);
  has_news_ = true;
}

void Lifecycle::receive(MemberId from, LifecycleNotice notice) {
  if (!links_.contains(from)) return;
  inbox_.emplace_back(from, std::move(notice));
  has_news_ = true;
}

// ---- Accepting a peer ---------------------------------------------------------------------------

bool Lifecycle::is_listed(MemberId member) const {
  return std::ranges::count(members_.present, member, &MemberFacts::Entry::id) > 0 ||
         std::ranges::count(members_.removed, member) > 0;
}

// Every addition passes through a sole member, so it cannot have missed one.
bool Lifecycle::is_sole_member() const {
  return standing_ == NodeStanding::kMember && members_.present.size() == 1;
}

// A member gets its name when it first connects.
bool Lifecycle::awaits_first_start(const std::string& address) const {
  return std::ranges::any_of(members_.present, [&](const MemberFacts::Entry& member) {
    return member.name.empty() && peers_overlap(member.address, address);
  });
}

std::optional<PeerRefusal> Lifecycle::stranger_refusal(const PeerGreeting& peer) const {
  using enum PeerGreeting::Purpose;
  // The operator has added this address, so the node's list may spell the others differently.
  if (peer.purpose == kMemberList &&
      (awaits_first_start(peer.address) || mutants::stranger_is_answered)) {
    return std::nullopt;
  }
  const MembershipClaim ours = roster_.claim(record_, members_), theirs = claim_of(peer);
  const Admission admission = judge_admission(ours, theirs);
  if (!admission.is_stranger()) return std::nullopt;
  // For an empty node, the transport's comparison of the flags names the mistake more exactly.
  const bool is_explained =
      peer.purpose == kMismatch && admission.reason != Admission::Reason::kOtherHistory;
  return PeerRefusal{is_explained ? PeerRefusal::Cause::kOther : PeerRefusal::Cause::kStranger,
                     stranger_text(admission, {options_.name, roster_.address(), ours},
                                   {peer.name, peer.address, theirs})};
}

// The peer is no stranger, or runs at an address that this node lists.
void Lifecycle::note_member(const PeerGreeting& peer) {
  const std::optional<LifecycleGreeting> theirs = greeting_of(peer);
  const bool is_other_member = peer.member != options_.self && is_listed(peer.member);
  if (theirs && theirs->founding && is_other_member && !mutants::greeting_ignored) {
    rejections_.add_holder(peer.member);
  }
}

PeerVerdict Lifecycle::admit(const PeerGreeting& peer, const LiveLink* link, Micros now) {
  const auto refuse = [](std::string text, PeerRefusal::Cause cause = PeerRefusal::Cause::kOther) {
    return PeerVerdict{PeerVerdict::Kind::kRefuse, {cause, std::move(text)}};
  };
  std::optional<PeerRefusal> stranger = stranger_refusal(peer);
  const bool is_at_listed_address = std::ranges::any_of(members_.present, [&](const auto& member) {
    return member.id == peer.member && peers_overlap(member.address, peer.address);
  });
  const bool seeks_link = peer.purpose == PeerGreeting::Purpose::kLink || peer.other_cluster;
  if (seeks_link && (!stranger || is_at_listed_address)) note_member(peer);
  if (stranger) return {PeerVerdict::Kind::kRefuse, *std::move(stranger)};  // L7
  if (!seeks_link) return {};
  if (peer.other_cluster) {
    // The flags do not give the ID of a restored cluster, so its wiped first member cannot rejoin
    // or merge. A node that was itself restored is replacing the peer's cluster.
    const std::optional<LifecycleGreeting> theirs = greeting_of(peer);
    if (theirs && theirs->members > 1 && theirs->founding && theirs->founding->is_restored() &&
        options_.id_from_flags && is_sole_member() && !mutants::restored_cluster_ignored) {
      enter_conflict(peer);
    }
    return refuse(peer.name + " belongs to another cluster", PeerRefusal::Cause::kOtherCluster);
  }
  // An AP node learns of its removal by gossip, so it needs a link even if it has lost its disk.
  if (options_.mode == Mode::kCp) {
    if (std::optional<std::string> why = separate_cluster(peer)) return refuse(*std::move(why));
    if (std::ranges::count(members_.removed, peer.member) > 0) {
      // Only the removed node knows whether it has handed over its writes.
      return refuse(removal_text(peer.name, false), PeerRefusal::Cause::kRemoved);
    }
  }
  // This node may have been away while the peer was added.
  if (!is_listed(peer.member) && !peer.formed && !(formed_ && options_.mode == Mode::kAp)) {
    return refuse(peer.name + " is not in the member list of " + options_.name);
  }
  return link != nullptr ? second_process(peer, *link, now) : PeerVerdict{};
}

// This node stops if the other cluster has a quorum without the members of this one. A forgotten
// node of a small cluster therefore cannot stop the cluster that has replaced it.
std::optional<std::string> Lifecycle::separate_cluster(const PeerGreeting& peer) {
  if (mutants::second_cluster) return std::nullopt;
  const std::optional<LifecycleGreeting> theirs = greeting_of(peer);
  const bool is_stranger = !is_listed(peer.member) && is_established(peer);
  const bool has_founders = record_.founding && record_.founding->id != 0;
  bool separate = false;
  if (has_founders && theirs && theirs->founding) {
    const Founding& other = *theirs->founding;
    separate = other.id != 0 ? !other.shares_founder(*record_.founding) : is_stranger;
    // No flags give the ID of a restored cluster, so the other founding replaces a damaged record.
    const bool is_restored = other.is_restored() || record_.founding->is_restored();
    if (is_restored && other.id != 0 && !mutants::restored_member_disowned) separate = false;
  }
  const bool outnumbered = separate && theirs->members >= 2 * members_.present.size();
  const bool replaced = is_stranger && is_sole_member() && (theirs || has_founders);
  if (outnumbered || replaced) enter_conflict(peer);
  if (!separate && record_.conflict.empty()) return std::nullopt;
  return options_.name + " and " + peer.name +
         " have the same flags, but the histories of their clusters differ";
}

void Lifecycle::enter_conflict(const PeerGreeting& peer) {
  if (!record_.conflict.empty()) return;
  record_.conflict =
      options_.name + " runs a cluster of its own, but " + peer.name + " at " + peer.address +
      " has it as a member of a larger one. " + options_.name +
      " stops and keeps its data directory, which may hold writes that the larger cluster lacks. "
      "Recover them with capstan restore-backup --from-data-dir, and start " +
      options_.name + " on a new data directory.";
  has_news_ = true;
}

// The link of a process that has died can outlast it, so the link must prove to be alive first.
PeerVerdict Lifecycle::second_process(const PeerGreeting& peer, const LiveLink& link, Micros now) {
  const auto run_of = [](const PeerGreeting& greeting) {
    const std::optional<LifecycleGreeting> decoded = greeting_of(greeting);
    return decoded ? decoded->run : greeting.disk.value;
  };
  const std::uint64_t run = run_of(peer);
  if (run == run_of(link.peer) || mutants::duplicate_admitted) return {};
  Contender& contender = contenders_.try_emplace(peer.member, Contender{run, now}).first->second;
  if (link.heard_at <= contender.since) {
    contender.run = run;
    return {PeerVerdict::Kind::kDefer};
  }
  if (contender.run != run) {
    contender = {run, now};
    return {PeerVerdict::Kind::kDefer};
  }
  return {PeerVerdict::Kind::kRefuse,
          {PeerRefusal::Cause::kDuplicate,
           std::string(kRefusalOfDuplicate) + peer.name + ": " + options_.name +
               " is connected to the one at " + link.peer.address + " and refuses the one at " +
               peer.address + ". Stop one, or give it a unique name"}};
}

LifecycleGreeting Lifecycle::greeting() const {
  const bool is_member = standing_ == NodeStanding::kMember && record_.founding;
  const bool serves = state_ == LifecycleState::kServing;
  return {options_.run,
          record_.founding,
          is_member ? members_.present.size() : 0,
          record_.was_damaged,
          serves ? backlog_.presence() : Presence(),
          awaited(),
          roster_.claim(record_, members_)};
}

PeerData Lifecycle::stored_data() const {
  if (record_.founding && record_.founding->is_restored()) return PeerData::kRestored;
  return record_.founding || record_.was_damaged || options_.joins ? PeerData::kCluster
                                                                   : PeerData::kNone;
}

// ---- A step -------------------------------------------------------------------------------------

bool Lifecycle::needs_replicas() const {
  const auto is_watched = [](const auto& each) {
    return each.second.fill || each.second.losses.is_watching();
  };
  return has_news_ || backlog_.needs_updates() || std::ranges::any_of(replicas_, is_watched);
}

Lifecycle::Output Lifecycle::step(const NodeFacts& facts,
                                  const std::vector<ReplicaFacts>& replicas) {
  now_ = facts.now.monotonic;
  if (!started_at_) started_at_ = now_;
  standing_ = facts.standing;
  log_recovering_ = facts.log_recovering;
  const bool has_replicas = needs_replicas();
  has_news_ = false;
  backlog_.pass(now_);
  Output out;
  for (const auto& [from, notice] : std::exchange(inbox_, {})) take_notice(from, notice, replicas);
  if (!record_.founding) out.founded = try_founding(facts);
  record_holders();
  record_roster();
  follow_replicas(replicas);
  if (has_replicas) {
    const bool waits = options_.has_notices && !facts.witness;
    backlog_.update(waits ? sources() : std::vector<ReplicaFill::Source>(), replicas);
  }
  follow_standing(facts);
  send_notices(replicas, out);

  const Assessment now = assess(facts);
  if (std::exchange(state_, now.state) != now.state && options_.has_notices) {
    const std::string name(to_text(now.state));
    trace(Level::kInfo, "lifecycle", options_.name + " is in the state " + name, {{"state", name}});
  }
  if (facts.available && facts.keyspace_problem.empty()) keyspaces_open_at_ = now_;
  const bool lacks_only_level = now.state == LifecycleState::kServing && now.is_of_replicas;
  if (now.ready() || (lacks_only_level && now.keyspace_problem.empty())) {
    CAPSTAN_ASSERT(now.state == LifecycleState::kServing && !is_filling());  // L1
    was_ready_ = true;
    record_.new_disk = record_.was_damaged = false;
    record_.filled.clear();
  }
  const std::optional<NodeFacts::Copy> copy = copy_progress(facts);
  if (!copy || (progress_ && copy->done_bytes < progress_->first_bytes)) progress_.reset();
  if (copy && !progress_) progress_ = {now_, copy->done_bytes};
  return out;
}

void Lifecycle::take_notice(MemberId from, const LifecycleNotice& notice,
                            const std::vector<ReplicaFacts>& replicas) {
  Link& link = links_.at(from);
  link.owed_answer = link.owed_answer || notice.asks;
  if (link.greeting) {
    link.greeting->founding = notice.founding;
    link.greeting->awaited = notice.awaited;
  }
  const bool same_cluster = notice.founding && take_founding(*notice.founding);
  if (!notice.replicas) return;
  link.answered = true;
  backlog_.take(from, *notice.replicas);
  for (const ReplicaReport& report : *notice.replicas) {
    const auto own = std::ranges::find(replicas, report.store, &ReplicaFacts::store);
    if (own == replicas.end()) continue;
    const bool has_lost_data = !own->held->covers(report.stable);
    const bool is_member = std::ranges::count(own->peers, from, &ReplicaFacts::Peer::member) > 0 ||
                           mutants::former_replica_trusted;
    if (same_cluster && is_member && report.filled && has_lost_data && !mutants::old_copy_serves) {
      set_filled(report.store, false);
    }
    Replica& replica = replicas_.at(report.store);
    if (replica.fill) replica.fill->take(from, report);
  }
}

// Returns whether this node belongs to the peer's cluster now.
bool Lifecycle::take_founding(const Founding& theirs) {
  // Raft decides whether an empty CP node takes part in the founding.
  const bool may_be_founder =
      standing_ == NodeStanding::kEmpty || standing_ == NodeStanding::kMember;
  if (!record_.founding && options_.mode == Mode::kCp && may_be_founder) return false;
  const std::optional<Founding> before = record_.founding;
  const bool related = before && before->is_related(theirs);
  if (before && !related && !mutants::slow_founding_wins && record_.founding->backdate(theirs)) {
    for (auto& [member, link] : links_) link.answered = false;
    return false;
  }
  if (before) {
    record_.founding->merge(theirs);
  } else {
    record_.founding = theirs;
  }
  if (record_.founding == before) return related;
  for (auto& [member, link] : links_) link.answered = false;
  // A founder lacks nothing. The member of a later cluster may lack everything.
  if (options_.mode == Mode::kAp && (before ? !related : is_founder())) {
    for (const auto& [store, replica] : replicas_) set_filled(store, !before);
    if (!before) backlog_.founded();
  }
  return true;
}

bool Lifecycle::may_found_by_majority() const {
  return !record_.founding && !options_.joins && options_.mode == Mode::kAp;
}

void Lifecycle::record_holders() {
  record_.holders.clear();
  if (!may_found_by_majority() || mutants::awaited_member_forgotten) return;
  for (const auto& [member, refusal] : rejections_.holders()) {
    if (refusal.data != PeerData::kUnknown) record_.holders.push_back(member);
  }
}

void Lifecycle::record_roster() {
  if (!record_.founding) return;
  if (!std::exchange(has_roster_, true)) roster_.begin(record_, members_);
  for (auto& [member, link] : links_) {
    if (!link.roster || (link.greeting && !link.greeting->founding)) continue;
    RosterKeeper::add(record_.roster, *link.roster);
    link.roster.reset();
  }
  const auto is_recorded = [this](const MemberFacts::Entry& member) {
    const auto link = links_.find(member.id);
    return member.id == options_.self || (link != links_.end() && !link->second.roster);
  };
  record_.roster.complete =
      record_.roster.complete ||
      (standing_ == NodeStanding::kMember && std::ranges::all_of(members_.present, is_recorded));
}

// A current member that may have data, and to which this empty AP node has no link.
MemberId Lifecycle::awaited() const {
  if (!may_found_by_majority()) return {};
  for (const auto& [member, refusal] : rejections_.holders()) {
    const bool is_removed =
        std::ranges::count(members_.removed, member) > 0 && !mutants::removed_member_awaited;
    if (is_listed(member) && !is_removed && !has_link(member)) return member;
  }
  return {};
}

// A node passes on only its own observation, so no report outlasts its source.
MemberId Lifecycle::awaited_by_any() const {
  for (const auto& [peer, link] : links_) {
    if (link.greeting && link.greeting->awaited && !mutants::awaited_member_not_shared) {
      return link.greeting->awaited;
    }
  }
  return awaited();
}

// Returns true if this node has founded an AP cluster.
bool Lifecycle::try_founding(const NodeFacts& facts) {
  std::vector<NodeId> founders{options_.disk};
  const Founding* existing = nullptr;
  static const Founding kOfOlderRelease;
  bool any_damaged = record_.was_damaged;
  for (const auto& [member, link] : links_) {
    if (!link.greeting) {
      if (existing == nullptr) existing = &kOfOlderRelease;
    } else if (link.greeting->founding) {
      existing = &*link.greeting->founding;
    } else if (is_listed(member)) {
      founders.push_back(link.disk);
      any_damaged = any_damaged || link.greeting->was_damaged;
    }
  }
  if (options_.mode == Mode::kCp) {
    if (standing_ == NodeStanding::kEmpty) return false;
    if (!facts.founders.empty()) {
      record_.founding = Founding::by(facts.founders, facts.now.wall);
    } else if (existing != nullptr) {
      record_.founding = *existing;
    }
    for (auto& [member, link] : links_) link.answered = link.answered && !record_.founding;
    return false;
  }
  // A peer with notices sends its founding together with the reports that a fill needs.
  if (existing == &kOfOlderRelease) record_.founding = *existing;
  const std::size_t listed = members_.present.size();
  const bool has_majority = 2 * founders.size() > listed || mutants::founds_alone;
  const bool expects_answer = network_.has_open_handshake && !mutants::slow_handshake_ignored;
  const Micros delay = expects_answer ? kHandshakeWait : kFoundingDelay;
  const bool has_waited = founders.size() == listed || now_ - *started_at_ >= delay;
  if (existing != nullptr || options_.joins || !has_majority || !has_waited) return false;
  if (awaited_by_any()) return false;  // L6
  // A damaged record means that the cluster may exist, and any absent member may hold its data.
  const bool may_exist = any_damaged && !mutants::damaged_record_founds;
  if (may_exist && founders.size() < listed) return false;
  record_.founding = Founding::by(std::move(founders), facts.now.wall);
  if (may_exist) {
    record_.founding->founders.clear();  // the members fill each other
  } else {
    for (const auto& [store, replica] : replicas_) set_filled(store, true);
    backlog_.founded();
  }
  for (auto& [member, link] : links_) link.answered = false;
  return !mutants::founds_version_1;
}

void Lifecycle::set_filled(GroupId store, bool filled) {
  CAPSTAN_ASSERT(!filled || record_.founding);  // only a cluster has data to be filled with
  Replica& replica = replicas_.at(store);
  if (!filled && !replica.fill) replica.fill.emplace();
  if (filled) {
    replica.fill.reset();
    replica.closed_at.reset();
  }
  record_.filled[store] = filled || mutants::fill_forgotten;
}

std::vector<ReplicaFill::Source> Lifecycle::sources() const {
  std::vector<ReplicaFill::Source> all;
  for (const MemberFacts::Entry& member : members_.present) {
    if (member.id == options_.self || !member.holds_data) continue;
    ReplicaFill::Source& source = all.emplace_back(member.id);
    const auto link = links_.find(member.id);
    if (link == links_.end()) continue;
    source = {member.id, true, link->second.greeting.has_value(), link->second.answered};
  }
  // Gossip may not have told this node yet that a peer is a member.
  for (const auto& [member, link] : links_) {
    const bool is_member = options_.mode == Mode::kAp && link.greeting &&
                           link.greeting->members > 0 &&
                           std::ranges::count(members_.removed, member) == 0;
    if (is_member && std::ranges::count(all, member, &ReplicaFill::Source::member) == 0) {
      all.push_back({member, true, true, link.answered});
    }
  }
  return all;
}

void Lifecycle::follow_replicas(const std::vector<ReplicaFacts>& replicas) {
  const std::vector<MemberId> left = std::exchange(left_, {});
  if (replicas.empty()) return;
  const std::vector<ReplicaFill::Source> others = sources();
  const bool all_connected = std::ranges::all_of(others, &ReplicaFill::Source::connected);
  for (const ReplicaFacts& own : replicas) {
    Replica& replica = replicas_.at(own.store);
    replica.bytes = own.bytes;
    for (const MemberId peer : left) replica.losses.peer_left(peer, own);
    const bool had_loss = replica.losses.lost() > 0;
    if (replica.losses.is_watching())
      replica.losses.update(own, options_.disk, all_connected, now_);
    if (!had_loss && replica.losses.lost() > 0) {
      trace(Level::kError, "data_loss", data_loss().value_or(""));
    }
    if (!replica.fill || !record_.founding) continue;
    if (!replica.closed_at) replica.closed_at = now_;
    if (replica.fill->is_done(own, others)) set_filled(own.store, true);
  }
}

void Lifecycle::send_notices(const std::vector<ReplicaFacts>& replicas, Output& out) {
  const bool keeps_asking = !record_.founding || is_filling() || backlog_.is_returning();
  for (auto& [member, link] : links_) {
    if (!link.greeting) continue;
    // A long wait means a slow link, which frequent questions would slow further.
    if (!keeps_asking || !link.asks_since) link.asks_since = now_;
    const Micros interval = std::clamp((now_ - *link.asks_since) / 8, kNoticeInterval, kSecond);
    const bool asks =
        (keeps_asking || !link.answered) && (!link.asked_at || now_ - *link.asked_at >= interval);
    if (!asks && !link.owed_answer) continue;
    LifecycleNotice notice{asks, record_.founding, std::nullopt, awaited()};
    if (asks) link.asked_at = now_;
    if (std::exchange(link.owed_answer, false)) {
      notice.replicas.emplace();
      // Stability no longer waits for a removed member, so a lag says nothing about its disk.
      const bool is_removed =
          std::ranges::count(members_.removed, member) > 0 && !mutants::removed_member_rebuilds;
      for (const ReplicaFacts& own : replicas) {
        const bool filled = own.complete && !replicas_.at(own.store).fill;
        notice.replicas->push_back(
            {own.store, filled, *own.held, is_removed ? VersionVector() : *own.stable, own.bytes});
      }
    }
    out.notices.emplace_back(member, std::move(notice));
  }
}

void Lifecycle::follow_standing(const NodeFacts& facts) {
  const bool is_ap = options_.mode == Mode::kAp;
  formed_ = formed_ || (is_ap ? has_link() || members_.grown : standing_ != NodeStanding::kEmpty);
  std::vector<MemberId> listed;
  bool all_connected = true;
  for (const MemberFacts::Entry& member : members_.present) {
    if (!rejections_.empty()) listed.push_back(member.id);  // most ticks allocate nothing
    all_connected = all_connected && (member.id == options_.self || links_.contains(member.id));
  }
  const auto has_other_founding = [this](const auto& at) {
    const std::optional<LifecycleGreeting>& theirs = at.second.greeting;
    return theirs && theirs->founding && !theirs->founding->is_related(*record_.founding);
  };
  if (record_.founding && !record_.founding->complete) {
    record_.founding->complete =
        !is_ap || (all_connected && std::ranges::none_of(links_, has_other_founding));
  }
  // A node that joins an AP cluster lists only itself at first.
  if (standing_ != NodeStanding::kJoining) rejections_.expire(listed, has_link(), now_);
  // Leaders do not send to removed members, so a node that has a leader was not removed. A node
  // that its peers reject only remembers its leader.
  const bool is_shut_out = !has_link() && !mutants::removal_looks_rejected &&
                           rejections_.rejection(formed_, members_.present.size());
  reported_removed_ =
      !is_ap && (!facts.available || is_shut_out) && (reported_removed_ || rejections_.removed());
  if (standing_ != NodeStanding::kRemoved && !reported_removed_ && !must_exit()) {
    removed_at_.reset();
  } else if (!removed_at_) {
    removed_at_ = now_;
  }

  const bool was_refusing = std::exchange(refusal_, std::nullopt).has_value();
  const Assessment now = assess_node(facts);
  if (now.state >= LifecycleState::kRemoved) {
    refusal_ = {now.state == LifecycleState::kRemoved ? Reason::kRemoved : Reason::kRecovering,
                now.problem};
    if (!was_refusing) trace(Level::kError, "rejected", now.problem);
  }
}

// ---- Decisions ----------------------------------------------------------------------------------

// After the founding, only a restored member with the same token counts, as in rejection().
std::optional<std::string> Lifecycle::refusal_of_cluster() const {
  if (options_.joins || (record_.founding && record_.founding->complete)) return std::nullopt;
  for (const MemberFacts::Entry& member : members_.present) {
    const auto found = rejections_.holders().find(member.id);
    if (found == rejections_.holders().end()) continue;
    const PeerRefusal& refusal = found->second;
    if (refusal.text.empty() || refusal.data == PeerData::kUnknown) continue;
    const bool replaces = options_.id_from_flags && refusal.data == PeerData::kRestored &&
                          refusal.cause == PeerRefusal::Cause::kMemberList;
    if (record_.founding && !replaces) continue;
    return refusal.text + ". " + member.name + " belongs to a cluster that has data, so " +
           options_.name + " must not run a second one. If the address of " + member.name +
           " is wrong, correct --join. To discard that cluster, empty the data directory of " +
           member.name + ". To join it, start " + options_.name +
           " on a new data directory with --join=" + member.name +
           "=CLIENT_ADDRESS and its own address in --listen";
  }
  return std::nullopt;
}

std::string Lifecycle::founding_text() const {
  const std::string waits = options_.name + " started empty, and waits for ";
  if (const auto why = refusal_of_cluster()) return waits + "its cluster: " + *why;
  const auto holder =
      std::ranges::find(members_.present, awaited_by_any(), &MemberFacts::Entry::id);
  if (holder != members_.present.end()) {
    const auto last = rejections_.holders().find(holder->id);
    const bool has_refused = last != rejections_.holders().end() && !last->second.text.empty();
    return waits + holder->name + ", which may have the data of a cluster. " +
           (has_refused ? last->second.text
                        : "Start " + holder->name + " or restore the connection to it") +
           ". If its data is lost, start it on an empty directory";
  }
  return waits + "its cluster or for " +
         (options_.mode == Mode::kAp ? "a majority of the" : "all") + " members to found one";
}

std::optional<std::string> Lifecycle::rejection() const {
  if (network_.address_is_taken && options_.id_from_flags && members_.present.size() == 1 &&
      !mutants::taken_address_ignored) {
    return options_.name +
           " accepts no writes: it has taken the address in --join for its own, but another node "
           "answers there. To join that node, use a new --name and data directory. Recover the "
           "present directory with capstan restore-backup --from-data-dir.";
  }
  // Empty nodes can found a cluster before they reach a member that was restored from a backup. A
  // cluster that has ever connected all its members cannot be stopped that way.
  if (options_.id_from_flags && !(record_.founding && record_.founding->complete)) {
    for (const MemberFacts::Entry& member : members_.present) {
      if (!rejections_.in_other_cluster(member.id)) continue;
      return options_.name + " started empty and accepts no writes, because " + member.name +
             " belongs to a restored cluster. Restore the same backup on every listed member, or "
             "restore a one-member cluster and add the others.";
    }
  }
  if (options_.mode == Mode::kCp && !formed_) return std::nullopt;
  if (const auto mode = wrong_mode())
    return options_.name + " restarts to join its cluster: " + mode->text;
  std::optional<std::string> why = options_.mode == Mode::kAp ? refusal_of_cluster() : std::nullopt;
  const bool is_outside = why || !formed_;
  if (!why && !has_link()) why = rejections_.rejection(formed_, members_.present.size());
  if (!why) return std::nullopt;
  return options_.name + " is rejected by its peers and accepts no writes: " + *why +
         (formed_ ? "."
                  : ". If its token or member names are wrong, start it with the right ones on a "
                    "new data directory.") +
         (options_.mode == Mode::kAp && is_outside
              ? " Keep its present directory, which may hold acknowledged writes that no member "
                "has. Recover them with capstan restore-backup --from-data-dir."
              : "");
}

std::optional<PeerRefusal> Lifecycle::wrong_mode() const {
  const bool is_new = record_.new_disk && !record_.was_damaged && !record_.founding && !formed_;
  if (stopping_ || (!is_new && !mutants::member_changes_mode)) return std::nullopt;
  return rejections_.with_cause(PeerRefusal::Cause::kFoundingMode);
}

bool Lifecycle::is_filling() const {
  return std::ranges::any_of(replicas_, [](const auto& each) { return bool(each.second.fill); });
}

std::string Lifecycle::backlog_text(const Backlog::Lack& lack) const {
  if (lack.writes == 0) return options_.name + " has not compared its data with its peers yet";
  const auto peer = std::ranges::find(members_.present, lack.peer, &MemberFacts::Entry::id);
  return options_.name + " is fetching " + std::to_string(lack.writes) +
         (lack.writes == 1 ? " write" : " writes") + " that it has missed from " +
         (peer != members_.present.end() ? peer->name : id_text(lack.peer));
}

Lifecycle::Assessment Lifecycle::assess_node(const NodeFacts& facts) const {
  using enum LifecycleState;
  const std::string& name = options_.name;
  if (!record_.conflict.empty()) return {kConflict, record_.conflict};
  if (!facts.conflict.empty()) return {kConflict, facts.conflict};
  if (removed_at_) return {kRemoved, removal_text(name, !facts.handed_over)};
  if (stopping_) return {kStopping, name + " is shutting down"};
  if (const std::optional<std::string> why = rejections_.duplicate()) {
    return {kDuplicate, name + " serves no clients, because " + *why + "."};
  }
  if (std::optional<std::string> why = rejection()) return {kRejected, *std::move(why)};
  if (facts.standing == NodeStanding::kLeaving) return {kLeaving, name + " is leaving the cluster"};
  const bool is_new =
      options_.mode == Mode::kAp ? !record_.founding : facts.standing == NodeStanding::kEmpty;
  if (facts.standing == NodeStanding::kJoining || (is_new && options_.joins)) {
    return {kJoining, name + " is joining the cluster"};
  }
  if (is_new) return {kFounding, founding_text()};
  const bool is_restored_alone = stored_data() == PeerData::kRestored &&
                                 !record_.founding->complete && !has_link() &&
                                 !mutants::lone_restore_ready;
  if (const auto why = is_restored_alone ? restore_mismatch(members_, rejections_) : std::nullopt) {
    return {kFounding, name + *why};
  }
  if (facts.standing == NodeStanding::kRecovering || facts.log_recovering || is_filling()) {
    return {kRebuilding, name + " lacks data that the other members have, and is fetching it"};
  }
  if (facts.log_behind) return {kCatchingUp, name + " is too far behind the leader to commit"};
  const bool is_available = facts.default_available.value_or(facts.available);
  const auto lack = options_.has_notices ? backlog_.lack(facts.now.monotonic) : std::nullopt;
  if (lack) return {kCatchingUp, backlog_text(*lack), "", is_available};
  if (!is_available) return {kServing, name + " cannot commit a write now; see /api/v1/status"};
  return {kServing, facts.level_problem, "", !facts.level_problem.empty()};
}

Lifecycle::Assessment Lifecycle::assess(const NodeFacts& facts) const {
  Assessment out = assess_node(facts);
  const bool tolerated = facts.keyspace_opening && was_ready_ && keyspaces_open_at_ &&
                         now_ - *keyspaces_open_at_ < kKeyspaceOpeningGrace;
  if (!tolerated) out.keyspace_problem = facts.keyspace_problem;
  return out;
}

Lifecycle::Gate Lifecycle::gate(GroupId store) const {
  const Replica& replica = replicas_.at(store);
  if (!replica.fill || (!record_.founding && options_.mode == Mode::kAp)) return Gate::kOpen;  // L2
  const bool is_recent = !replica.closed_at || now_ - *replica.closed_at < kFillWait;
  return is_recent && !stopping_ && !removed_at_ ? Gate::kWait : Gate::kClosed;
}

bool Lifecycle::is_founder() const {
  if (record_.was_damaged && !mutants::damaged_record_founds) return false;
  return record_.founding && std::ranges::count(record_.founding->founders, options_.disk) > 0;
}

std::optional<Refusal> Lifecycle::keyspace_write_refusal() const {
  if (!log_recovering_ || mutants::outdated_keyspace_serves) return std::nullopt;  // L2
  return Refusal{Reason::kRecovering,
                 "refused: " + options_.name +
                     " is recovering its Raft log, so its keyspace list may be outdated. Not "
                     "applied. Use another node, or try again shortly."};
}

bool Lifecycle::must_exit() const {
  if (state_ == LifecycleState::kConflict) return true;
  return removed_at_ && now_ - *removed_at_ >= kExitDelay && !mutants::removed_stays;
}

std::optional<std::string> Lifecycle::data_loss() const {
  std::uint64_t lost = 0;
  for (const auto& [store, replica] : replicas_) lost += replica.losses.lost();
  if (lost == 0) return std::nullopt;
  return options_.name + " knows of up to " + std::to_string(lost) +
         " acknowledged writes that no member holds, because the disks that held them were "
         "replaced or corrupted. Keep those disks, or restore a backup";
}

std::optional<NodeFacts::Copy> Lifecycle::copy_progress(const NodeFacts& facts) const {
  std::optional<NodeFacts::Copy> sum = facts.log_copy;
  for (const auto& [store, replica] : replicas_) {
    const std::uint64_t total = replica.fill ? replica.fill->total_bytes() : 0;
    if (total == 0) continue;
    if (!sum) sum = NodeFacts::Copy{};
    sum->done_bytes += std::min(replica.bytes, total);
    sum->total_bytes += total;
  }
  return sum;
}

void Lifecycle::describe(const NodeFacts& facts, LifecycleStatus& status) const {
  Assessment now = assess(facts);
  status.state = to_text(now.state);
  status.ready = now.ready();
  for (std::string* problem : {&now.problem, &now.keyspace_problem}) {
    if (!problem->empty()) status.unready.push_back(std::move(*problem));
  }
  if (record_.founding && record_.founding->id != 0) {
    status.founding_id = id_text(ClusterId{record_.founding->id});
  }
  status.data_loss = data_loss().value_or("");
  const std::optional<NodeFacts::Copy> copy = copy_progress(facts);
  if (!copy) return;
  status.copied_bytes = copy->done_bytes;
  status.total_bytes = copy->total_bytes;
  if (!progress_ || copy->done_bytes <= progress_->first_bytes ||
      copy->total_bytes <= copy->done_bytes) {
    return;
  }
  const auto ratio = static_cast<double>(copy->total_bytes - copy->done_bytes) /
                     static_cast<double>(copy->done_bytes - progress_->first_bytes);
  constexpr double kRemainingMax = 1e15;
  status.remaining = static_cast<Micros>(
      std::min(ratio * static_cast<double>(now_ - progress_->since), kRemainingMax));
}

}  // namespace capstan::node
