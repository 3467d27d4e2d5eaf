#include "node/machine/machine.h"

#include <algorithm>
#include <cctype>
#include <tuple>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/limits.h"
#include "core/util/trace.h"
#include "core/util/version.h"
#include "cp/engine/engine.h"
#include "engine/request_check.h"
#include "engine/router.h"
#include "node/machine/cross_range.h"
#include "node/machine/keyspace_groups.h"
#include "node/machine/keyspace_log.h"
#include "node/machine/keyspace_sessions.h"
#include "node/machine/keyspace_watches.h"
#include "node/machine/obstacles.h"

namespace capstan::node {
namespace {

// Those that accounts are kept of.
bool writes_of_client(const Request& request) {
  return !request.caller.node_itself && is_write(request.body) &&
         traits_of(request.body).scope == traits::kKeys;
}

// Without keys, and of no meaning in AP mode.
bool is_about_log(const RequestBody& body, const cp::Engine& log) {
  if (const auto* alarm = std::get_if<AlarmRequest>(&body)) {
    // Health checks list the alarms. In an AP cluster, an empty list must not need a quorum.
    return alarm->action != AlarmRequest::Action::kList || log.alarms().any(AlarmType::kNoSpace) ||
           log.alarms().any(AlarmType::kCorrupt);
  }
  return traits_of(body).scope == traits::kRaftLog;
}

Refusal stale_epoch(const KeyspaceRule& rule, Epoch named) {
  const std::string merges =
      rule.mode == Mode::kAp ? ", merge rule " + std::string(to_text(rule.merge)) : "";
  return {Reason::kWrongEpoch,
          "refused: these keys are in " + std::string(to_text(rule.mode)) + " mode, epoch " +
              std::to_string(rule.epoch.value) + " (" + called(rule) + merges + "), not in epoch " +
              std::to_string(named.value) + ". Not applied; specify the current epoch or omit it."};
}

Reply switched_meanwhile() {
  return refused(Reason::kRecovering,
                 "refused: the keyspace changed while the request was in progress. Not applied; "
                 "safe to retry.");
}

// Under cluster version 1, these commands lose concurrent increments.
bool adds_fractions(const TxnRequest& txn) {
  const auto adds_fraction = [](const RequestOp& op) {
    const auto* data = std::get_if<DataRequest>(&op.op);
    if (data == nullptr || data->args.empty()) return false;
    const auto is = [](const std::string& word, std::string_view name) {
      return std::ranges::equal(word, name, {}, [](unsigned char c) { return std::tolower(c); });
    };
    const std::string& name = data->args.front();
    const auto is_incr = [&](const std::string& word) { return is(word, "incr"); };
    return is(name, "incrbyfloat") || is(name, "hincrbyfloat") || is(name, "zincrby") ||
           (is(name, "zadd") && std::ranges::any_of(data->args, is_incr));
  };
  return std::ranges::any_of(txn.success, adds_fraction) ||
         std::ranges::any_of(txn.failure, adds_fraction);
}

// Leases are granted by the group of the cluster's own keys, so no other finds one.
Reply foreign_lease() {
  return refused(
      Reason::kNotSupported,
      "refused: leases belong to the default keyspace, and this keyspace is replicated separately. "
      "Not applied; set a TTL on the key instead: redis-cli SET KEY VALUE EX SECONDS.");
}

}  // namespace

Machine::Machine(const MachineConfig& config, Base& base, Disk& disk, PeerSender& sender,
                 Recovered recovered, Stores* stores)
    : Machine(config,
              std::make_unique<BorrowedStore>(config.engine, base, disk, std::move(recovered)),
              sender, stores) {}

Machine::Machine(MachineConfig config, std::unique_ptr<Store> store, PeerSender& sender,
                 Stores* stores)
    : config_(std::move(config)),
      rules_(config_.mode, config_.engine.epoch),
      negotiator_(config_.engine.self, config_.versions),
      groups_(sender, {config_.engine.quota_bytes, config_.ap_quota_bytes}),
      stores_(stores) {
  config_.engine.clocks = &clocks_;
  config_.engine.cluster_version = [this] { return config_.versions.active; };
  KeyspaceSessions::From from{
      [this] { return log(); },
      [this](Request&& request, Answer answer) { submit(std::move(request), std::move(answer)); }};
  sessions_ = std::make_unique<KeyspaceSessions>(config_.engine, std::move(from));
  start_lifecycle(std::move(store), sender);
  access_ = std::make_unique<AccessGate>(
      config_.engine, groups_.default_group(), std::exchange(config_.access, {}),
      [this](Request&& request, Answer answer) { submit(std::move(request), std::move(answer)); });
  negotiate_version();
  if (stores_ == nullptr) return;
  if (config_.mode == Mode::kCp) {
    begin_keyspaces({});
  } else {
    keyspace_log_ = std::make_unique<KeyspaceLog>(
        config_.engine, lifecycle(), groups_, *stores_, [this](Now now) { begin_keyspaces(now); },
        again());
  }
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

// Takes what had to wait for a change of mode, or for the log.
Submit Machine::again() {
  return [this](Request&& request, Answer answer) {
    submit(std::move(request), std::move(answer), true);
  };
}

void Machine::begin_keyspaces(Now now) {
  keyspaces_ = std::make_unique<KeyspaceGroups>(config_.engine, groups_, *stores_, access_->rules(),
                                                again());
  keyspaces_->begin_turn(now);
}

cp::Engine* Machine::log() const {
  const ReplicationGroup* group = groups_.find(kRaftGroup);
  return group != nullptr ? group->cp() : nullptr;
}

NodeId Machine::log_disk() const {
  if (const ReplicationGroup* group = groups_.find(kRaftGroup)) return group->store->node;
  return keyspace_log_ ? NodeId{} : config_.engine.node;
}

MemberEngines Machine::member_engines() const {
  return {[this] { return log(); }, [this] { return ap_engine(); },
          [this](Epoch epoch) { return ap_engine(epoch); }};
}

Machine::~Machine() = default;

void Machine::begin_turn(Now now) {
  now_ = now;
  access_->begin_turn(now);
  sessions_->begin_turn(now);
  removals_.begin_turn(now);
  groups_.begin_turn(now);
  backups_.begin_turn(now);
  if (keyspace_log_) keyspace_log_->begin_turn(now);
  if (keyspaces_) keyspaces_->begin_turn(now);
}
void Machine::tick() {
  if (!stopping_) {
    handover_.tick();
    removals_.tick();
    address_update_.tick();
  }
  groups_.tick();
  lifecycle_->step(now_);
  negotiate_version();
  access_->tick();
  warn_of_open_peer_port();
  backups_.tick(knows_keyspaces() && access_->store_is_current());
  if (keyspace_log_) keyspace_log_->tick();
  if (keyspaces_) keyspaces_->tick();
  stop_groups();
}
void Machine::end_turn() {
  if (lifecycle().has_news()) lifecycle_->step(now_);
  sessions_->end_turn();
  // The CP keyspaces of an AP cluster must see this turn's changes before they notify watchers.
  if (config_.mode == Mode::kAp) access_->follow();
  groups_.end_turn(Mode::kCp);
  if (config_.mode == Mode::kCp) access_->follow();
  if (keyspace_log_) keyspace_log_->end_turn();
  if (keyspaces_) handover_.follow_membership();
  if (keyspaces_) keyspaces_->end_turn();
  groups_.end_turn(Mode::kAp);
  if (!keyspaces_) return;
  accounts_.advance(*log(), config_.engine.self,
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
    if (knows_members) negotiator_.update(members());
  }
  if (config_.versions == negotiator_.versions()) return;
  config_.versions = negotiator_.versions();
  if (config_.on_activation) config_.on_activation(config_.versions.active);
}

bool Machine::can_commit() const {
  return !stopping_ && !lifecycle().refusal() && default_engine().ready() &&
         access_->store_is_current();
}

std::optional<Refusal> Machine::lifecycle_refusal(const RequestBody& body) const {
  const std::optional<Refusal>& why = lifecycle().refusal();
  if (!why || traits_of(body).scope == traits::kNode) return std::nullopt;
  const LifecycleState state = lifecycle().state();
  const bool reads = state != LifecycleState::kConflict && state != LifecycleState::kDuplicate;
  if (reads && !is_write(body)) return std::nullopt;
  return Refusal{why->reason, "refused: " + why->detail + " Not applied."};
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
  access_->touch(caller);
  // A backup contains CP keys, so a login without a quorum does not count.
  if (Tokens::is_unconfirmed(caller.token) && access_->local_refusal({Mode::kCp, true}, caller)) {
    caller.token.clear();
  }
  return backups_.open(caller, std::move(ready), format);
}

const KeyspaceRules& Machine::rules() const {
  const cp::Engine* agreed = log();
  return agreed != nullptr ? agreed->keyspaces().rules() : rules_;
}

ap::Engine* Machine::ap_engine(Epoch epoch) const {
  return keyspaces_ ? keyspaces_->find(epoch) : nullptr;
}

const ap::Engine* Machine::group_of(const KeyspaceRule& rule) const {
  return is_own(rule) ? ap_engine() : ap_engine(rule.epoch);
}

Engine* Machine::engine_of(Epoch epoch) const {
  if (ap::Engine* group = ap_engine(epoch)) return group;
  const auto rule = std::ranges::find(rules().all(), epoch, &KeyspaceRule::epoch);
  return rule != rules().all().end() && rule->mode == Mode::kCp ? log() : nullptr;
}

void Machine::receive(MemberId from, PeerMessage message) {
  if (const auto* notice = std::get_if<LifecycleMessage>(&message)) {
    return lifecycle_->receive(from, *notice);
  }
  const bool is_raft = std::holds_alternative<cp::Message>(message);
  groups_.receive(from, std::move(message));
  if (is_raft) lifecycle_->check_log(now_);
}

// A request that waited for a change of mode has been answered by the rule that holds since.
Reply&& Machine::stamped(Reply&& reply, Mode mode, Epoch epoch) const {
  reply.header.cluster = config_.engine.cluster;
  reply.header.member = config_.engine.self;
  if (!reply.epoch) {
    reply.mode = mode;
    reply.epoch = epoch;
  }
  return std::move(reply);
}

// Or would a request have to wait?
bool Machine::serves(const KeyspaceRule& rule) const {
  return !is_keyspace_group(route(rule)) || (keyspaces_ && keyspaces_->serves(rule.epoch));
}

Overtaken Machine::overtaken(const RequestBody& body) const {
  if (!knows_keyspaces() || access_->may_delay()) return Overtaken::kByAny;
  const KeyspaceRules& known = rules();
  Touched touched(known);
  if (!known.only_own()) std::visit(touched, body);
  const KeyspaceRule& rule = touched.rule() != nullptr ? *touched.rule() : known.own();
  if (touched.other() != nullptr || rule.leaving || rule.fenced || !serves(rule)) {
    return Overtaken::kByAny;
  }
  return rule.mode == Mode::kCp ? Overtaken::kByOtherKind : Overtaken::kByNone;
}

// Keys that come together are mostly of one keyspace.
void Machine::expect(std::span<const ByteView> keys) const {
  if (const ap::Engine* group = group_of(rules().of(keys.front()))) group->expect(keys);
}

// Whose the keys of a request are. Where it has none it is about the cluster, or the keyspace whose
// epoch it names.
const KeyspaceRule* Machine::rule_for(const Request& request, std::optional<Refusal>& no) const {
  const KeyspaceRules& known = rules();
  const KeyspaceRule* rule = &known.own();
  if (!known.only_own()) {
    Touched touched(known);
    std::visit(touched, request.body);
    if (touched.other() != nullptr) {
      no = {request.epoch ? Reason::kWrongEpoch : Reason::kNotSupported,
            "refused: the request spans " + called(*touched.rule()) + " and " +
                called(*touched.other()) +
                ", which are replicated separately. Not applied; send one request per keyspace."};
      return rule;
    }
    const auto named = std::ranges::find(known.all(), request.epoch, &KeyspaceRule::epoch);
    if (touched.rule() != nullptr) {
      rule = touched.rule();
    } else if (named != known.all().end() && traits_of(request.body).scope != traits::kUsers) {
      rule = &*named;
    }
    if (touched.minds_types()) no = refuse_type(known, request.body);
  }
  if (request.epoch && request.epoch != rule->epoch) no = stale_epoch(*rule, request.epoch);
  return rule;
}

// Releases an admitted request when it is answered, and counts a write by its outcome.
Answer Machine::accounted(const Request& request, const KeyspaceRule& rule, std::size_t bytes,
                          bool waited, Answer answer) {
  std::optional<WriteAccounts::Phase> writes;
  if (writes_of_client(request)) writes = accounts_.asked(rule, waited || !serves(rule));
  // The rule can change before the request runs. A copy is too expensive to make every time.
  const bool follows_rules = !request.epoch && !request.caller.node_itself &&
                             traits_of(request.body).scope == traits::kKeys;
  const bool may_be_outdated = !waited && rule.mode == Mode::kCp && !lifecycle_->log_is_current();
  std::unique_ptr<Request> again;
  if (!request.epoch && (rule.leaving || (follows_rules && (rule.returning || may_be_outdated)))) {
    again = std::make_unique<Request>(request);
  }
  return [this, bytes, mode = rule.mode, epoch = rule.epoch, writes, follows_rules,
          apart = writes && !is_own(rule), again = std::move(again),
          answer = std::move(answer)](Reply&& reply) mutable {
    admission_.release(bytes);
    const bool has_left = again && reply.reason == Reason::kWrongEpoch && !stopping_;
    if (writes) {
      const bool elsewhere = has_left || reply.epoch;
      accounts_.answered(epoch, *writes, elsewhere ? std::nullopt : std::optional(reply.outcome));
    }
    if (has_left) return submit(std::move(*again), std::move(answer), true);
    if (follows_rules && reply.reason == Reason::kWrongEpoch) reply = switched_meanwhile();
    if (apart && reply.reason == Reason::kLeaseNotFound) reply = foreign_lease();
    if (auto* keyspaces = std::get_if<KeyspacesResult>(&reply.body)) {
      for (KeyspaceRule& one : keyspaces->rules) {
        if (rules().of(one.prefix).epoch == one.epoch)
          one.proof.after = accounts_.settled(one.epoch);
        keyspaces->writes.push_back(accounts_.of(one.epoch));
      }
    }
    answer(stamped(std::move(reply), mode, epoch));
  };
}

// The log answers who may ask, and knows the rules; what AP groups hold is told here.
Answer Machine::with_obstacles(const Request& request, Answer answer) const {
  const auto& asked = std::get<KeyspaceRequest>(request.body);
  if (asked.action != KeyspaceRequest::Action::kObstacles) return answer;
  return [this, asked, answer = std::move(answer)](Reply&& reply) mutable {
    if (auto* result = std::get_if<KeyspacesResult>(&reply.body)) {
      find_obstacles(log()->keyspaces(), group_of(rules().of(asked.rule.prefix)), asked, *result);
    }
    answer(std::move(reply));
  };
}

void Machine::answer_about_node(const KeyspaceRule& rule, const Request& request, Answer answer) {
  Reply reply;
  StatusResult status = describe(rule);
  reply.header.revision = status.revision;
  reply.header.term = {status.term};
  if (std::holds_alternative<StatusRequest>(request.body)) {
    reply.body = std::make_shared<StatusResult>(std::move(status));
  } else {
    reply.body = MembersResult{std::move(status.peers)};
  }
  answer(stamped(std::move(reply), rule));
}

void Machine::submit(Request&& request, Answer answer, bool waited) {
  std::optional<Refusal> no;
  const KeyspaceRule& rule = *rule_for(request, no);
  const auto refuse = [&](Reason reason, std::string detail) {
    answer(stamped(refused(reason, std::move(detail)), rule));
  };
  if (auto why = lifecycle_refusal(request.body))
    return refuse(why->reason, std::move(why->detail));
  // The refusal would name keyspaces.
  if (no) no = access_->denied(request.caller, KeyspaceRequest{}).value_or(*no);
  if (traits_of(request.body).scope == traits::kNode) {
    if (!no) no = access_->denied(request.caller, request.body);
    if (no) return refuse(no->reason, std::move(no->detail));
    return answer_about_node(rule, request, std::move(answer));
  }
  if (stopping_) return answer(stamped(shutting_down(config_.engine.name), rule));
  // A request about the log can name the epoch of an AP keyspace.
  const bool to_log = cp_engine() != nullptr && is_about_log(request.body, *cp_engine());
  if (!access_->admit({to_log ? Mode::kCp : rule.mode, is_own(rule), rule.epoch}, request,
                      answer)) {
    return;
  }
  if (keyspace_log_ && keyspace_log_->holds(request.body)) {
    return keyspace_log_->hold(std::move(request), std::move(answer));
  }
  const InputLimits& limits = config_.engine.input_limits;
  std::optional<Refusal> bad =
      check_request(request.body, request.caller.node_itself ? limits.at_least_default() : limits,
                    rule.mode, config_.versions.active);
  const auto* txn = std::get_if<TxnRequest>(&request.body);
  if (!negotiator_.finished() && config_.mode == Mode::kAp && !lifecycle().record().founding &&
      txn != nullptr && (bad ? bad->detail.contains("cluster version") : adds_fractions(*txn))) {
    bad = {Reason::kRecovering, "this command needs the cluster version, which " +
                                    config_.engine.name +
                                    " knows only when it has reached a majority of the members"};
  }
  if (bad) return refuse(bad->reason, "refused: " + bad->detail + ". Not applied.");
  if (no && no->reason == Reason::kNotSupported && can_cross(request.body)) {
    return read_across(
        rules(), std::move(request), std::move(answer),
        [this](Request&& part, Answer then) { submit(std::move(part), std::move(then)); },
        config_.engine.request_limits);
  }
  if (no) return refuse(no->reason, std::move(no->detail));
  const std::size_t bytes = request_bytes(request.body);
  if (auto full = admission_.admit(bytes)) return refuse(full->reason, std::move(full->detail));
  Answer then = accounted(request, rule, bytes, waited, std::move(answer));
  dispatch(rule, std::move(request), std::move(then));
}

GroupId Machine::route(const KeyspaceRule& rule) const {
  if (rule.mode == Mode::kCp) return kRaftGroup;
  return is_own(rule) ? groups_.default_group().id : rule.group();
}

GroupId Machine::route(const KeyspaceRule& rule, const RequestBody& body) const {
  const GroupId id = route(rule);
  return id != kRaftGroup && log() != nullptr && is_about_log(body, *log()) ? kRaftGroup : id;
}

// To whoever carries it out.
void Machine::dispatch(const KeyspaceRule& rule, Request&& request, Answer answer) {
  // No engine checks the permissions for these replies.
  const auto answer_here = [&](Reply reply) {
    auto why = access_->denied(request.caller, request.body);
    answer(why ? refused(why->reason, std::move(why->detail)) : std::move(reply));
  };
  const bool waits =
      !request.after.empty() && !std::holds_alternative<AuthenticateRequest>(request.body);
  auto* session = std::get_if<SessionRequest>(&request.body);
  if (waits || (session != nullptr && (!request.epoch || rule.mode == Mode::kCp))) {
    // Else strangers could fill the node with what waits.
    auto why = access_->denied(request.caller, SessionRequest{});
    if (why) return answer(refused(why->reason, std::move(why->detail)));
    if (waits) return sessions_->submit_after(std::move(request), std::move(answer));
    return sessions_->ask(std::move(*session), request.caller, std::move(answer));
  }
  const auto* change = std::get_if<MemberChangeRequest>(&request.body);
  if (change != nullptr) {
    auto why = keyspace_log_ ? keyspace_log_->refusal(*change) : std::nullopt;
    if (!why && keyspaces_) why = keyspaces_->refusal(*change);
    if (why) return answer_here(refused(why->reason, std::move(why->detail)));
    if (change->action == MemberChangeRequest::Action::kRemove) {
      return removals_.submit(std::move(request), std::move(answer));
    }
  }
  const bool about_keyspaces = std::holds_alternative<KeyspaceRequest>(request.body);
  if (about_keyspaces && log() == nullptr) {
    Reply only_own;
    only_own.body = KeyspacesResult{rules().all()};
    return answer_here(std::move(only_own));
  }
  if (about_keyspaces) answer = with_obstacles(request, std::move(answer));
  const GroupId id = route(rule, request.body);
  if (is_keyspace_group(id)) {
    if (is_write(request.body)) {
      const auto why =
          handover_.refusal() ? handover_.refusal() : lifecycle().keyspace_write_refusal();
      if (why) return answer(refused(why->reason, why->detail));
    }
    return keyspaces_->submit(rule, std::move(request), std::move(answer));
  }
  if (id == kRaftGroup && keyspaces_ && !request.request_id.empty() && is_write(request.body) &&
      keyspaces_->has_taken(request.request_id)) {
    Reply done;
    done.detail = "this request was already applied";
    done.body = answer_to_repeated(request.body);
    return answer_here(std::move(done));
  }
  groups_.find(id)->engine->submit(std::move(request), std::move(answer));
}

std::unique_ptr<WatchStream> Machine::watch(WatchOptions options) {
  access_->touch(options.caller);
  // Without keyspaces, no watch on this stream could succeed.
  const Mode needed = rules().only_own() ? config_.mode : Mode::kAp;
  if (auto why = access_->local_refusal({needed, true}, options.caller)) {
    return ended_watch_stream(options, *std::move(why));
  }
  if (stores_ == nullptr) return default_engine().watch(std::move(options));
  const auto refusal = [this](const KeyspaceRule& rule, const Caller& caller) {
    return access_->local_refusal({rule.mode, is_own(rule)}, caller);
  };
  // Until it hears of a log all keys are its own; if some are not, what watches them ends then.
  const auto known = [this] { return lacks_keyspaces() ? nullptr : &rules(); };
  std::unique_ptr<WatchStream> own = default_engine().watch(options);
  return std::make_unique<KeyspaceWatches>(
      KeyspaceWatches::From{known, [this](Epoch epoch) { return engine_of(epoch); }, refusal},
      std::move(options), std::move(own));
}

void Machine::describes_itself(MemberId member, std::string name,
                               std::vector<std::string> client_urls) {
  const auto it = std::ranges::find(config_.engine.members, member, &Member::id);
  if (it != config_.engine.members.end() && !client_urls.empty()) it->client_urls = client_urls;
  if (cp_engine() != nullptr)
    cp_engine()->describes_itself(member, std::move(name), std::move(client_urls));
}

// As people listed them; whoever came later behind.
std::vector<Member> Machine::members() const {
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
  for (Member& member : members()) {
    PeerStatus peer;
    peer.name = std::move(member.name);
    peer.id = member.id;
    peer.peer_address = std::move(member.peer);
    peer.client_urls = std::move(member.client_urls);
    peer.self = member.id == config_.engine.self;
    peer.learner = cp_engine() != nullptr && cp_engine()->raft().config().is_learner(member.id);
    peer.witness = member.witness;
    status.peers.push_back(std::move(peer));
  }
  const bool own = is_own(rule);
  const Engine* engine = own ? &default_engine() : engine_of(rule.epoch);
  if (engine != nullptr) engine->describe(status);
  lifecycle().describe(lifecycle_->facts(now_), status.lifecycle);
  if (const auto& why = lifecycle().refusal()) status.errors.push_back(why->detail);
  if (!status.lifecycle.data_loss.empty()) status.errors.push_back(status.lifecycle.data_loss);
  if (!own) return status;
  if (removals_.warning()) status.warnings.push_back(*removals_.warning());
  std::ranges::copy(backups_.warnings(), std::back_inserter(status.warnings));
  for (const std::string& path :
       stores_ ? stores_->set_aside_paths() : std::vector<std::string>()) {
    status.warnings.push_back(
        path +
        " may hold AP writes that the cluster lacks. Recover them with capstan "
        "restore-backup --mode=ap --from-data-dir, and then delete the directory");
  }
  for (const ReplicationGroup& group : groups_.all()) {
    if (group.retired || &group == &groups_.default_group()) continue;
    StatusResult part;
    group.engine->describe(part);
    // A group that is still being filled from CP keys would count them twice.
    const auto serves_it = [&](const KeyspaceRule& other) {
      return ap_group(other.epoch) == group.id;
    };
    if (group.cp() || std::ranges::any_of(rules().all(), serves_it)) {
      status.keys += part.keys;
      status.expiring_keys += part.expiring_keys;
    }
    std::ranges::move(part.warnings, std::back_inserter(status.warnings));
    status.divergence_alarm = status.divergence_alarm || part.divergence_alarm;
  }
  return status;
}

void Machine::stop(std::move_only_function<void()> done) {
  stopping_ = true;
  lifecycle_->lifecycle().stop();
  access_->stop();
  sessions_->stop();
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
