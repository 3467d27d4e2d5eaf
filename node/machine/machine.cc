#include "node/machine/machine.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/trace.h"
#include "core/util/version.h"
#include "cp/engine/engine.h"
#include "datatypes/databases.h"
#include "engine/memtable_usage.h"
#include "node/machine/keyspace_groups.h"
#include "node/machine/keyspace_log.h"
#include "node/machine/keyspace_sessions.h"
#include "node/machine/keyspace_watches.h"
#include "node/machine/mutants.h"

namespace capstan::node {

Machine::Machine(const MachineConfig& config, Base& base, Disk& disk, PeerSender& sender,
                 Recovered recovered, Stores* stores)
    : Machine(config,
              std::make_unique<BorrowedStore>(config.engine, base, disk, std::move(recovered)),
              sender, stores) {}

Machine::Machine(MachineConfig config, std::unique_ptr<Store> store, PeerSender& sender,
                 Stores* stores)
    : config_(std::move(config)),
      negotiator_(config_.engine.self, config_.versions),
      groups_(sender, {config_.engine.quota_bytes, config_.ap_quota_bytes}),
      stores_(stores),
      caches_(config_.engine, groups_, sender, cache_node()) {
  config_.engine.clocks = &clocks_;
  config_.engine.cluster_version = [this] { return config_.versions.active; };
  config_.engine.rules = [this]() -> const KeyspaceRules& { return rules(); };
  config_.engine.memtables = std::make_shared<MemtableUsage>();
  config_.engine.tokens = Tokens::of(config_.engine);
  sessions_ = std::make_unique<KeyspaceSessions>(config_.engine, groups_, waits_, resubmit());
  start_lifecycle(std::move(store), sender);
  access_ =
      std::make_unique<AccessGate>(config_.engine, groups_, std::exchange(config_.access, {}));
  negotiate_version();
  if (stores_ == nullptr) return;
  const auto begin_keyspaces = [this] {
    keyspaces_ =
        std::make_unique<KeyspaceGroups>(config_.engine, groups_, *stores_, access_->rules());
  };
  if (config_.mode == Mode::kCp) {
    begin_keyspaces();
  } else {
    keyspace_log_ = std::make_unique<KeyspaceLog>(config_.engine, lifecycle(), groups_, *stores_,
                                                  begin_keyspaces);
  }
}

CacheKeeper::Node Machine::cache_node() {
  const auto store_of = [this](const KeyspaceRule& rule) -> std::optional<CacheKeeper::Store> {
    if (rule.mode == Mode::kCp) {
      if (log()->is_witness()) return std::nullopt;
      const bool leads = log()->raft().is_leader();
      return CacheKeeper::Store{used_bytes(rule), leads, leads && !log()->is_reclaiming()};
    }
    const ap::Engine* replica = rule.within ? nullptr : group_of(rule);
    if (replica == nullptr) return std::nullopt;
    return CacheKeeper::Store{used_bytes(rule), replica->rank() == 0,
                              replica->ready() && !keyspace_write_refusal()};
  };
  const auto peers = [this] {
    std::vector<MemberId> ids;
    for (const Member& member : catalog()->members()) {
      if (member.id != config_.engine.self && !member.witness) ids.push_back(member.id);
    }
    return ids;
  };
  const auto submit = [this](const KeyspaceRule& rule, Request&& request, Answer answer) {
    const auto pin =
        rule.mode == Mode::kAp && !is_own(rule) ? keyspaces_->pin(rule.epoch) : nullptr;
    engine_of(rule)->submit(std::move(request),
                            [pin, answer = std::move(answer)](Reply&& reply) mutable {
                              answer(std::move(reply));
                            });
  };
  return {store_of, peers, submit};
}

std::uint64_t Machine::used_bytes(const KeyspaceRule& rule) const {
  const Engine* engine = rule.options.quota_bytes() > 0 ? engine_of(rule) : nullptr;
  return engine != nullptr ? engine->used_bytes(rule) : 0;
}

void Machine::start_lifecycle(std::unique_ptr<Store> store, PeerSender& sender) {
  LifecycleDriver::Hooks hooks{[this](NodeFacts& facts) { check_keyspaces(facts); },
                               [this] {
                                 negotiator_.found();
                                 negotiate_version();
                               }};
  lifecycle_ = std::make_unique<LifecycleDriver>(
      config_.engine, config_.mode, std::exchange(config_.lifecycle, {}), config_.versions.active,
      store->recovered.fresh, groups_, sender, std::move(hooks));
  groups_.after_start([this](const ReplicationGroup& group) { lifecycle_->group_started(group); });
  groups_.start(default_group_id(config_.mode, config_.engine), config_.engine, std::move(store));
}

void Machine::check_keyspaces(NodeFacts& facts) const {
  const std::string& name = config_.engine.name;
  facts.available = facts.available && access_->store_is_current();
  facts.handed_over = config_.mode == Mode::kAp
                          ? groups_.gossip()->members().was_released()
                          : handover_.is_complete() || (knows_keyspaces() && rules().is_initial());
  if (!is_own(rules().own()) && !log()->is_witness()) {
    facts.default_available =
        config_.mode == Mode::kCp
            ? access_->store_is_current()
            : facts.available && (rules().own().mode == Mode::kAp || log()->ready());
  }
  LevelProblems levels = level_problems();
  facts.level_problem = std::move(levels.refusal.empty() ? levels.uncounted : levels.refusal);
  if (lacks_keyspaces() || (cp_engine() != nullptr && !cp_engine()->knows_keyspaces())) {
    facts.keyspace_problem = name + " has not loaded the keyspace list and cannot serve keys";
  }
  if (!facts.keyspace_problem.empty() || !keyspaces_ || log()->is_witness()) return;
  for (const KeyspaceRule& rule : rules().all()) {
    if (rule.mode != Mode::kAp || is_own(rule)) continue;
    const ap::Engine* engine = ap_engine(rule.epoch);
    if (engine != nullptr && engine->ready()) continue;
    facts.keyspace_opening = engine == nullptr;
    facts.keyspace_problem = name + " has not opened " + called(rule);
    if (engine == nullptr) continue;
    facts.keyspace_problem = name + " cannot serve " + called(rule) + " until it has its data";
    return;
  }
}

bool Machine::knows_keyspaces() const { return !keyspace_log_ || keyspace_log_->is_read(); }

bool Machine::lacks_keyspaces() const { return !knows_keyspaces() && keyspace_log_->in_use(); }

NodeId Machine::log_disk() const {
  if (const ReplicationGroup* group = groups_.find(kRaftGroup)) return group->store->node;
  return keyspace_log_ ? NodeId{} : config_.engine.node;
}

Machine::~Machine() = default;

void Machine::begin_turn(Now now) {
  waits_.begin_turn(now);
  groups_.begin_turn(now);
  backups_.begin_turn();
  if (keyspace_log_) keyspace_log_->begin_turn();
}
void Machine::tick() {
  if (!stopping_) {
    if (keyspaces_) handover_.tick(*keyspaces_);
    removals_.tick();
    address_update_.tick();
    caches_.tick();
  }
  groups_.tick();
  measure_catch_up();
  lifecycle_->step(now());
  negotiate_version();
  access_->tick();
  warn_of_open_peer_port();
  backups_.tick(knows_keyspaces() && access_->store_is_current(),
                keyspaces_ && keyspaces_->owes_conflicts());
  if (keyspace_log_) keyspace_log_->tick();
  if (keyspaces_) keyspaces_->tick();
  if (keyspaces_ && lifecycle().was_ready() && !stopping_ && !log()->is_applying()) {
    keyspaces_->archive().advance(now().monotonic);
  }
  stop_groups();
}
void Machine::end_turn() {
  if (lifecycle().has_news()) lifecycle_->step(now());
  if (!stopping_ && !lifecycle().refusal()) caches_.end_turn();
  // The CP keyspaces of an AP cluster must see this turn's changes before they notify watchers.
  if (config_.mode == Mode::kAp) access_->follow();
  groups_.end_turn(Mode::kCp);
  if (config_.mode == Mode::kCp) access_->follow();
  if (keyspace_log_) keyspace_log_->end_turn();
  if (keyspaces_) handover_.follow_membership();
  if (keyspaces_) keyspaces_->end_turn();
  waits_.wake();
  range_joins_.run_slice();
  groups_.end_turn(Mode::kAp);
  if (!keyspaces_) return;
  pending_.writes().advance(*log(), config_.engine.self,
                            [this](const KeyspaceRule& rule) { return serves(rule); });
}
void Machine::peer_connected(const PeerGreeting& peer) {
  lifecycle_->lifecycle().connected(peer);
  groups_.peer_connected(peer.member);
}
void Machine::peer_disconnected(MemberId peer) {
  lifecycle_->lifecycle().disconnected(peer);
  negotiator_.disconnected(peer);
  groups_.peer_disconnected(peer);
}

void Machine::peer_versions(MemberId peer, NodeVersions versions) {
  negotiator_.announced(peer, versions);
  negotiate_version();
}

void Machine::negotiate_version() {
  if (!negotiator_.finished()) {
    // A node that is joining or has lost its data may know only the first members.
    const bool knows_members = cp_engine() != nullptr
                                   ? cp_engine()->raft().standing() == cp::Standing::kNormal
                                   : ap_engine()->ready() && ap_engine()->members().was_told();
    if (knows_members) negotiator_.update(list_members());
  }
  if (config_.versions == negotiator_.versions()) return;
  config_.versions = negotiator_.versions();
  if (config_.on_activation) config_.on_activation(config_.versions.active);
}

void Machine::measure_catch_up() {
  std::erase_if(catch_up_, [this](const auto& at) { return groups_.find(at.first) == nullptr; });
  for (const ReplicationGroup& group : groups_.all()) {
    if (group.retired || !catch_up_[group.id].is_due(now().monotonic)) continue;
    catch_up_[group.id].sample(now().monotonic, group.engine->progress(), groups_.inbound());
  }
}

std::vector<CatchUpStatus> Machine::catch_up() const {
  std::vector<CatchUpStatus> all;
  for (const auto& [group, meter] : catch_up_) {
    std::optional<CatchUpStatus> status = meter.status();
    if (!status) continue;
    status->mode = group_mode(group);
    const auto rule = std::ranges::find(rules().all(), group, &KeyspaceRule::group);
    if (status->mode == Mode::kAp && rule != rules().all().end()) status->keyspace = rule->prefix;
    all.push_back(*std::move(status));
  }
  return all;
}

bool Machine::can_commit() const {
  const Engine* engine = default_keyspace_engine();
  return !stopping_ && !lifecycle().refusal() && engine != nullptr && engine->ready() &&
         access_->store_is_current() && level_problems().refusal.empty();
}

void Machine::warn_of_open_peer_port() {
  if (config_.authenticates_peers || warned_of_peers_ || !access_->rules().enabled()) return;
  warned_of_peers_ = true;
  trace(Level::kWarn, "peers_not_authenticated",
        "authentication is enabled, but any host that reaches the peer port can read and change "
        "all data. Set --peer-cert-file, --peer-key-file and --peer-trusted-ca-file");
}

std::optional<Refusal> Machine::denied(const Caller& caller, const RequestBody& body) {
  if (cp_engine() != nullptr && cp_engine()->is_witness()) {
    return Refusal{Reason::kWitness, "refused: " + config_.engine.name +
                                         " is a witness and stores no users. Use another node."};
  }
  if (auto why = access_->local_refusal({Mode::kAp, true}, caller)) return why;
  return access_->denied(caller, body);
}

std::unique_ptr<BackupStream> Machine::backup(Caller caller, std::function<void()> ready,
                                              BackupFormat format) {
  access_->authenticate(caller);
  // A backup contains CP keys, so a login without a quorum does not count.
  if (Tokens::is_unconfirmed(caller.token) && access_->local_refusal({Mode::kCp, true}, caller)) {
    caller.token.clear();
  }
  return backups_.open(caller, std::move(ready), format);
}

std::shared_ptr<const Catalog> Machine::catalog() const {
  const Auth& users = access_->rules();
  const cp::Engine* raft = log();
  const std::array sources{
      config_.mode == Mode::kCp ? raft->raft().config_changes() : ap_engine()->members().version(),
      raft != nullptr ? raft->keyspaces().version() + 1 : 0, users.revision(), users.changes()};
  if (std::exchange(catalog_sources_, sources) != sources || !catalog_) {
    catalog_ = std::make_shared<const Catalog>(list_members(), rules(), users);
  }
  return catalog_;
}

ap::Engine* Machine::ap_engine(Epoch epoch) const {
  // The group that a CP keyspace has left holds its rows until it evicts them, but serves none.
  const KeyspaceRule* rule = groups_.rule(epoch);
  if (rule != nullptr && rule->mode == Mode::kCp && !mutants::old_group_watched) return nullptr;
  return keyspaces_ ? keyspaces_->find(epoch) : nullptr;
}

ap::Engine* Machine::group_of(const KeyspaceRule& rule) const {
  return is_own(rule) ? ap_engine() : ap_engine(rule.epoch);
}

Engine* Machine::default_keyspace_engine() const {
  const KeyspaceRule& rule = rules().own();
  return is_own(rule) || log()->is_witness() ? &default_engine() : engine_of(rule.epoch);
}

Engine* Machine::engine_of(Epoch epoch) const {
  if (ap::Engine* const group = ap_engine(epoch)) return group;
  const KeyspaceRule* rule = groups_.rule(epoch);
  return rule != nullptr && rule->mode == Mode::kCp ? log() : nullptr;
}

Engine* Machine::engine_of(const KeyspaceRule& rule) const {
  if (rule.mode == Mode::kCp) return log();
  return group_of(rule);
}

void Machine::receive(MemberId from, PeerMessage message) {
  if (const auto* keys = std::get_if<AccessMessage>(&message)) return caches_.receive(*keys);
  if (const auto* notice = std::get_if<LifecycleMessage>(&message)) {
    return lifecycle_->receive(from, *notice);
  }
  const bool is_raft = std::holds_alternative<cp::Message>(message);
  groups_.receive(from, std::move(message));
  if (is_raft) lifecycle_->check_log(now());
}

// Keys that come together are mostly of one keyspace.
void Machine::expect(std::span<const ByteView> keys) const {
  const KeyspaceRule& rule = rules().of(keys.front());
  if (const ap::Engine* group = group_of(rule)) return group->expect(keys);
  if (!cold_.is_active()) return;
  for (const ByteView key : keys) cold_.load_key(rule.group(), key);
}

std::unique_ptr<WatchStream> Machine::watch(WatchOptions options) {
  access_->authenticate(options.caller);
  // Without keyspaces, no watch on this stream could succeed.
  const Mode needed = rules().only_own() ? rules().own().mode : Mode::kAp;
  std::optional<Refusal> why = access_->local_refusal({needed, true}, options.caller);
  Engine* engine = default_keyspace_engine();
  if (engine == nullptr) {
    why = {Reason::kRecovering, "refused: the default keyspace is not open yet; retry shortly"};
    engine = &default_engine();
  }
  if (stores_ == nullptr && !why) return default_engine().watch(std::move(options));
  const auto refusal = [this](const KeyspaceRule& rule, const Caller& caller) {
    return access_->local_refusal({rule.mode, is_own(rule)}, caller);
  };
  // Until it hears of a log all keys are its own; if some are not, what watches them ends then.
  const auto known = [this] { return lacks_keyspaces() ? nullptr : &rules(); };
  auto stream = std::make_unique<KeyspaceWatches>(
      KeyspaceWatches::From{known, [this](Epoch epoch) { return engine_of(epoch); }, refusal},
      options, rules().own().group(), engine->watch(options));
  if (why) stream->end_stream(*why);
  return stream;
}

void Machine::describes_itself(MemberId member, std::string name,
                               std::vector<std::string> client_urls) {
  const auto it = std::ranges::find(config_.engine.members, member, &Member::id);
  if (it != config_.engine.members.end() && !client_urls.empty()) it->client_urls = client_urls;
  catalog_.reset();
  if (cp_engine() != nullptr)
    cp_engine()->describes_itself(member, std::move(name), std::move(client_urls));
}

// As people listed them; whoever came later behind.
std::vector<Member> Machine::list_members() const {
  std::vector<Member> out = cp_engine() != nullptr ? cp_engine()->raft().config().members
                                                   : ap_engine()->members().present();
  const auto place = [this](const Member& member) {
    return std::tuple(std::ranges::find(config_.order, member.id) - config_.order.begin(),
                      member.name.size(), member.name);
  };
  std::ranges::stable_sort(out, {}, place);
  for (Member& member : out) {
    // Until the cluster has written down its own word, what this node was told.
    const auto told = std::ranges::find(config_.engine.members, member.id, &Member::id);
    if (told == config_.engine.members.end()) continue;
    if (member.client_urls.empty()) member.client_urls = told->client_urls;
    if (member.name.empty()) member.name = told->name;
  }
  return out;
}

StatusResult Machine::describe() const { return describe(rules().own()); }

// Of one whose group is not open yet: who belongs to the cluster, and no more.
StatusResult Machine::describe(const KeyspaceRule& rule) const {
  StatusResult status;
  status.name = config_.engine.name;
  status.id = config_.engine.self;
  status.cluster = config_.engine.cluster;
  status.mode = rule.mode;
  status.version = kVersion;
  status.cluster_version = number_of(versions().active);
  status.max_cluster_version = number_of(versions().supported);
  for (const Member& member : members()) {
    const bool learner = cp_engine() != nullptr && log()->raft().config().is_learner(member.id);
    status.peers.push_back(member_status(member, config_.engine.self, learner));
  }
  status.consistency = levels_.of(Consistency(), rule);
  const bool own = rule.group() == rules().own().group();
  const Engine* engine = own ? default_keyspace_engine() : engine_of(rule.epoch);
  if (engine != nullptr) engine->describe(status);
  status.changes = status.revision.value;
  lifecycle().describe(lifecycle_->facts(now()), status.lifecycle);
  if (const auto& why = lifecycle().refusal()) status.errors.push_back(why->detail);
  if (!status.lifecycle.data_loss.empty()) status.errors.push_back(status.lifecycle.data_loss);
  const ap::Engine* replica = rule.mode == Mode::kAp ? group_of(rule) : nullptr;
  if (replica != nullptr && versions().active >= ClusterVersion::k3) {
    status.no_quorum = replica->level_shortage({ConsistencyLevel::kQuorum}).value_or("");
  }
  status.catch_up = catch_up();
  for (const CatchUpStatus& each : status.catch_up) {
    status.warnings.push_back(catch_up_text(status.name, each));
  }
  if (!own) return status;
  LevelProblems levels = level_problems();
  if (!levels.refusal.empty()) status.errors.push_back(std::move(levels.refusal));
  std::ranges::move(levels.warnings, std::back_inserter(status.warnings));
  if (removals_.warning()) status.warnings.push_back(*removals_.warning());
  std::ranges::copy(backups_.warnings(), std::back_inserter(status.warnings));
  for (const std::string& path :
       stores_ ? stores_->set_aside_paths() : std::vector<std::string>()) {
    status.warnings.push_back(
        path +
        " may hold AP writes that the cluster lacks. If it remains once this node is ready, "
        "recover them with capstan restore-backup --mode=ap --from-data-dir, and then delete it. "
        "From cluster version 4, capstan conflicts also lists them");
  }
  for (const ReplicationGroup& group : groups_.all()) {
    if (group.retired || group.engine.get() == engine) continue;
    StatusResult part;
    group.engine->describe(part);
    // A group that is still being filled from CP keys would count them twice.
    const auto serves_it = [&](const KeyspaceRule& other) { return other.group() == group.id; };
    if (std::ranges::any_of(rules().all(), serves_it)) {
      status.keys += part.keys;
      status.expiring_keys += part.expiring_keys;
      add_database_sizes(status.databases, part.databases);
    }
    status.changes += part.revision.value;
    status.expired_keys += part.expired_keys;
    status.evicted_keys += part.evicted_keys;
    status.condition_conflicts += part.condition_conflicts;
    std::ranges::move(part.warnings, std::back_inserter(status.warnings));
    status.unconverted_stores += part.unconverted_stores;
    status.divergence_alarm = status.divergence_alarm || part.divergence_alarm;
  }
  return status;
}

void Machine::stop(std::move_only_function<void()> done) {
  stopping_ = true;
  lifecycle_->lifecycle().stop();
  waits_.stop();
  range_joins_.stop();
  backups_.stop();
  removals_.stop();
  stop_done_ = std::move(done);
  stop_groups();
}

void Machine::stop_groups() {
  if (!stop_done_ || (keyspaces_ && !keyspaces_->may_stop())) return;
  if (keyspace_log_) keyspace_log_->stop();
  if (keyspaces_) keyspaces_->stop();
  groups_.stop(std::exchange(stop_done_, nullptr));
}

}  // namespace capstan::node
