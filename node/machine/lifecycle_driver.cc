#include "node/machine/lifecycle_driver.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "ap/replica/unsalvaged.h"
#include "core/util/hash.h"
#include "cp/engine/engine.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr Micros kNewLogLeaderWait = 5 * kSecond;

// A restored store has its data. It only waits for the other members.
bool is_recovering(const cp::Raft& raft) {
  return raft.standing() != cp::Standing::kNormal && !raft.is_fresh_from_backup();
}

ap::LogFounder::Stage log_stage(const GroupTable& groups) {
  const ap::Engine* gossip = groups.gossip();
  return gossip != nullptr ? gossip->members().group().log_founder().stage
                           : ap::LogFounder::Stage::kInUse;
}

LifecycleOptions lifecycle_options(const EngineConfig& engine, Mode mode,
                                   const LifecycleConfig& config) {
  return {.mode = mode,
          .self = engine.self,
          .name = engine.name,
          .disk = engine.node,
          .run = xxh3("run", engine.seed),
          .joins = engine.joins,
          .accepted = config.accepted,
          .removed = config.removed,
          .id_from_flags = config.id_from_flags,
          .has_notices = bool(config.save),
          .holder = config.holder,
          .cluster = engine.cluster,
          .addresses = config.addresses,
          .has_cluster_list = config.has_cluster_list};
}

// A directory with data and without a record comes from an older release or from a restore. Those
// releases activated version 2 when all members had connected.
LifecycleRecord first_record(const LifecycleConfig& config, bool is_new,
                             ClusterVersion stored_version) {
  // A damaged record may have marked a store as unfilled.
  const bool is_damaged = config.record && !mutants::damaged_record_trusted;
  if (config.save && (is_new || is_damaged)) return {.new_disk = true, .was_damaged = is_damaged};
  return {.founding = Founding{.complete = stored_version > ClusterVersion::k1}};
}

MemberFacts members_of_log(const cp::Engine& log) {
  const cp::Config& config = log.raft().config();
  MemberFacts facts{.present = {}, .removed = config.removed};
  for (const Member& member : log.linked()) {
    // A member can connect until its removal is committed.
    std::erase(facts.removed, member.id);
    const bool holds_data = !member.witness && config.is_voter(member.id);
    facts.present.push_back({member.id, member.name, holds_data, member.peer});
  }
  return facts;
}

MemberFacts members_of_gossip(const ap::Members& members) {
  MemberFacts facts{.present = {}, .grown = members.grown()};
  for (const ap::GroupMember& each : members.group().all()) {
    const Member& member = each.member;
    if (each.standing == ap::Standing::kRemoved) {
      facts.removed.push_back(member.id);
    } else {
      facts.present.push_back({member.id, member.name, members.counts(member.id), member.peer});
    }
  }
  return facts;
}

}  // namespace

LifecycleDriver::LifecycleDriver(const EngineConfig& engine, Mode mode, LifecycleConfig config,
                                 ClusterVersion stored_version, bool is_empty,
                                 const GroupTable& groups, PeerSender& sender, Hooks hooks)
    : engine_(engine),
      groups_(groups),
      sender_(sender),
      hooks_(std::move(hooks)),
      save_(config.save),
      saved_(config.record ? decode_lifecycle_record(*config.record) : std::nullopt),
      lifecycle_(lifecycle_options(engine, mode, config),
                 saved_.value_or(
                     first_record(config, is_empty || engine.incarnation == 1, stored_version))) {
  save(0);  // L3
}

void LifecycleDriver::group_started(const ReplicationGroup& group) {
  if (const ap::Engine* replica = group.ap()) {
    stores_.insert(group.id);
    const auto unsalvaged = group.store->keeps_corrupted_backend
                                ? ap::unsalvaged_writes(group.store->base())
                                : VersionVector();
    if (!unsalvaged && group.store->read_failed) group.store->read_failed(unsalvaged.error());
    lifecycle_.store_opened(group.id, replica->filling(), unsalvaged.value_or(VersionVector()));
    set_gates();
  }
  follow_members();
}

void LifecycleDriver::receive(MemberId from, const LifecycleMessage& message) {
  if (auto notice = decode_lifecycle_notice(message.bytes)) {
    lifecycle_.receive(from, *std::move(notice));
  }
}

PeerVerdict LifecycleDriver::admit(const PeerGreeting& peer, const LiveLink* link, Now now) {
  follow_members();
  return lifecycle_.admit(peer, link, now.monotonic);
}

void LifecycleDriver::step(Now now) {
  std::erase_if(stores_, [this](GroupId store) {
    if (groups_.find(store) != nullptr) return false;
    lifecycle_.store_closed(store);
    return true;
  });
  follow_members();
  follow_log(now.monotonic);
  const Lifecycle::Output out = lifecycle_.step(
      facts(now), lifecycle_.needs_replicas() ? replica_facts() : std::vector<ReplicaFacts>());
  save(now.monotonic);
  set_gates();
  if (out.founded) hooks_.founded();
  for (const auto& [to, notice] : out.notices) {
    sender_.send(to, LifecycleMessage{encode_lifecycle(notice)});
  }
}

void LifecycleDriver::check_log(Now now) {
  const cp::Engine* engine = groups_.log();
  if (engine == nullptr || recovery_target_ || mutants::rollback_noticed_late) return;
  if (engine->raft().standing() == cp::Standing::kImpaired) step(now);
}

void LifecycleDriver::follow_members() {
  const ap::Engine* gossip = groups_.gossip();
  const std::uint64_t version =
      gossip != nullptr ? gossip->members().version() : groups_.log()->members_version();
  if (std::exchange(members_version_, version) == version) return;
  lifecycle_.set_members(gossip != nullptr ? members_of_gossip(gossip->members())
                                           : members_of_log(*groups_.log()));
}

void LifecycleDriver::follow_log(Micros now) {
  if (log_stage(groups_) != ap::LogFounder::Stage::kSealed) {
    log_sealed_at_.reset();
  } else if (!log_sealed_at_) {
    log_sealed_at_ = now;
  }
  const cp::Engine* engine = groups_.log();
  if (engine != nullptr && is_recovering(engine->raft())) {
    recovery_target_ = engine->raft().commit();
  } else if (recovery_target_ && engine->applied() >= *recovery_target_) {
    recovery_target_.reset();
  }
  const bool is_close = engine != nullptr && engine->ready() && engine->caught_up();
  if (!is_close) log_target_.reset();
  if (is_close && !log_target_) log_target_ = engine->raft().commit();
  log_is_current_ = log_target_ && engine->applied() >= *log_target_;
}

// A new disk may stand for a voter of a Raft group that an AP cluster is still creating. It waits
// for its vote, unless the group stays without a leader.
bool LifecycleDriver::awaits_new_log(Micros now) const {
  if (mutants::new_log_not_awaited) return false;
  if (!lifecycle_.record().new_disk || log_stage(groups_) != ap::LogFounder::Stage::kSealed) {
    return false;
  }
  const cp::Engine* engine = groups_.log();
  if (engine != nullptr && engine->raft().standing() == cp::Standing::kNormal) return false;
  return (engine != nullptr && engine->raft().leader()) ||
         now - log_sealed_at_.value_or(now) < kNewLogLeaderWait;
}

NodeFacts::Standing LifecycleDriver::standing() const {
  using enum NodeFacts::Standing;
  if (const ap::Engine* gossip = groups_.gossip()) {
    const ap::Standing own = gossip->members().standing();
    if (own == ap::Standing::kRemoved) return kRemoved;
    if (own == ap::Standing::kLeaving) return kLeaving;
    if (own == ap::Standing::kJoining) return kJoining;
    return gossip->filling() ? kRecovering : kMember;
  }
  const cp::Engine& engine = *groups_.log();
  const cp::Raft& raft = engine.raft();
  if (engine.removed()) return kRemoved;
  if (raft.standing() == cp::Standing::kFresh && !raft.is_fresh_from_backup()) return kEmpty;
  const cp::Config& applied = raft.config_at(engine.applied());
  if (!applied.is_member(engine_.self)) return kJoining;
  if (raft.standing() == cp::Standing::kImpaired) return kRecovering;
  return applied.is_leaving(engine_.self) ? kLeaving : kMember;
}

NodeFacts LifecycleDriver::facts(Now now) const {
  NodeFacts facts{.now = now, .standing = standing()};
  facts.available = groups_.default_group().engine->ready();
  if (const cp::Engine* engine = groups_.log()) {
    const cp::HardState& hard = engine->raft().hard_state();
    // The CP keyspaces of an AP cluster need no quorum, and hold nothing until they are in use.
    const bool matters = log_stage(groups_) == ap::LogFounder::Stage::kInUse;
    facts.log_recovering = matters && (is_recovering(engine->raft()) || recovery_target_);
    const bool is_filled_late = lifecycle_.record().new_disk && !log_is_current_;
    facts.log_behind = matters && engine->ready() && (!engine->caught_up() || is_filled_late);
    if (const auto transfer = engine->incoming_transfer()) {
      facts.log_copy = {transfer->done_bytes, transfer->total_bytes};
    }
    facts.witness = engine->is_witness();
    facts.conflict = engine->log_conflict().value_or("");
    // A member that was filled later has an incarnation above 0.
    if (!lifecycle_.record().founding && hard.standing == cp::Standing::kNormal &&
        hard.life.incarnation == 0) {
      for (const cp::RollEntry& entry : hard.roll) facts.founders.push_back(entry.life.node);
    }
  }
  facts.log_recovering = facts.log_recovering || awaits_new_log(now.monotonic);
  hooks_.check_keyspaces(facts);
  return facts;
}

std::vector<ReplicaFacts> LifecycleDriver::replica_facts() const {
  std::vector<ReplicaFacts> all;
  for (const GroupId store : stores_) {
    const ap::Engine& engine = *groups_.find(store)->ap();
    ReplicaFacts& facts = all.emplace_back(store, &engine.durable_vector(), &engine.stable_vector(),
                                           engine.stored_bytes());
    facts.retired = groups_.find(store)->retired;
    // A removed replica has no peers, so all its writes look stable.
    const ap::Standing standing = engine.members().standing();
    facts.complete = engine.admission().serves() && standing != ap::Standing::kJoining &&
                     standing != ap::Standing::kRemoved;
    facts.corrupted = engine.filling();
    facts.exchanges_contents = !facts.retired && engine.exchanges_contents();
    for (const ap::Engine::PeerClaim& peer : engine.peer_claims()) {
      facts.peers.push_back({peer.member, peer.synced, peer.disk, peer.vector});
    }
  }
  return all;
}

void LifecycleDriver::set_gates() {
  for (const GroupId store : stores_) {
    const ReplicationGroup* group = groups_.find(store);
    if (group == nullptr) continue;
    const Lifecycle::Gate gate = lifecycle_.gate(store);
    group->ap()->set_fill(
        {.filled = lifecycle_.is_filled(store),
         .serves = gate == Lifecycle::Gate::kOpen,
         .holds = gate == Lifecycle::Gate::kWait,
         .is_verified = !lifecycle_.may_lack_data(store),
         .has_founded = group == &groups_.default_group() && lifecycle_.is_founder()});
  }
}

void LifecycleDriver::save(Micros now) {
  if (!save_ || saved_ == lifecycle_.record() || !retry_.is_due(now)) return;
  if (!retry_.record(save_(encode_lifecycle(lifecycle_.record())), now)) return;
  saved_ = lifecycle_.record();
}

}  // namespace capstan::node
