#include "node/machine/keyspace_log.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "ap/gossip/members.h"
#include "core/util/limits.h"
#include "core/util/trace.h"
#include "cp/raft/quorum.h"
#include "engine/router.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr Micros kRulesWithin = 2 * kSecond;    // a client for the rules
constexpr Micros kFoundedWithin = 5 * kSecond;  // and whoever changes them for a leader
constexpr Micros kToldWithin = kSecond;         // a new node whether there is a log
constexpr std::uint64_t kMemberTicks = 3;       // for members that came or went

}  // namespace

KeyspaceLog::KeyspaceLog(const EngineConfig& config, const Lifecycle& lifecycle, GroupTable& table,
                         Stores& stores, std::function<void()> begun)
    : config_(config),
      lifecycle_(lifecycle),
      own_(*table.gossip()),
      stores_(stores),
      table_(table),
      begun_(std::move(begun)) {
  look();
  is_read_ = !in_use_ && has_cluster_member_list();
}

void KeyspaceLog::begin_turn() {
  if (!since_) since_ = table_.now().monotonic;
}

void KeyspaceLog::tick() {
  if (!engine_) return;
  if (++ticks_ % kMemberTicks == 0) follow_members();
  if (in_use_) return;
  if (engine_->raft().standing() == cp::Standing::kFresh) excuse_removed_voters();
  if (engine_->raft().established() && has_everybody()) put_into_use();
}

void KeyspaceLog::end_turn() {
  look();
  if (!is_read_) {
    has_waited_ = table_.now().monotonic - *since_ >= kToldWithin;
    is_read_ = in_use_ ? knows_rules() : has_cluster_member_list() && lifecycle_.record().founding;
  }
  own_.set_rules_unknown(in_use_ && !is_read_);
  if (in_use_) own_.await_moved_writes();
}

// The stored list of a new disk may come from the node's flags alone.
bool KeyspaceLog::has_cluster_member_list() const {
  const ap::Members& members = own_.members();
  if (!lifecycle_.record().new_disk || mutants::own_member_list_trusted) return members.was_told();
  return members.peers().empty() || members.known_to_any();
}

// An isolated empty node stays available. Once it has found its cluster, its replica holds requests
// until it is filled. They wait here instead, because their route can change meanwhile.
bool KeyspaceLog::assumes_no_log() const {
  return has_waited_ && !in_use_ &&
         (lifecycle_.gate(table_.default_group().id) != Lifecycle::Gate::kWait ||
          mutants::routed_before_fill);
}

// ---- Its beginning ------------------------------------------------------------------------------

void KeyspaceLog::look() {
  const ap::LogFounder& founder = own_.members().group().log_founder();
  using enum ap::LogFounder::Stage;
  // Every member has confirmed a sealed log. An isolated node can propose one on its own.
  saw_it_unused_ = saw_it_unused_ || founder.stage == kSealed ||
                   (mutants::log_proposal_trusted && founder.member && founder.stage == kWanted);
  if (founder.stage == kInUse && !std::exchange(in_use_, true)) {
    // Without a member nothing is agreed on, so it goes on. One that joins the cluster may come
    // late, and so does one that was a member before it lost its disk.
    is_read_ = is_read_ && saw_it_unused_ && own_.members().standing() != ap::Standing::kJoining;
  }
  // No other voter would stop a sole founder whose member list is outdated.
  const bool may_be_outdated = founder.stage == kSealed && founder.voters.empty() &&
                               founder.member == config_.self && !own_.members().known_to_all() &&
                               !mutants::sealed_log_trusted;
  if (founder.stage == kWanted || may_be_outdated || std::exchange(has_log_, true)) return;
  stores_.open(kRaftGroup, std::nullopt,
               [this, life = std::weak_ptr<char>(life_)](std::unique_ptr<Store> store) {
                 if (life.lock()) begin(std::move(store));
               });
}

void KeyspaceLog::begin(std::unique_ptr<Store> store) {
  EngineConfig config = config_;
  config.users = &own_.users();
  // A founder whose disk was lost since comes back to a log that is there.
  const ap::LogFounder& founder = own_.members().group().log_founder();
  const bool same_disk = founder.disk ? founder.disk == config_.node : own_.members().kept();
  config.members = own_.members().present();
  // The founder may also have lost only this store, and must not bootstrap a second group. If a
  // checkpoint has replaced the entries, the engine takes its members from there.
  const bool may_be_lost =
      founder.stage == ap::LogFounder::Stage::kInUse && config.members.size() > 1 &&
      std::ranges::count(store->recovered.records, RecordType::kEntry, &RecoveredRecord::type) == 0;
  std::vector<MemberId> voters = founder.voters;
  if (voters.empty() && same_disk && founder.member == config.self) voters = {config.self};
  config.joins = !std::ranges::binary_search(voters, config.self) ||
                 (may_be_lost && !mutants::log_bootstrapped_twice);
  if (!config.joins) {
    config.members.clear();
    for (const MemberId id : voters) {
      config.members.push_back(own_.members().group().find(id)->member);
    }
  }
  engine_ = table_.start(kRaftGroup, std::move(config), std::move(store)).cp();
  trace(Level::kInfo, "keyspace_log",
        config_.name + " joined the Raft group that manages keyspaces");
  begun_();
}

// A bootstrap needs a Hello from every voter, and a removed member sends none. Raft is told that
// its disk is damaged, so it counts in no quorum until the first leader removes it.
void KeyspaceLog::excuse_removed_voters() {
  constexpr Actor kNoDisk{{2}, 1};  // real node IDs are odd
  const ap::Members& members = own_.members();
  const auto may_hold_log = [&](MemberId peer) {
    const std::optional<cp::Standing> standing = engine_->raft().standing_of(peer);
    return members.counts(peer) &&
           standing.value_or(cp::Standing::kNormal) == cp::Standing::kNormal;
  };
  if (mutants::removed_voter_awaited || members.standing() == ap::Standing::kRemoved ||
      std::ranges::any_of(members.peers(), may_hold_log)) {
    return;
  }
  for (const MemberId voter : members.group().log_founder().voters) {
    if (members.is_peer(voter) || engine_->raft().standing_of(voter)) continue;
    engine_->receive(voter, {{}, cp::Hello{cp::Standing::kImpaired, kNoDisk, {}}});
  }
}

// A member that loses its disk later learns the voters from an entry, and a bootstrap writes none.
// The leader therefore commits a membership change without effect.
void KeyspaceLog::put_into_use() {
  const ap::Members& members = own_.members();
  if (members.group().log_founder().voters.empty()) return own_.use_log();
  const cp::Raft& raft = engine_->raft();
  const Member* self = raft.config().record(config_.self);
  if (first_entry_.succeeded() || mutants::first_voters_unlogged) {
    // Members that have no vote yet would become unready.
    const auto votes = [&](MemberId voter) { return raft.hears(voter); };
    if (std::ranges::all_of(raft.config().voters, votes)) own_.use_log();
  } else if (!first_entry_.waits() && self != nullptr) {
    first_entry_.submit(*engine_,
                        MemberChangeRequest{.action = MemberChangeRequest::Action::kUpdate,
                                            .member = config_.self,
                                            .peer = self->peer,
                                            .confirmed = true});
  }
}

// One that joined is named by the log behind all that was agreed on without it.
bool KeyspaceLog::knows_rules() {
  if (!engine_ || !engine_->knows_keyspaces()) return false;
  const cp::Raft& raft = engine_->raft();
  const bool sound =
      raft.standing() == cp::Standing::kNormal || raft.standing() == cp::Standing::kFresh;
  if (!sound || !raft.config().is_member(config_.self)) return false;
  // A repaired log is complete before it is applied, and its early entries have outdated rules.
  if (!needed_ && raft.standing() == cp::Standing::kNormal) needed_ = raft.commit();
  return engine_->applied() >= raft.config_index() &&
         (engine_->applied() >= needed_ || mutants::replayed_rules_trusted);
}

// ---- Who waits ----------------------------------------------------------------------------------

bool KeyspaceLog::can_answer(const RequestBody& body) const {
  const auto* keyspace = std::get_if<KeyspaceRequest>(&body);
  const bool changes = keyspace != nullptr && is_write(body);
  const bool creates = changes && (keyspace->action == KeyspaceRequest::Action::kCreate ||
                                   keyspace->rule.prefix.empty());
  if (changes) return engine_ && engine_->ready() && (!creates || takes_keyspaces());
  static const KeyspaceRules kNone(Mode::kAp);
  Touched touched(kNone);
  std::visit(touched, body);
  // One that was removed refuses all, and will never read it.
  return is_read() || own_.members().standing() == ap::Standing::kRemoved ||
         (keyspace == nullptr && touched.rule() == nullptr &&
          !(in_use_ && is_lease_request(body)) && !std::holds_alternative<SessionRequest>(body));
}

std::expected<Wait, Refusal> KeyspaceLog::wait_for(const Request& request) {
  if (is_read() && !has_log_) {
    auto no = own_.denied(request.caller, request.body);
    if (!no && own_.members().present().size() > kMembersMax) {
      no = {Reason::kNotSupported, "refused: keyspaces support at most " +
                                       std::to_string(kMembersMax) +
                                       " members, and this cluster has more. Nothing changed."};
    }
    if (no) return std::unexpected(*std::move(no));
    own_.want_log();
  }
  // A request that came before the node knew that there is no log may now have to ask for one.
  const auto is_over = [this, was_read = is_read()](const Request& waiting) {
    return !holds(waiting.body) || (!was_read && is_read() && !has_log_);
  };
  const bool changes = std::holds_alternative<KeyspaceRequest>(request.body);
  const char* why = changes ? " has not yet formed the Raft group that manages keyspaces. "
                              "No keyspace changed, but the members go on forming the group. "
                              "Retry when every member is reachable."
                            : " has not loaded the keyspace list yet. Not applied; retry "
                              "or use another node.";
  const Refusal timeout{Reason::kRecovering, "refused: " + config_.name + why};
  return Wait{is_over, changes ? kFoundedWithin : kRulesWithin, timeout};
}

// ---- Members ------------------------------------------------------------------------------------

// Where keys in AP mode are to leave their group, each member has to hear of that; and what has
// just been created should stand the loss of one.
bool KeyspaceLog::has_everybody() const {
  const cp::Raft& raft = engine_->raft();
  const cp::Config& config = raft.config();
  if (config.joint() || raft.config_index() > raft.commit()) return false;
  return std::ranges::all_of(own_.members().group().all(), [&](const ap::GroupMember& each) {
    return each.standing != ap::Standing::kMember || config.is_voter(each.member.id);
  });
}

// The first one only when nobody could tell a node with an empty disk that there can be none.
bool KeyspaceLog::takes_keyspaces() const {
  const bool is_first = engine_->keyspaces().last_epoch() == config_.epoch;
  return in_use_ && has_everybody() && (!is_first || own_.members().known_to_all());
}

// Until the log is in use, only a founder that began alone is certain to know who votes.
bool KeyspaceLog::misses_founder() const {
  if (!own_.members().group().log_founder().voters.empty()) return false;
  const MemberId founder = own_.members().group().log_founder().member;
  if (in_use_ || founder == config_.self || !own_.members().counts(founder)) return false;
  StatusResult status;
  status.peers.emplace_back().id = founder;
  own_.describe(status);
  return !status.peers.front().reachable && (engine_ == nullptr || !engine_->ready());
}

std::optional<Refusal> KeyspaceLog::refusal(const MemberChangeRequest& change) const {
  using Action = MemberChangeRequest::Action;
  if (has_log_ && change.action == Action::kAdd && own_.members().present().size() >= kMembersMax) {
    return Refusal{Reason::kInvalid, "refused: a cluster with keyspaces supports at most " +
                                         std::to_string(kMembersMax) +
                                         " members. Nothing changed."};
  }
  if (change.action != Action::kRemove || change.force) return {};
  if (misses_founder() && !mutants::log_founder_removed) {
    return Refusal{Reason::kTooFewStarted,
                   "refused: the member that began to create the first keyspace is unreachable, "
                   "and may be the only voter for keyspaces. Nothing changed. Retry when it is "
                   "reachable, or use --force, which may disable keyspaces permanently."};
  }
  if (!engine_) return {};
  const cp::Config& config = engine_->raft().config();
  const auto is_there = [this](MemberId voter) {
    const cp::Raft& raft = engine_->raft();
    const bool is_self = voter == config_.self;
    const auto standing = is_self ? raft.standing() : raft.standing_of(voter);
    return (is_self || raft.connected(voter)) &&
           (standing != cp::Standing::kImpaired || mutants::empty_voter_counted);
  };
  if (!config.is_voter(change.member) || cp::has_quorum(config, is_there)) return {};
  return Refusal{
      Reason::kTooFewStarted,
      "refused: removing a member from a cluster with keyspaces requires a quorum, which " +
          config_.name +
          " cannot reach. A member that is rebuilding does not count. Nothing changed. Retry on "
          "the majority side, start more members, or use --force, which may lose the CP "
          "keyspaces."};
}

// Who comes to the group, or leaves it for good, does so in the log, too. Those who leave go first:
// who is there can still vote for it, and another may have come to the same address. The leader
// itself goes last, since somebody has to take the others in.
void KeyspaceLog::follow_members() {
  using Action = MemberChangeRequest::Action;
  const cp::Raft& raft = engine_->raft();
  const cp::Config& config = raft.config();
  const cp::Config& applied = raft.config_at(engine_->applied());
  std::vector<MemberId> awaited = config.everyone();
  std::ranges::copy(applied.everyone(), std::back_inserter(awaited));
  // A follower's configuration may not list a recently added member yet.
  if (!raft.established()) {
    for (const ap::GroupMember& each : own_.members().group().all()) {
      const bool may_vote = in_use_ ? each.standing != ap::Standing::kRemoved : each.is_evicted();
      if (may_vote && !applied.was_removed(each.member.id)) awaited.push_back(each.member.id);
    }
  }
  own_.await(std::move(awaited), raft.standing() == cp::Standing::kNormal || raft.leader());
  if (requests_.waits() || !raft.established()) return;
  // The gossip record of an addition can be lost in a crash, or with the member that made it.
  const auto is_listed = [&](const Member& each) { return own_.members().group().find(each.id); };
  if (own_.members().counts(config_.self) && !std::ranges::all_of(config.members, is_listed) &&
      !mutants::raft_member_unlisted) {
    own_.follow(config.members, {});
  }
  const std::vector<ap::GroupMember>& group = own_.members().group().all();
  const auto leaves = [](const ap::GroupMember& each) {
    return each.standing >= ap::Standing::kLeaving;
  };
  // From cluster version 2, a leaving member confirms its own removal (node/machine/handover.h).
  const bool confirms = config_.cluster_version() >= ClusterVersion::k2;
  const auto is_gone = [&](const ap::GroupMember& each) {
    return confirms ? each.standing == ap::Standing::kRemoved || each.is_evicted() : leaves(each);
  };
  for (const ap::GroupMember& each : group) {
    const MemberId id = each.member.id;
    const bool goes = is_gone(each) && id != config_.self && config.is_member(id);
    if (goes) return ask({Action::kRemove, id});
  }
  for (const ap::GroupMember& each : group) {
    const Member& member = each.member;
    if (leaves(each) || config.was_removed(member.id)) continue;
    engine_->describes_itself(member.id, member.name, member.client_urls);
    const Member* record = config.record(member.id);
    if (record == nullptr) return ask({Action::kAdd, member.id, member.peer});
    if (record->peer == member.peer) continue;
    return ask({.action = Action::kUpdate,
                .member = member.id,
                .peer = member.peer,
                .confirmed = confirms});
  }
  if (is_gone(*own_.members().group().find(config_.self)) && config.voters.size() > 1) {
    ask({Action::kRemove, config_.self});
  }
}

}  // namespace capstan::node
