#include "tests/sim/sim_node.h"

#include <algorithm>
#include <map>
#include <utility>

#include "ap/engine/engine.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "cp/engine/engine.h"
#include "engine/request_traits.h"
#include "net/script/interpreter.h"
#include "tests/sim/batched_request.h"
#include "tests/sim/oversized_writer.h"
#include "tests/sim/refusal_probe.h"
#include "tests/sim/state_report.h"
#include "tests/sim/warm_rows.h"
#include "tests/support/copied_base.h"

namespace capstan::sim {

namespace {

constexpr Micros kApJobPauseMax = kMillisecond;  // between two slices

// For each FakeDisk::Job: its name, and the part of Options::checkpoint_max that it takes at most.
struct DiskJob {
  const char* name;
  Micros eighths;
};
constexpr DiskJob kDiskJobs[] = {{"checkpoint", 8},         {"amendment", 1},
                                 {"log read", 1},           {"snapshot piece staged", 2},
                                 {"snapshot installed", 8}, {"staged pieces dropped", 0}};

bool any_ap_engine(const node::Machine& machine, bool (*test)(const ap::Engine&)) {
  return std::ranges::any_of(machine.groups().all(), [test](const node::ReplicationGroup& group) {
    return group.ap() != nullptr && test(*group.ap());
  });
}

bool has_ap_work(const node::Machine& machine) {
  return any_ap_engine(machine, [](const ap::Engine& engine) { return !engine.idle(); });
}

bool has_ap_job(const node::Machine& machine) {
  return any_ap_engine(machine, [](const ap::Engine& engine) { return engine.busy(); });
}

}  // namespace

void finish_ap_jobs(node::Machine& machine) {
  while (has_ap_work(machine)) machine.end_turn();
}

bool waits_for_fill(const node::Machine& machine) {
  return machine.mode() == Mode::kAp &&
         machine.lifecycle().gate(machine.groups().default_group().id) ==
             node::Lifecycle::Gate::kWait;
}

Reply reply_at_once(node::Machine& machine, RequestBody body, Caller caller) {
  auto slot = std::make_shared<std::optional<Reply>>();
  const bool is_session = std::holds_alternative<SessionRequest>(body);
  warm_rows(machine, body);
  machine.submit(request_of(std::move(body), std::move(caller)),
                 [slot](Reply reply) { *slot = std::move(reply); });
  // A session request can come from an answer, where the turn must not end.
  if (!*slot && !is_session) finish_ap_jobs(machine);
  return std::move(*slot).value_or(Reply());
}

SimNode::SimNode(World& world, const Options& options, Counters& counters, int number,
                 std::vector<SimMember>& members, Observer observer)
    : Node(world.time(), number),
      world_(world),
      options_(options),
      counters_(counters),
      members_(members),
      observer_(std::move(observer)) {
  self().node = this;
}

SimNode::~SimNode() { tear_down(); }

// -1: of a member that is gone.
int SimNode::index_of(MemberId id) const {
  for (std::size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].id == id && members_[i].foreign == is_foreign()) return static_cast<int>(i);
  }
  return -1;
}

PeerUrls SimNode::listed_address(const std::string& member) const {
  const auto host = hosts.find(member);
  return {host != hosts.end() ? host->second : member, 2380};
}

std::string SimNode::address() const {
  return new_address.empty() ? to_text(listed_address(name())) : new_address;
}

// A node keeps the list of the cluster's first start. A later member adds itself to it.
node::ServeConfig SimNode::flags() const {
  node::ServeConfig config;
  config.mode = options_.mode;
  config.name = name();
  config.data_dir = kRoot;
  config.wal_segment_bytes = options_.segment_bytes;
  config.cluster = lists_only_itself ? node::cluster_id(config.token, {name()}) : kCluster;
  config.self = id();
  for (int i = 0; i < options_.nodes; ++i) {
    const std::string& other = members_[static_cast<std::size_t>(i)].name;
    const MemberId first_id{xxh3(other)};
    if (other == name() ? first_id != id() : lists_only_itself) continue;
    config.members.push_back(
        {first_id, other, listed_address(other), {}, options_.witness && i == options_.nodes - 1});
  }
  config.joins = std::ranges::count(config.members, id(), &node::ConfiguredMember::id) == 0;
  if (config.joins) config.members.push_back({id(), name(), listed_address(name()), {}});
  return config;
}

bool SimNode::answers(const SimNode& asker, const node::ServeConfig& given) const {
  if (!running() || paused() || !machine()->lifecycle().formed() ||
      net_->blocked(number(), asker.number()) || net_->blocked(asker.number(), number())) {
    return false;
  }
  PeerGreeting greeting{.member = asker.id(),
                        .name = asker.name(),
                        .address = to_text(asker.listed_address(asker.name())),
                        .purpose = PeerGreeting::Purpose::kMemberList};
  for (const auto& member : given.members) greeting.listed.push_back(to_text(member.peer));
  return machine()->admit(greeting, nullptr, clock(self().wall_offset)).kind ==
         PeerVerdict::Kind::kAccept;
}

// The answers take no time, so no member dials meanwhile. A joining node always gets one, with the
// oldest list that contains it.
node::StartAnswer SimNode::ask_cluster(const node::StartQuestion& question,
                                       const node::ServeConfig& given) const {
  if (given.joins) return node::ClusterAnswer{kCluster, given.members, options_.mode};
  for (const node::ConfiguredMember& listed : question.members) {
    const auto responder = std::ranges::find_if(members_, [&](const SimMember& other) {
      const bool is_asked = other.foreign == is_foreign()
                                ? other.name == listed.name && other.node->original_ == nullptr
                                : other.node->address() == to_text(listed.peer);
      return is_asked && other.node->answers(*this, given);
    });
    if (responder == members_.end()) continue;
    const SimNode& peer = *responder->node;
    node::ClusterAnswer answer{peer.identity_.cluster, {}, peer.identity_.mode};
    answer.responder = peer.name();
    for (const Member& member : peer.machine()->members()) {
      const std::optional<PeerUrls> at = peer_urls_of(member.peer);
      if (at) answer.members.push_back({member.id, member.name, *at, {}, member.witness});
    }
    return answer;
  }
  return std::unexpected("no member responded");
}

void SimNode::tune_engine(EngineConfig& config) const {
  config.checkpoint_table_bytes = options_.checkpoint_bytes;
  config.checkpoint_interval = options_.checkpoint_interval;
  config.sync_list_keys = options_.sync_list_keys;
  config.sync_deleted_keys = options_.sync_deleted_keys;
  config.stores_keys = options_.key_layout;
  config.key_observer = observer_.keys;
  config.change_index_bytes = options_.change_index_bytes;
  config.sync_slice_bytes = options_.sync_slice_bytes;
  config.watch_all_max = options_.watch_all_max;
  config.push_all_max = options_.push_all_max;
  if (options_.zones && number() < options_.zoned_machines) {
    config.zone = "zone" + std::to_string(options_.site_of(number()));
  }
  config.watches = options_.watches;
  config.log_window_bytes = options_.log_window_bytes;
  config.sweep_changes = options_.sweep_changes;
  config.cp_page_bytes = options_.cp_page_bytes;
  config.range_slice_keys = options_.range_slice_keys;
  config.compare_interval = options_.compare_interval;
  if (number() < options_.quotas) config.quota_bytes = kSimQuotaBytes;
  if (number() % 2 == 0 && options_.low_request_limits) config.request_limits = kSimRequestLimits;
  config.auto_compaction = options_.auto_compaction;
  if (options_.conditions) config.conditions = ConditionRule::kLocal;
  if (options_.redis_history) {
    config.redis_history_retention = 300 * kMillisecond;
    config.redis_history_bytes_min = 0;
  }
  if (number() % 2 == 1) config.key_cache_bytes = 2048;  // the other members must agree with these
  if (world_.seed() % 5 == 0) {
    config.commit_notice_delay = kMillisecond;
    config.memtable_bytes_max = options_.checkpoint_bytes / 5 * 12;  // as for a server in AP mode
  }
  config.seed = world_.rng.nodes.next();
}

WalOptions SimNode::wal_options(const Identity& identity) {
  WalOptions options;
  options.cluster = kCluster;
  options.node = identity.node;
  options.segment_bytes = options_.segment_bytes;
  options.salt_seed = world_.rng.nodes.next();
  options.past = options_.past_segments;
  options.sector_bytes = options_.sector_bytes;
  return options;
}

Result<StoreDamage::Opened> SimNode::open_store() {
  Result<node::StartPlan> plan =
      node::prepare_start(files_, flags(), std::bind_front(&SimNode::ask_cluster, this));
  if (!plan) return std::unexpected(plan.error());
  plan_ = *std::move(plan);
  node::DataDirOptions options = node::store_options(plan_.config);
  options.past_segments = options_.past_segments;
  node::StoreDraws& draws = options.draws.emplace();
  if (!node::has_identity(kRoot, files_).value_or(false)) draws.node = {world_.rng.nodes.next()};
  if (options_.mode == Mode::kAp) draws.incarnation = world_.rng.nodes.next();
  draws.salt = world_.rng.nodes.next();
  if (!first_rows_.empty()) {
    options.first_rows = [this](Base& base) { return base.commit(std::exchange(first_rows_, {})); };
  }
  return damage_.open(world_, counters_, options_, files_, std::move(options));
}

void SimNode::start() {
  CAPSTAN_ASSERT(!running());
  begin_life();
  Result<StoreDamage::Opened> log = open_store();
  if (!log) return world_.fail("starts again", name() + ": " + log.error().context);
  data_ = std::move(log->data);
  const Identity& identity = data_.identity;
  if (identity.member != id()) return world_.fail("starts again", name() + " is another member");
  stores_.begin(plan_.config, identity);

  Recovered& recovered = log->recovered;
  impaired_at_start_ = !recovered.impaired.empty();
  if (recovered.fresh && life() > 1) counters_.add("started on an empty disk");

  world_.note(Kind::kStart, static_cast<std::uint64_t>(number()), identity.incarnation,
              recovered.records.size());
  FakeDisk::Host own = disk_host();
  own.synced = [this, note = own.synced](const std::vector<Record>& group, std::uint64_t position) {
    note(group, position);
    for (const Record& record : group) observer_.synced(number(), record);
  };
  disk_ = std::make_unique<FakeDisk>(*data_.base, std::move(own), *data_.wal_directory,
                                     std::move(data_.log.wal));
  node::MachineConfig config = node::machine_config(files_, plan_, identity);
  config.new_address = new_address;
  config.lifecycle.addresses.own.push_back(address());
  has_stored_lifecycle_ = true;
  config.lifecycle.save = [this, save = std::move(config.lifecycle.save)](ByteView record) {
    Status stored = save(record);
    has_stored_lifecycle_ = stored.has_value();
    return stored;
  };
  config.consistency = options_.consistency;
  tune_engine(config.engine);
  config.order.clear();
  for (const SimMember& member : members_) {
    if (member.foreign == is_foreign()) config.order.push_back(member.id);
  }
  set_up_versions(config, identity);
  // A CP node needs its copy of the users only where they change (guarded_keys.cc). A corrupted AP
  // node needs it to accept the removal of a lost member.
  if (!options_.auth && options_.mode != Mode::kAp) config.access = {};
  config.engine.interpret_script = net::script::interpret;
  if (options_.cold_rows) {  // a request takes many slices, which a server runs without a pause
    config.engine.wants_turn = [this](Micros delay) { wake_after(std::max<Micros>(delay, 100)); };
  }
  host(std::make_unique<node::Machine>(config, *data_.base, *disk_, *this, std::move(recovered),
                                       &stores_));
  const Result<bool> completed = node::complete_bootstrap(plan_, identity, *machine());
  if (!completed) world_.fail("starts again", name() + ": " + completed.error().context);
  has_bootstrap_ = completed.value_or(false);
  store_bootstrap();
  if (const cp::Engine* engine = machine()->cp_engine()) {
    const bool normal = engine->raft().standing() == cp::Standing::kNormal;
    world_.note(Kind::kText, static_cast<std::uint64_t>(number()), 0, 0,
                normal ? "starts as a normal member" : "starts as a member that does not vote");
  }
  observer_.started(number());
  net_->restarted(number());
  begin_turns();
}

void SimNode::set_up_versions(node::MachineConfig& config, const Identity& identity) {
  config.versions.active = ClusterVersion::kNewest;
  if (options_.upgrade) {
    const bool old_binary = life() == 1 && number() < options_.nodes && number() % 2 == 0 &&
                            identity.cluster_version <= options_.old_version;
    config.versions = {old_binary ? options_.old_version : ClusterVersion::kNewest,
                       identity.cluster_version};
  }
  self().versions = config.versions;
  identity_ = identity;
  identity_.cluster_version = config.versions.active;
  version_recorder_ = {};
  config.on_activation = [this](ClusterVersion version) {
    counters_.add("cluster version activated");
    const bool first = std::ranges::none_of(members_, [&](const SimMember& other) {
      return other.foreign == is_foreign() && other.versions.active >= version;
    });
    self().versions.active = version;
    for (const Member& member : first&& running() ? machine()->members() : std::vector<Member>{}) {
      const int index = index_of(member.id);
      if (index < 0 || members_[static_cast<std::size_t>(index)].versions.supported >= version) {
        continue;
      }
      // The founders of an AP cluster do not wait for a member that they have never reached.
      const auto& founding = machine()->lifecycle().record().founding;
      const bool is_new = founding && founding->id != 0 && !founding->is_restored();
      if (is_new && !founding->complete && !links_.contains(index)) continue;
      world_.fail("every member supports the cluster version", name() + " ignored " + member.name);
    }
    store_version();
  };
}

void SimNode::store_bootstrap() {
  node::follow_bootstrap(plan_, *machine());
  if (!has_bootstrap_ || plan_.bootstrap_is_stored) return;
  plan_.bootstrap_is_stored =
      node::store_bootstrap_record(*data_.root, plan_.bootstrap).has_value();
}

void SimNode::store_version() {
  version_recorder_.update(identity_, self().versions.active, world_.now(), [this](Identity newer) {
    const Status stored = store_identity(*files_.disk.directory(kRoot), newer);
    if (stored) identity_ = std::move(newer);
    if (!stored) counters_.add("version not stored");
    return stored;
  });
}

bool SimNode::binary_is_too_old() const {
  return std::ranges::any_of(members_, [this](const SimMember& other) {
    return other.foreign == is_foreign() && other.versions.active > self().versions.supported;
  });
}

FakeDisk::Host SimNode::disk_host() {
  FakeDisk::Host host{
      .time = &world_.time(), .volume = &volume_, .log_read_bytes = options_.log_read_bytes};
  host.write_time = [this] {
    return std::min(world_.rng.disk.between(options_.sync_min, options_.sync_max), disk_time_max_);
  };
  host.job_time = [this, sync_time = host.write_time](FakeDisk::Job job) {
    const Micros longest = options_.checkpoint_max * kDiskJobs[static_cast<int>(job)].eighths / 8;
    const Micros work = std::min(world_.rng.disk.between(0, longest), disk_time_max_);
    return work + sync_time();
  };
  host.post = [this, own = life()](FakeDisk::Completion done) {
    if (own == life())
      post([d = std::move(done)](node::Machine&) mutable { d ? d() : void(); }, kFromDisk);
  };
  host.die = [this, own = life()](const Error& error) {
    if (own == life()) die_of(error);
  };
  host.synced = [this](const std::vector<Record>&, std::uint64_t position) {
    world_.note(Kind::kDurable, static_cast<std::uint64_t>(number()), position);
  };
  host.finished = [this](FakeDisk::Job job) {
    const char* name = kDiskJobs[static_cast<int>(job)].name;
    counters_.add(name);
    world_.note(Kind::kCheckpoint, static_cast<std::uint64_t>(number()), 0, 0, name);
  };
  host.count = [this](const char* event) { counters_.add(event); };
  return host;
}

// A process that ends in the middle of one of its own turns is torn down when the turn is over.
void SimNode::die_of(const Error& error) {
  counters_.add("stopped by an I/O error");
  world_.note(Kind::kCrash, static_cast<std::uint64_t>(number()), 0, 0, error.context);
  dying_ = true;
  world_.after(0, [this, own = life()] {
    if (own == life() && dying_) crash(false);
  });
}

void SimNode::tear_down() {
  end_life();
  disk_.reset();
  data_ = {};
  clock_measured_at_.clear();
  dialled_.clear();
  links_.clear();
  slow_until_ = 0;
  dying_ = stopping_ = false;
}

void SimNode::crash(bool abruptly) {
  CAPSTAN_ASSERT(!in_turn_);
  const bool was_running = running();
  if (was_running) {
    const std::size_t in_flight = disk_->in_flight();
    world_.note(Kind::kCrash, static_cast<std::uint64_t>(number()), in_flight, abruptly);
    if (in_flight > 0) counters_.add("crashed while writing");
  }
  tear_down();
  heal_disk();
  if (abruptly) {
    const std::uint64_t lost = files_.disk.counts().sectors_lost;
    files_.disk.crash(world_.rng.disk);
    if (files_.disk.counts().sectors_lost > lost) counters_.add("unsynced sectors lost");
  } else {
    files_.disk.kill();
  }
  stores_.crash(abruptly);
  if (was_running) {
    counters_.add(abruptly ? "power lost" : "process killed");
    net_->died(number(), abruptly);
  }
}

void SimNode::fail_next_sync() {
  files_.disk.set_hook(
      [armed = true](const test::FaultFs::Call& call) mutable -> std::optional<Error> {
        if (!armed || call.op != test::FaultFs::Op::kSync) return std::nullopt;
        armed = false;
        return Error{ErrorCode::kIo, "fdatasync: Input/output error (injected)"};
      });
}

void SimNode::deny_sync_space(Micros until) {
  files_.disk.set_hook([this, until](const test::FaultFs::Call& call) -> std::optional<Error> {
    const bool is_wal_sync = call.op == test::FaultFs::Op::kSync && call.path.ends_with(".wal");
    if (!is_wal_sync || world_.now() >= until || world_.rng.disk.chance(0.5)) return std::nullopt;
    return Error{ErrorCode::kNoSpace, "fdatasync: No space left on device (injected)"};
  });
}

void SimNode::heal_disk() {
  files_.disk.set_hook({});
  volume_.stalled_until = 0;
  if (disk_) disk_->stall(0);
}

void SimNode::stop_cleanly(std::move_only_function<void()> done) {
  stopping_ = true;
  post([this, d = std::move(done)](node::Machine& machine) mutable {
    machine.stop([this, own = life(), e = std::move(d)]() mutable {
      world_.after(0, [this, own, f = std::move(e)]() mutable {
        if (own == life() && running()) crash(false);
        f();
      });
    });
  });
}

void SimNode::wipe() {
  CAPSTAN_ASSERT(!running());
  damage_ = {};
  files_ = {};
  first_rows_.clear();
  stores_.wipe();
}

void SimNode::renew() {
  wipe();
  SimMember& member = self();
  member.id = {xxh3(member.name + " for the time " + std::to_string(++member.renewals))};
}

void SimNode::begin_like(const SimNode& other) {
  CAPSTAN_ASSERT(!running() && !files_.exists(kWal));
  const auto copy = test::copied_base(static_cast<MemoryBase&>(*other.data_.base),
                                      other.machine()->versions().active);
  if (!copy) return;
  for (std::uint8_t space = 0; const MemoryBase::Rows& rows : copy->contents().live) {
    for (const auto& [key, value] : rows) first_rows_.push_back({Space{space}, key, value});
    ++space;
  }
  counters_.add("begun with a copy");
}

std::shared_ptr<const Backup> SimNode::back_up() const {
  return std::make_shared<const Backup>(files_, stores_.copy());
}

void SimNode::restore(std::shared_ptr<const Backup> backup) {
  CAPSTAN_ASSERT(!running());
  damage_ = {};
  enforced_revision_ = 0;
  files_ = test::FaultFileSystem(backup->files);
  files_.disk.crash(world_.rng.disk);
  stores_.restore(backup->stores);
}

void SimNode::duplicate(const SimNode& original) {
  self().id = original.id();
  self().name = original.name();
  new_address = name() + ":2580";
  original_ = &original;
  restore(original.back_up());
}

bool SimNode::dials(const SimNode& other) const {
  if (machine()->lifecycle().has_link(other.id())) return false;
  return std::ranges::any_of(machine()->members(), [&](const Member& member) {
    return member.id == other.id() && (member.peer == other.address() ||
                                       to_text(listed_address(member.name)) == other.address());
  });
}

bool SimNode::may_meet(const SimNode& other) const {
  const SimNode* original = other.original_;
  if (original == nullptr) {
    return other.is_foreign() == is_foreign() || dials(other) || other.dials(*this);
  }
  return original->id() == other.id() && links_.contains(original->number()) &&
         net_->linked(number(), original->number());
}

// The record is found by its bytes, so that this needs to know nothing of the log's format. The
// last group is spared: before it is sealed, its rot cannot be told from a write that a crash tore.
bool SimNode::rot() {
  CAPSTAN_ASSERT(!running());
  test::FaultFs twin = files_.disk;
  twin.set_hook({});
  const std::unique_ptr<Directory> root = twin.directory(kRoot);
  const Result<Identity> identity = load_identity(*root);
  if (!identity) return false;
  const std::unique_ptr<Directory> wal = twin.directory(kWal);
  Result<Wal::Recovery> log = Wal::open(*wal, wal_options(*identity));
  if (!log) return false;
  std::vector<const RecoveredRecord*> candidates;
  for (const RecoveredRecord& record : log->records) {
    if (record.position < log->records.back().position && record.body && record.body->size() >= 8) {
      candidates.push_back(&record);
    }
  }
  if (candidates.empty()) return false;
  const std::string& body = *candidates[world_.rng.faults.below(candidates.size())]->body;
  const auto offset = world_.rng.faults.below(body.size());
  const auto mask = static_cast<std::uint8_t>(1u << world_.rng.faults.below(8));
  bool flipped = false;
  for (const std::string& name : files_.disk.names(kWal)) {
    const std::string path = std::string(kWal) + "/" + name;
    const std::size_t at = files_.disk.image(path).find(body);
    if (at == std::string::npos) continue;
    files_.disk.flip(path, at + offset, mask);
    flipped = true;
  }
  if (flipped) damage_.expect_impaired();
  return flipped;
}

bool SimNode::damage_base(double lost) {
  CAPSTAN_ASSERT(!running());
  const auto* backend = files_.backend_at(std::string(kRoot) + "/" + node::kBackendFile);
  if (backend == nullptr || backend->base->bytes_used() == 0) return false;
  damage_.corrupt_backend(lost);
  return true;
}

bool SimNode::refills() const {
  const ap::Engine* engine = machine()->ap_engine();
  const auto gate = machine()->lifecycle().gate(machine()->groups().default_group().id);
  return engine->filling() || engine->keeps_back() || gate != node::Lifecycle::Gate::kOpen;
}

void SimNode::lose_file() {
  CAPSTAN_ASSERT(!running());
  if (world_.rng.faults.chance(0.6) && stores_.lose_file()) return;
  const Result<Identity> identity = load_identity(*files_.disk.directory(kRoot));
  if (!identity) return;
  const char* fault = damage_.strike(files_.disk, kWal, wal_options(*identity), world_.rng.faults);
  counters_.add(fault);
  world_.note(Kind::kFault, static_cast<std::uint64_t>(number()), 0, 0, fault);
}

void SimNode::submit(Request request, Answer answer) {
  Caller& caller = request.caller;
  if (caller.token.empty() && caller.certificate_name.empty()) caller = kRootUser;
  if (world_.prints_notes()) answer = traced(world_, name(), request, std::move(answer));
  if (is_write(request.body) && traits_of(request.body).metric <= traits::kTxn) {
    answer = [open = open_writes_, then = std::move(answer)](Reply&& reply) mutable {
      open.reset();
      then(std::move(reply));
    };
  }
  std::shared_ptr<WritePipeline> pipeline = std::exchange(open_pipeline_, {}).lock();
  if (!options_.write_batches || !running() || !WritePipeline::suits(*machine(), request)) {
    return post([this, r = std::move(request), a = std::move(answer)](node::Machine& to) mutable {
      hand_over(to, std::move(r), std::move(a));
    });
  }
  const bool joins = pipeline != nullptr && pipeline->accepts(request);
  if (!joins) pipeline = std::make_shared<WritePipeline>();
  pipeline->add({std::move(request), std::move(answer)});
  open_pipeline_ = pipeline;
  if (!joins) post([this, pipeline](node::Machine& to) { hand_over(to, *pipeline); });
}

void SimNode::hand_over(node::Machine& machine, Request request, Answer answer) {
  if (number() % 2 == 1 && run_in_batch(machine, request, answer)) {
    return counters_.add("batched command");
  }
  if (number() % 2 == 1 && !request.follows_write) {
    answer = repeating_in_batch(machine, request, std::move(answer),
                                [this] { counters_.add("batched CP read"); });
  }
  submit_with_probe(world_, counters_, machine, std::move(request), std::move(answer));
}

// An answer can submit another request, or stop the node.
void SimNode::hand_over(node::Machine& machine, WritePipeline& pipeline) {
  if (open_pipeline_.lock().get() == &pipeline) open_pipeline_.reset();
  for (const std::uint64_t began_in = life(); life() == began_in && !pipeline.empty();) {
    if (const std::size_t taken = pipeline.propose(machine); taken > 0) {
      counters_.add(taken > 1 ? "batch of several CP writes" : "batch of one CP write");
    } else {
      WritePipeline::Call call = pipeline.take_first();
      hand_over(machine, std::move(call.request), std::move(call.answer));
    }
  }
}

std::optional<Micros> SimNode::turn_delay() {
  if (turn_scheduled() || in_turn_) return std::nullopt;
  return world_.rng.nodes.between(1, world_.now() < slow_until_ ? slow_by_ : 60);
}

void SimNode::turn() {
  if (dying_) return;
  in_turn_ = true;
  machine()->begin_turn(clock(self().wall_offset));
  shorten_ap_slices();
  end_slow_listings();
  if (options_.cold_rows) run_page_cache();
  if (has_ap_job(*machine())) counters_.add(idle() ? "AP job resumed" : "input during an AP job");
  take_inbox(options_.turn_max);
  if (!idle()) counters_.add("turn left work waiting");
  for (const auto& [peer, at] : clock_measured_at_) {
    if (world_.now() - at >= kSecond) measure_clock(peer);
  }
  take_tick();
  machine()->end_turn();
  store_version();
  store_bootstrap();
  in_turn_ = false;
  check_enforced_rules();
  observer_.turned(number());
  if (running() && !stopping_ && machine()->lifecycle().must_exit()) {
    counters_.add("exited by its lifecycle");
    stop_cleanly([] {});
  }
  if (!idle()) wake();
  if (running() && has_ap_work(*machine())) wake_after(world_.rng.nodes.between(1, kApJobPauseMax));
}

// In a quarter of the schedules, even small AP jobs are suspended, each at a random point.
void SimNode::shorten_ap_slices() {
  if (xxh3("short slices", world_.seed()) % 4 != 0) return;
  for (const node::ReplicationGroup& group : machine()->groups().all()) {
    if (ap::Engine* engine = group.ap()) engine->set_first_slice(1 + world_.rng.nodes.below(24));
  }
}

// Listing one key per tick takes over ten seconds once the data has grown. Like a fault, that
// slowdown ends, here for the disks that are replaced long after the heal.
void SimNode::end_slow_listings() {
  if (!options_.replace || world_.now() < options_.chaos + 10 * kSecond) return;
  for (const node::ReplicationGroup& group : machine()->groups().all()) {
    if (ap::Engine* engine = group.ap()) engine->set_sync_list_keys(kSyncListKeys);
  }
}

void SimNode::run_page_cache() {
  for (const node::ReplicationGroup& group : machine()->groups().all()) {
    auto& backend = static_cast<MemoryBase&>(group.store->base());
    if (backend.is_loading() && world_.rng.nodes.chance(0.7)) {
      counters_.add("cold rows loaded");
      backend.finish_loads();
    }
    if (world_.rng.nodes.chance(0.02)) backend.evict();
  }
}

// Holds across crashes, damage and empty disks.
void SimNode::check_enforced_rules() {
  const node::AccessGate& access = machine()->access();
  if (!options_.auth || options_.mode != Mode::kCp || machine()->log()->is_witness() ||
      access.local_refusal({Mode::kAp, false}, {})) {
    return;
  }
  if (access.rules().revision() < enforced_revision_) {
    world_.fail("auth", name() + " enforces older users and roles than before");
  }
  if (access.rules().enabled()) enforced_revision_ = access.rules().revision();
}

void SimNode::measure_clock(int peer) {
  const SimMember& other = members_[static_cast<std::size_t>(peer)];
  clock_measured_at_[peer] = world_.now();
  machine()->peer_clock(other.id, {other.wall_offset - self().wall_offset, options_.delay_max});
}

void SimNode::deliver(int from, node::PeerMessage message) {
  post(
      [this, from, m = std::move(message)](node::Machine& machine) mutable {
        world_.note(Kind::kDeliver, static_cast<std::uint64_t>(from),
                    static_cast<std::uint64_t>(number()));
        const SimMember& sender = members_[static_cast<std::size_t>(from)];
        if (sender.versions.active > machine.versions().active) {
          machine.peer_versions(sender.id, sender.versions);
        }
        if (compatible(sender.versions, machine.versions())) {
          machine.receive(sender.id, std::move(m));
        }
      },
      from);
}

PeerGreeting SimNode::greeting() const {
  return {id(),
          name(),
          machine()->config().engine.node,
          address(),
          machine()->lifecycle().formed(),
          machine()->greeting()};
}

net::Hello SimNode::hello() const {
  net::Hello hello;
  hello.cluster = identity_.cluster;
  hello.name = name();
  for (const node::ConfiguredMember& member : plan_.config.members) {
    hello.members.push_back({member.name, capstan::to_text(member.peer)});
  }
  return hello;
}

PeerVerdict SimNode::verdict_on(const SimNode& other) const {
  if (identity_.cluster != other.identity_.cluster) {
    PeerGreeting stranger = other.greeting();
    stranger.other_cluster = true;
    stranger.purpose = PeerGreeting::Purpose::kMismatch;
    if (!other.lists_only_itself) machine()->admit(stranger, nullptr, clock(self().wall_offset));
    return {PeerVerdict::Kind::kRefuse, *net::mismatch(hello(), other.hello())};
  }
  std::optional<LiveLink> existing;
  const Now now = clock(self().wall_offset);
  for (const auto& [peer, its] : links_) {
    if (its.member != other.id() || peer == other.number()) continue;
    // A link that is up answers the transport's ping.
    existing = {its, net_->linked(number(), peer) ? now.monotonic : 0};
  }
  return machine()->admit(other.greeting(), existing ? &*existing : nullptr, now);
}

// The network reports a connection to both ends at once. The second end starts the handshake.
void SimNode::link_up(int peer) {
  dialled_.insert(peer);
  SimNode& other = *members_[static_cast<std::size_t>(peer)].node;
  if (other.dialled_.contains(number())) shake_hands(other);
}

void SimNode::shake_hands(SimNode& other) {
  if (id() == other.id()) return;  // no node dials itself
  const bool meets = may_meet(other) && other.may_meet(*this);
  bool accepted = meets;
  for (const auto& [judge, judged] : {std::pair{this, &other}, std::pair{&other, this}}) {
    if (!meets) break;
    PeerVerdict verdict = judge->verdict_on(*judged);
    accepted = accepted && verdict.kind == PeerVerdict::Kind::kAccept;
    if (verdict.kind != PeerVerdict::Kind::kRefuse) continue;
    counters_.add("handshake refused");
    verdict.refusal.data = judge->machine()->lifecycle().stored_data();
    verdict.refusal.lifecycle = judge->machine()->greeting();
    if (judge->is_foreign() != judged->is_foreign()) {
      counters_.add("stranger refused");
      if (!judged->dials(*judge)) continue;
    }
    world_.note(Kind::kText, static_cast<std::uint64_t>(judge->number()), 0, 0,
                verdict.refusal.text);
    judged->post([by = judge->id(), why = std::move(verdict.refusal)](
                     node::Machine& machine) { machine.peer_refused(by, true, why); },
                 judge->number());
  }
  if (accepted) {
    open_link(other);
    return other.open_link(*this);
  }
  const std::uint64_t connection = net_->connection(number(), other.number());
  world_.after(kRedialInterval, [this, &other, connection] {
    const bool same = net_->connection(number(), other.number()) == connection;
    if (same && net_->linked(number(), other.number())) shake_hands(other);
  });
}

void SimNode::open_link(const SimNode& other) {
  const int peer = other.number();
  // The link of an earlier process of this member ends first.
  for (const auto& [earlier, its] : std::map(links_)) {
    if (its.member == other.id()) link_down(earlier);
  }
  links_[peer] = other.greeting();
  linked_life_ = life();
  has_met_foreign_node_ = has_met_foreign_node_ || other.is_foreign() != is_foreign();
  post(
      [this, peer, greeting = links_[peer]](node::Machine& machine) {
        const SimMember& who = members_[static_cast<std::size_t>(peer)];
        if (options_.members) machine.describes_itself(who.id, who.name, {"http://" + who.name});
        machine.peer_versions(who.id, who.versions);
        measure_clock(peer);
        machine.peer_connected(greeting);
      },
      peer);
}

void SimNode::link_down(int peer) {
  dialled_.erase(peer);
  const auto link = links_.extract(peer);
  if (!link) return;
  post(
      [this, peer, member = link.mapped().member](node::Machine& machine) {
        clock_measured_at_.erase(peer);
        machine.peer_disconnected(member);
      },
      peer);
}

std::optional<int> SimNode::link_to(MemberId peer) const {
  const auto link =
      std::ranges::find_if(links_, [peer](const auto& each) { return each.second.member == peer; });
  return link != links_.end() ? std::optional(link->first) : std::nullopt;
}

void SimNode::send(MemberId to, node::PeerMessage message) {
  if (const auto link = link_to(to)) return net_->send(number(), *link, std::move(message));
  counters_.add("message without link");
}

StreamState SimNode::stream(MemberId peer, StreamId id) const {
  const auto link = link_to(peer);
  return link ? net_->shaped().stream(number(), *link, id) : StreamState();
}

void SimNode::cancel(MemberId peer, StreamId id) {
  if (const auto link = link_to(peer)) net_->shaped().cancel(number(), *link, id);
}

InboundTraffic SimNode::inbound() const { return net_->shaped().inbound(number()); }

}  // namespace capstan::sim
