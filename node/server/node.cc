#include "node/server/node.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "core/util/version.h"
#include "cp/engine/engine.h"
#include "net/door/door.h"
#include "net/script/interpreter.h"
#include "node/admin/overview.h"
#include "node/config/descriptor_limit.h"
#include "node/config/exit_codes.h"
#include "node/config/listener_config.h"
#include "node/machine/save_retry.h"
#include "node/machine/version_recorder.h"
#include "node/server/client_service.h"
#include "node/server/descriptor_budget.h"
#include "node/server/entropy.h"
#include "node/server/join.h"
#include "node/server/member_tracker.h"
#include "node/server/probe_responder.h"
#include "node/server/store_repair.h"
#include "node/startup/state_file.h"

namespace capstan::node {
namespace {

constexpr Micros kMaintenanceInterval = 100 * kMillisecond;

// An error of a listener, with the flag that chooses another.
Error port_error(Error error, bool client) {
  if (error.code == ErrorCode::kExists) {
    error.code = ErrorCode::kBusy;
    error.context += std::string("; stop the process using it, or choose another address with ") +
                     (client ? "--listen or the --listen-*-urls flags."
                             : "--listen (peers use PORT + 1) or --listen-peer-urls.");
  }
  return error;
}

Status store_generated_certificates(const ServeConfig& config) {
  for (const net::SelfSigned& pair : config.self_signed) {
    if (Status stored = net::store_certificate(pair); !stored) return stored;
  }
  return {};
}

std::string listener_text(const net::DoorAddress& at, std::uint16_t port) {
  std::string text;
  for (const bool tls : {false, true}) {
    if (at.tls == (tls ? net::TlsUse::kOff : net::TlsUse::kRequired)) continue;
    text += " " + url_text({{at.host, port}, tls}) + ",";
  }
  return text;
}

}  // namespace

// Builds the components in dependency order, and drives them from the loop. Those from `faults` on
// exist once the peer port is open.
struct Node::Parts final : net::TurnUser, net::AdminHandler {
  Parts(net::Loop& on, StartPlan with) : loop(on), plan(std::move(with)) {}
  ~Parts() override;

  // The steps of the start. Each needs the ones before it.
  Result<std::unique_ptr<Store>> open_data();
  void make_machine(std::unique_ptr<Store> store);
  Status open_record();
  Status open_ports();

  void begin_turn(Now now) override;
  void end_turn() override;
  void follow_members();
  void follow_network();
  void maintain_stores();
  void store_cluster_version(ClusterVersion version);
  void store_default_switch();
  // Every write that blocks the event loop goes through one of these two.
  Status write_blocking(const std::string& subject, const std::function<Status()>& write);
  std::function<Status(ByteView)> blocking_saver(std::string subject,
                                                 std::function<Status(ByteView)> save);
  net::DoorOptions door_options() const;
  DescriptorBudget descriptors() const;
  void limit_clients();

  net::Health health() override { return monitor->health(); }
  std::string metrics_text() override { return monitor->metrics_text(door->counts(), clients_max); }
  void lab(net::LabCommand command, net::LabAnswer answer) override {
    answer(faults->execute(command));
  }
  std::unique_ptr<net::PictureStream> pictures(std::function<void()> ready) override {
    return overview->look(std::move(ready));
  }
  void ask_other(net::OtherCall call, net::OtherAnswer answer) override {
    overview->ask(std::move(call), std::move(answer));
  }
  void heal_report(std::string token, Epoch keyspace, net::OtherAnswer answer) override;

  net::Loop& loop;
  StartPlan plan;
  ServeConfig& config = plan.config;
  PeerBridge peers{loop};
  StoreManager stores{loop, config, [this](NodeId node) { peers.add_name(node, config.name); }};
  MemberTracker members{plan};  // writes into the directory that `stores` locks
  std::unique_ptr<Machine> machine;
  std::unique_ptr<IncidentLog> incidents;  // null without --record
  std::unique_ptr<IncidentLog> history;    // null without --record and --lab
  RequestMetrics requests;
  std::unique_ptr<FaultInjector> faults;
  std::unique_ptr<Monitor> monitor;
  std::unique_ptr<ClientService> clients;
  std::unique_ptr<Overview> overview;
  std::unique_ptr<ProbeResponder> join_probes;  // from the snapshot copy until the door opens
  std::unique_ptr<net::Door> door;
  net::Timer ticks{loop}, maintenance{loop}, wanted_turn{loop};
  ExitHandler on_exit;
  Now started;
  NetworkFacts network;
  std::size_t clients_max = 0;
  VersionRecorder version_recorder;
  bool switch_is_stored = false;
  SaveRetry switch_retry{"switch_not_stored"};
};

Node::Node(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Node::~Node() = default;

Result<std::unique_ptr<Node>> Node::start(net::Loop& loop, StartPlan plan) {
  if (Status ready = net::script::reserve_interpreter(); !ready)
    return std::unexpected(ready.error());
  auto parts = std::make_unique<Parts>(loop, std::move(plan));
  Result<std::unique_ptr<Store>> store = parts->open_data();
  if (!store) return std::unexpected(store.error());
  parts->make_machine(*std::move(store));
  Status done = parts->members.begin(parts->stores.identity(), *parts->machine);
  if (done) done = store_generated_certificates(parts->config);
  if (done) done = parts->open_record();
  if (done) done = parts->open_ports();
  if (!done) return std::unexpected(done.error());
  return std::unique_ptr<Node>(new Node(std::move(parts)));
}

Result<std::unique_ptr<Store>> Node::Parts::open_data() {
  std::function<Status(Base&)> first_rows;
  if (config.mode == Mode::kAp && config.joins) {
    first_rows = [this](Base& base) {
      net::DoorOptions options = door_options();
      options.connections_max =
          divide_descriptors(descriptor_limit(), config.members.size(), config.max_clients).clients;
      join_probes = std::make_unique<ProbeResponder>(std::move(options), nullptr, config.name,
                                                     "joining its cluster");
      Status copied = copy_base(loop, config, base, *join_probes);
      join_probes->set_activity("opening its data");
      return copied;
    };
  }
  enable_store_repair();
  return stores.open_default(default_group_id(config.mode, {}), std::move(first_rows));
}

void Node::Parts::maintain_stores() {
  stores.tick();
  for (const ReplicationGroup& group : machine->groups().all()) {
    if (!group.retired) stores.maintain(group.id, replica_state(group, machine->lifecycle()));
  }
  monitor->observe();
  if (on_exit && machine->lifecycle().must_exit()) {
    const Lifecycle& lifecycle = machine->lifecycle();
    const bool removed = lifecycle.state() == LifecycleState::kRemoved;
    std::exchange(on_exit, nullptr)(removed ? kExitDone : kExitUsage,
                                    lifecycle.refusal().value_or(Refusal()).detail);
  }
  if (const auto refusal = on_exit ? machine->lifecycle().wrong_mode() : std::nullopt) {
    const Status begun = write_blocking("its mode conversion", [&] {
      return begin_mode_conversion(posix_file_system(), config.data_dir, stores.identity().node,
                                   refusal->default_ap_epoch);
    });
    std::exchange(on_exit, nullptr)(
        begun ? kRestart : kExitNo,
        refusal->text + (begun ? ". Restarting to join that cluster."
                               : ". Cannot convert the directory: " + begun.error().context));
  }
  store_cluster_version(machine->versions().active);
}

Status Node::Parts::write_blocking(const std::string& subject,
                                   const std::function<Status()>& write) {
  if (!door) return join_probes ? join_probes->watch_disk(write) : write();
  ProbeResponder probes(door_options(), door.get(), config.name,
                        "storing " + subject + " in " + config.data_dir);
  return probes.watch_disk(write);
}

std::function<Status(ByteView)> Node::Parts::blocking_saver(std::string subject,
                                                            std::function<Status(ByteView)> save) {
  return [this, subject = std::move(subject), save = std::move(save)](ByteView bytes) {
    return write_blocking(subject, [&] { return save(bytes); });
  };
}

void Node::Parts::store_cluster_version(ClusterVersion version) {
  const auto store = [this](const Identity& newer) {
    return write_blocking("the cluster version", [&] { return stores.store_identity(newer); });
  };
  version_recorder.update(stores.identity(), version, loop.now().monotonic, store);
}

void Node::Parts::store_default_switch() {
  if (switch_is_stored || !machine->rules().default_has_switched()) return;
  if (!switch_retry.is_due(loop.now().monotonic)) return;
  const Status stored = write_blocking("its mode switch", [this] {
    const SavedBytes file = open_state_file(config.data_dir, kSwitchedFile, stores.identity().node);
    return file.bytes ? Status() : file.save("");
  });
  switch_is_stored = switch_retry.record(stored, loop.now().monotonic);
}

void Node::Parts::make_machine(std::unique_ptr<Store> store) {
  MachineConfig with = machine_config(posix_file_system(), plan, stores.identity());
  with.consistency = config.consistency;
  with.consistency_mode = config.consistency_mode;
  with.engine.heartbeat_interval = config.heartbeat_interval;
  with.engine.election_timeout = config.election_timeout;
  with.engine.zone = config.zone;
  with.engine.auto_compaction = config.auto_compaction;
  with.engine.redis_history_retention = config.redis_history_retention;
  with.engine.conditions = config.conditions;
  with.engine.quota_bytes = config.quota_bytes;
  with.engine.request_limits = config.request_limits;
  with.engine.watches.revision_bytes =
      std::max(config.request_limits.reply_bytes, config.request_limits.write_bytes);
  with.engine.watches.progress_interval = config.watch_progress_interval;
  with.engine.input_limits = config.input_limits;
  with.engine.learners_max = config.max_learners;
  with.engine.token_ttl = config.token_ttl;
  with.engine.jwt_key = config.jwt_key;
  with.engine.checkpoint_table_bytes = stores.memory().checkpoint_bytes;
  with.engine.memtable_bytes_max = stores.memory().memtable_bytes;
  with.engine.key_cache_bytes = stores.memory().key_cache_bytes;
  with.engine.commit_notice_delay = kMillisecond;
  with.engine.interpret_script = net::script::interpret;
  with.engine.seed = entropy();
  with.engine.incompatible = [](const std::string& message) {
    std::fprintf(stderr, "capstan serve: %s\n", message.c_str());
    _exit(kExitUsage);
  };
  with.max_clock_offset = config.max_clock_offset;
  with.ap_quota_bytes = config.ap_quota_bytes;
  with.on_activation = [this](ClusterVersion version) {
    store_cluster_version(version);
    if (peers.transport()) peers.transport()->activate(version);
    trace(Level::kInfo, "cluster_version",
          "activated cluster version " + std::to_string(number_of(version)));
  };
  with.engine.wants_turn = [this](Micros delay) {
    if (delay == 0) return loop.defer([] {});
    if (!wanted_turn.armed()) wanted_turn.start(delay, [] {});
  };
  with.access.save = blocking_saver("its users", std::move(with.access.save));
  with.lifecycle.save = blocking_saver("its lifecycle record", std::move(with.lifecycle.save));
  with.authenticates_peers = config.authenticates_peers;

  started = net::Loop::clock();
  machine = std::make_unique<Machine>(std::move(with), std::move(store), peers, &stores);
}

Status Node::Parts::open_record() {
  if (!config.record) return {};
  IncidentLog::Options options{.path = config.data_dir + "/incident.jsonl",
                               .bytes_max = config.record_bytes,
                               .node = config.name,
                               .mode = config.mode,
                               .members = {}};
  for (const Member& member : machine->members()) options.members.push_back(member.name);
  Result<std::unique_ptr<IncidentLog>> opened = IncidentLog::open(options);
  if (!opened) return std::unexpected(opened.error());
  incidents = std::move(*opened);
  if (!config.lab) return {};
  options.path = config.data_dir + "/history.jsonl";
  opened = IncidentLog::open(std::move(options));
  if (!opened) return std::unexpected(opened.error());
  history = std::move(*opened);
  return {};
}

Status Node::Parts::open_ports() {
  // before the door: a turn of the machine ends before the door writes its answers
  loop.add_turn_user(*this);
  ticks.every(kTick, [this] {
    follow_network();
    machine->tick();
    monitor->tick();
  });
  maintenance.every(kMaintenanceInterval, [this] {
    maintain_stores();
    clients->tick();
    peers.broker()->tick(loop.now().monotonic);
  });

  net::PeerOptions links = members.peer_options(stores.identity(), *machine);
  links.handshakes_max = descriptors().peer_handshakes;
  if (Status opened = peers.open(std::move(links), *machine, incidents.get()); !opened) {
    return std::unexpected(port_error(opened.error(), false));
  }
  follow_members();
  faults =
      std::make_unique<FaultInjector>(loop, config, *machine, peers.transport()->faults(), stores);
  monitor = std::make_unique<Monitor>(
      loop, Monitor::Sources{config, *machine, stores, peers, *faults, requests}, started);
  clients = std::make_unique<ClientService>(loop, config, *machine, peers, *monitor, requests,
                                            incidents.get(), history.get());
  join_probes.reset();
  overview = std::make_unique<Overview>(
      loop, *clients, config, [this]() -> const KeyspaceRules& { return machine->rules(); });

  net::DoorOptions front = door_options();
  front.broker = peers.broker();
  Result<std::unique_ptr<net::Door>> opened =
      net::Door::open(loop, *clients, *this, std::move(front));
  if (!opened) return std::unexpected(port_error(opened.error(), true));
  door = std::move(*opened);
  limit_clients();
  return {};
}

net::DoorOptions Node::Parts::door_options() const {
  net::DoorOptions front;
  front.mode = config.mode;
  front.request_bytes_max = config.input_limits.request_bytes;
  front.bulk_bytes_max = config.input_limits.bulk_bytes;
  front.grpc = config.grpc;
  front.reply_bytes_max = config.request_limits.reply_bytes;
  front.memory_bytes_max = config.max_client_memory;
  front.buffered_bytes_max = config.max_client_memory / 4 * 3;
  front.tls = config.client_tls;
  front.users_by_certificate = config.users_by_certificate;
  for (const std::string& url : config.advertise_client) {
    if (const auto at = endpoint_of(url)) front.names.push_back(at->host);
  }
  front.names.insert(front.names.end(), config.host_whitelist.begin(), config.host_whitelist.end());
  front.redis_failover = config.redis_failover;
  front.redis_redelivery = config.redis_redelivery;
  front.check_script = net::script::compile_error;
  front.cors = config.cors;
  front.restricts_hosts = !config.host_whitelist.empty();
  front.listen = door_addresses(config);
  return front;
}

DescriptorBudget Node::Parts::descriptors() const {
  return divide_descriptors(descriptor_limit(), machine->members().size(), config.max_clients);
}

void Node::Parts::limit_clients() {
  const DescriptorBudget budget = descriptors();
  if (!door || std::exchange(clients_max, budget.clients) == budget.clients) return;
  door->set_connections_max(clients_max);
  if (clients_max == config.max_clients && budget.reserve_fits) return;
  const std::size_t needed =
      divide_descriptors(SIZE_MAX, machine->members().size(), 0).reserved + config.max_clients;
  trace(Level::kWarn, "low_file_limit",
        "the open file limit of " + std::to_string(descriptor_limit()) + " allows " +
            std::to_string(clients_max) + " client connections" +
            (budget.reserve_fits ? "" : " and is too low for many keyspaces or members") +
            "; raise the hard limit to " + std::to_string(needed));
}

Node::Parts::~Parts() {
  ticks.cancel();
  maintenance.cancel();
  loop.remove_turn_user(*this);
  door.reset();
  peers.close();
  machine.reset();
}

std::string Node::ready_line() const {
  const Parts& p = *parts_;
  std::string line = "capstan " + std::string(kVersion) + " " + p.config.name + " " +
                     std::string(to_text(p.machine->rules().own().mode)) + " ready: clients";
  const std::vector<net::DoorAddress> listeners = door_addresses(p.config);
  const std::vector<std::uint16_t> ports = p.door->ports();
  for (std::size_t i = 0; i < listeners.size(); ++i) {
    if (i > 0 && listeners[i].service != listeners[i - 1].service) {
      line += listeners[i].service == net::Service::kHttp ? " HTTP" : " metrics";
    }
    line += listener_text(listeners[i], ports[i]);
  }
  line += " peers";
  const std::vector<std::uint16_t> peer_ports = p.peers.transport()->listen_ports();
  for (std::size_t i = 0; i < peer_ports.size(); ++i) {
    const Url& url = p.config.listen_peer[i];
    line += " " + url_text({{url.host, peer_ports[i]}, url.tls}) + ",";
  }
  line += " data " + p.config.data_dir;
  if (const cp::Engine* engine = p.machine->cp_engine(); engine && engine->is_witness()) {
    line += ", witness: votes, holds no data";
  }
  if (p.config.lab) line += ", fault injection enabled";
  return line;
}

void Node::follow(const ServeConfig& config) {
  Parts& p = *parts_;
  p.stores.set_free_bytes_min(config.free_bytes_min);
  p.config.quota_bytes = config.quota_bytes;
  p.machine->set_quotas({config.quota_bytes, config.ap_quota_bytes});
  if (const Status stored = store_generated_certificates(config); !stored) {
    trace(Level::kError, "tls_reload_failed", stored.error().context);
  }
  if (p.config.client_tls && config.client_tls) p.config.client_tls->follow(*config.client_tls);
  if (p.config.peer_tls && config.peer_tls) p.config.peer_tls->follow(*config.peer_tls);
}

void Node::on_exit(ExitHandler handler) { parts_->on_exit = std::move(handler); }

void Node::stop(std::function<void()> done) {
  Parts& p = *parts_;
  trace(Level::kInfo, "stopping", p.config.name + " is shutting down");
  // new requests are refused from here on; those in flight get their answers
  auto left = std::make_shared<int>(2);
  auto one = [left, done = std::move(done)] {
    if (--*left == 0) done();
  };
  p.machine->stop(one);
  p.door->close(kSecond, one);
}

void Node::Parts::begin_turn(Now now) {
  clients->set_turn_ended(false);
  peers.begin_turn();
  machine->begin_turn(now);
}

void Node::Parts::end_turn() {
  // what became durable while this turn read its sockets need not wait for the next
  stores.deliver();
  machine->end_turn();
  peers.end_turn();
  store_default_switch();
  follow_members();
  clients->set_turn_ended(true);
}

void Node::Parts::follow_members() {
  if (!members.update(*machine, *peers.transport(), loop.now().monotonic)) return;
  limit_clients();
  peers.update_links();
}

void Node::Parts::follow_network() {
  using Leads = net::OwnAddress::Leads;
  const net::PeerTransport& links = *peers.transport();
  network.has_open_handshake =
      !machine->lifecycle().record().founding && links.has_open_handshake();
  // The address stays taken while the other node is down.
  const Leads leads = links.own_address().leads;
  if (leads == Leads::kHere || leads == Leads::kOtherNode) {
    network.address_is_taken =
        leads == Leads::kOtherNode && config.has_join_list && config.members.size() == 1;
  }
  machine->set_network(network);
}

void Node::Parts::heal_report(std::string token, Epoch keyspace, net::OtherAnswer answer) {
  std::vector<Epoch> asked;
  for (const KeyspaceRule& rule : machine->rules().all()) {
    const bool wanted = !keyspace || rule.epoch == keyspace;
    if (rule.mode == Mode::kAp && wanted) asked.push_back(rule.epoch);
  }
  overview->heal_report(std::move(token), machine->describe().peers, std::move(asked),
                        std::move(answer));
}

}  // namespace capstan::node
