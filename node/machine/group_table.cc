#include "node/machine/group_table.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/check.h"
#include "cp/engine/engine.h"
#include "cp/raft/quorum.h"

namespace capstan::node {
namespace {

const cp::Config& applied_membership(const cp::Engine& log) {
  return log.raft().config_at(log.applied());
}

bool has_standing(const ap::Engine& engine, MemberId id, ap::Standing standing) {
  const ap::GroupMember* known = engine.members().group().find(id);
  return known != nullptr && known->standing == standing;
}

}  // namespace

cp::Engine* ReplicationGroup::cp() const {
  return mode() == Mode::kCp ? static_cast<cp::Engine*>(engine.get()) : nullptr;
}

ap::Engine* ReplicationGroup::ap() const {
  return mode() == Mode::kAp ? static_cast<ap::Engine*>(engine.get()) : nullptr;
}

bool ReplicationGroup::replicated() const {
  if (mode() == Mode::kAp) return !retired && !ap()->members().peers().empty();
  // A replica does not vote while it is being rebuilt, so the others must form a quorum.
  const cp::Raft& raft = cp()->raft();
  return cp::has_quorum(raft.config(), [&](MemberId voter) { return voter != raft.self(); });
}

std::optional<Refusal> ReplicationGroup::denied(const Caller& caller,
                                                const RequestBody& body) const {
  return mode() == Mode::kAp ? ap()->denied(caller, body) : cp()->denied(caller, body);
}

std::vector<Member> ReplicationGroup::members() const {
  return mode() == Mode::kAp ? ap()->members().present() : applied_membership(*cp()).members;
}

std::optional<Member> ReplicationGroup::member(MemberId member_id) const {
  for (Member& each : members()) {
    if (each.id == member_id) return std::move(each);
  }
  return std::nullopt;
}

bool ReplicationGroup::is_leaving(MemberId member_id) const {
  if (mode() == Mode::kAp) return has_standing(*ap(), member_id, ap::Standing::kLeaving);
  return applied_membership(*cp()).is_leaving(member_id);
}

bool ReplicationGroup::was_removed(MemberId member_id) const {
  if (mode() == Mode::kAp) return has_standing(*ap(), member_id, ap::Standing::kRemoved);
  const cp::Config& config = applied_membership(*cp());
  return !config.is_member(member_id) && config.was_removed(member_id);
}

GroupTable::~GroupTable() {
  while (!groups_.empty()) groups_.pop_back();
}

const ReplicationGroup& GroupTable::start(GroupId id, EngineConfig config,
                                          std::unique_ptr<Store> store) {
  CAPSTAN_ASSERT(find(id) == nullptr);
  if (groups_.empty()) initial_rules_ = KeyspaceRules(group_mode(id), config.epoch);
  config.node = store->node;
  config.incarnation = store->incarnation;
  if (store->read_failed) config.base_failed = store->read_failed;
  std::unique_ptr<Engine> engine;
  if (group_mode(id) == Mode::kCp) {
    config.quota_bytes = quotas_.cp_bytes;
    engine = std::make_unique<cp::Engine>(std::move(config), store->base(), store->disk(),
                                          static_cast<cp::Sender&>(*this),
                                          std::move(store->recovered), initial_rules_.own().mode);
  } else {
    config.quota_bytes = quotas_.ap_bytes;
    config.epoch = creation_epoch(id);
    engine =
        std::make_unique<ap::Engine>(std::move(config), store->base(), store->disk(),
                                     static_cast<ap::Sender&>(*this), std::move(store->recovered));
  }
  if (has_time_) engine->begin_turn(now_);
  for (const MemberId peer : connected_) engine->peer_connected(peer);
  groups_.push_back({id, std::move(store), std::move(engine)});
  if (after_start_) after_start_(groups_.back());
  return groups_.back();
}

void GroupTable::retire(GroupId id) {
  CAPSTAN_ASSERT(id != default_group().id);
  for (ReplicationGroup& group : groups_) {
    if (group.id == id) group.retired = true;
  }
}

void GroupTable::erase(GroupId id) {
  if (before_erase_ && find(id) == nullptr) before_erase_(id);
  groups_.remove_if(
      [id](const ReplicationGroup& group) { return group.id == id && group.retired; });
}

const ReplicationGroup* GroupTable::find(GroupId id) const {
  for (const ReplicationGroup& group : groups_) {
    if (group.id == id && !group.retired) return &group;
  }
  return nullptr;
}

cp::Engine* GroupTable::log() const {
  const ReplicationGroup* group = find(kRaftGroup);
  return group != nullptr ? group->cp() : nullptr;
}

const KeyspaceRules& GroupTable::rules() const {
  const cp::Engine* agreed = log();
  return agreed != nullptr ? agreed->keyspaces().rules() : initial_rules_;
}

const KeyspaceRule* GroupTable::rule(Epoch epoch) const {
  const auto found = std::ranges::find(rules().all(), epoch, &KeyspaceRule::epoch);
  return found != rules().all().end() ? &*found : nullptr;
}

void GroupTable::begin_turn(Now now) {
  now_ = now;
  has_time_ = true;
  for (ReplicationGroup& group : groups_) group.engine->begin_turn(now);
}

void GroupTable::tick() {
  for (ReplicationGroup& group : groups_) group.engine->tick();
}

void GroupTable::receive(MemberId from, PeerMessage message) {
  if (auto* raft = std::get_if<cp::Message>(&message)) {
    if (cp::Engine* engine = log()) engine->receive(from, std::move(*raft));
    return;
  }
  auto& gossip = std::get<ap::Message>(message);
  const ReplicationGroup* group = find(ap_group(gossip.epoch));
  if (group != nullptr && group->mode() == Mode::kAp) group->ap()->receive(from, std::move(gossip));
}

void GroupTable::peer_connected(MemberId peer) {
  connected_.insert(peer);
  for (ReplicationGroup& group : groups_) {
    if (!group.retired) group.engine->peer_connected(peer);
  }
}

void GroupTable::peer_disconnected(MemberId peer) {
  connected_.erase(peer);
  for (ReplicationGroup& group : groups_) {
    if (!group.retired) group.engine->peer_disconnected(peer);
  }
}

void GroupTable::end_turn(Mode mode) {
  for (ReplicationGroup& group : std::views::reverse(groups_)) {
    if (group.mode() == mode) group.engine->end_turn();
  }
}

void GroupTable::set_quotas(Quotas quotas) {
  quotas_ = quotas;
  for (ReplicationGroup& group : groups_) {
    if (cp::Engine* engine = group.cp()) engine->set_quota(quotas.cp_bytes);
    if (ap::Engine* engine = group.ap()) engine->set_quota(quotas.ap_bytes);
  }
}

void GroupTable::stop(std::move_only_function<void()> done) {
  struct Countdown {
    std::size_t running;
    std::move_only_function<void()> done;
  };
  const auto countdown = std::make_shared<Countdown>(1, std::move(done));
  const auto stopped = [countdown] {
    if (--countdown->running == 0) countdown->done();
  };
  for (ReplicationGroup& group : std::views::reverse(groups_)) {
    if (group.retired) continue;
    ++countdown->running;
    group.engine->stop(stopped);
  }
  stopped();
}

void GroupTable::send(MemberId to, cp::Message message) { sender_.send(to, std::move(message)); }
void GroupTable::send(MemberId to, ap::Message message) { sender_.send(to, std::move(message)); }

}  // namespace capstan::node
