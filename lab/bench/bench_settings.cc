#include "lab/bench/bench_settings.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <random>
#include <sstream>
#include <tuple>

#include "core/util/shell_word.h"
#include "lab/bench/bench_app.h"
#include "lab/bench/bench_requests.h"
#include "lab/report/formatted.h"
#include "lab/run/user_input.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

// Fills the settings in steps. Keeps the first error.
class BenchFlags {
 public:
  explicit BenchFlags(const node::Parsed& flags) : flags_(flags), compare_(flags.on("compare")) {}

  node::Checked<BenchSettings> read() && {
    if (!flags_.words.empty()) reject(unexpected_argument(flags_));
    if (compare_) {
      forbid({"endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user", "password"},
             "cannot be used with --compare.");
      if (!flags_.has("app"))
        forbid({"every"}, "cannot be used with --compare, except with --app.");
      read_peers();
      read_loads();
    } else {
      forbid({"against", "nodes", "durability", "repeat", "quick", "out", "loads", "grow", "idle",
              "modes", "serve-flags"},
             "requires --compare.");
      read_endpoints();
    }
    read_load();
    read_app();
    if (compare_) read_growth();
    read_topology();
    if (flags_.has("workload")) read_workload();
    read_protocol();
    if (compare_) {
      read_systems();
      read_schedule();
      name_reports();
    } else if (!error_) {
      read_credentials();
    }
    if (error_) return node::wrong(flags_.with_sources(*error_));
    return std::move(settings_);
  }

 private:
  void reject(const std::string& message) {
    if (!error_) error_ = message;
  }
  void expect(std::string_view name, std::string_view accepted) {
    reject(flags_.invalid(name, accepted).sentence);
  }
  // Variables such as CAPSTAN_ENDPOINTS are meant for other commands too, so only flags count.
  void forbid(std::initializer_list<std::string> names, const std::string& why) {
    for (const std::string& name : names) {
      if (flags_.source(name) == node::Source::kFlag) reject("--" + name + ' ' + why);
    }
  }
  std::uint32_t bounded(std::string_view name, std::int64_t low, std::int64_t high) {
    const std::int64_t value = flags_.number(name);
    if (value < low || value > high)
      expect(name, std::to_string(low) + " to " + std::to_string(high));
    return static_cast<std::uint32_t>(std::clamp(value, low, high));
  }
  std::vector<std::string> list(std::string_view name) const {
    std::istringstream text(flags_.text(name) + ',');
    std::vector<std::string> items;
    for (std::string item; std::getline(text, item, ',');) items.push_back(item);
    return items;
  }
  bool against(const std::string& store) const {
    return std::ranges::count(peers_, store, &BenchPeer::store) > 0;
  }
  bool against_resp() const { return against("redis") || against("valkey"); }
  std::vector<BenchOperation> operations() const {
    std::vector<BenchOperation> all{plan_.operation};
    for (const BenchLoad& load : settings_.loads) all.push_back(load.operation);
    return all;
  }

  void read_endpoints();
  void read_peers();
  void read_loads();
  void read_load();
  void read_app();
  void read_app_data(const BenchAppType& app);
  void read_growth();
  void read_topology();
  void read_workload();
  void read_protocol();
  void read_credentials();
  std::vector<std::string> read_serve_flags();
  void read_systems();
  void read_schedule();
  void name_reports();

  const node::Parsed& flags_;
  const bool compare_;
  BenchSettings settings_;
  BenchPlan& plan_ = settings_.plan;
  std::vector<BenchPeer> peers_;
  std::optional<std::string> error_;
};

void BenchFlags::read_endpoints() {
  for (const std::string& item : list("endpoints")) {
    const auto at = endpoint_from_flags(flags_, item, "HOST:PORT[,...]");
    if (!at) return reject(at.error().sentence);
    plan_.endpoints.push_back(*at);
    if (at->tls) plan_.tls = at->tls;
  }
}

void BenchFlags::read_peers() {
  if (!flags_.has("against")) return;
  for (const std::string& item : list("against")) {
    const std::optional<BenchPeer> peer = BenchPeer::parse(item);
    if (!peer)
      return expect("against", "etcd, redis, valkey or capstan, each with an optional =PROGRAM");
    peers_.push_back(*peer);
  }
}

void BenchFlags::read_loads() {
  if (!flags_.has("loads")) return;
  forbid({"op", "clients", "inflight", "rate", "workload"}, "cannot be used with --loads.");
  for (const std::string& item : list("loads")) {
    const std::optional<BenchLoad> load = parse_bench_load(item);
    if (!load) {
      return expect("loads", "items such as put:16x64, with " + std::string(kBenchOperationWords) +
                                 ", two numbers from 1 to " + std::to_string(kBenchClientsMax) +
                                 " and a product of at most " + std::to_string(kOpenRequestsMax));
    }
    settings_.loads.push_back(*load);
  }
}

void BenchFlags::read_load() {
  if (!take_word(kBenchOperations, flags_.text("op"), plan_.operation))
    expect("op", kBenchOperationWords);
  const std::string levels = flags_.text("consistency");
  plan_.serializable = levels == "s";
  if (const auto parsed = parse_consistency(levels)) {
    plan_.consistency = *parsed;
  } else if (levels != "l" && levels != "s") {
    expect("consistency", "l (linearizable) or s (serializable), or levels such as quorum");
  }
  plan_.get_percent = static_cast<int>(bounded("get-percent", 0, 100));
  plan_.clients = bounded("clients", 1, kBenchClientsMax);
  plan_.inflight = bounded("inflight", 1, kBenchInflightMax);
  plan_.rate = bounded("rate", compare_ && flags_.has("rate") ? 1 : 0, 10'000'000);
  plan_.keys = bounded("keys", 1, 1'000'000'000);
  plan_.key_bytes = bounded("key-bytes", 1, 60'000);
  plan_.value_bytes = bounded("value-bytes", flags_.has("app") ? kAppValueBytesMin : 0, 1'500'000);
  plan_.duration = flags_.micros("duration");
  plan_.warmup = flags_.micros("warmup");
  if (plan_.duration <= 0) expect("duration", "a positive duration");
  plan_.preload = flags_.on("preload");
  plan_.seed = static_cast<std::uint64_t>(flags_.number("seed"));
  settings_.leader = flags_.on("leader") || against_resp();
  settings_.json = flags_.on("json");
  if (flags_.has("app")) {
    if (!flags_.has("clients")) plan_.clients = 16;
    if (!flags_.has("inflight")) plan_.inflight = 16;
  } else if (compare_) {
    if (!flags_.has("clients")) plan_.clients = 16;
    if (!flags_.has("inflight")) plan_.inflight = 64;
    if (!flags_.has("keys") && settings_.loads.empty()) plan_.keys = 10'000;
    if (!flags_.has("rate")) plan_.rate = 1000;
    if (!flags_.has("preload")) {
      plan_.preload = plan_.operation != BenchOperation::kPut || !settings_.loads.empty();
    }
  } else {
    plan_.part = flags_.micros("every");
    settings_.expects_errors = plan_.part > 0;
  }
  if (std::uint64_t{plan_.clients} * plan_.inflight > kOpenRequestsMax) {
    reject("--clients times --inflight must not exceed " + std::to_string(kOpenRequestsMax) + '.');
  }
  if (flags_.has("scenario") && flags_.text("scenario") != "none")
    expect("scenario", "none; capstan compare injects faults");
  if (flags_.has("get-percent") && !flags_.has("app") &&
      std::ranges::count(operations(), BenchOperation::kMixed) == 0) {
    settings_.warnings.emplace_back("--get-percent has no effect without --op=mixed.");
  }
  if (std::to_string(plan_.keys - 1).size() > plan_.key_bytes) {
    settings_.warnings.push_back("--key-bytes allows only 1" + std::string(plan_.key_bytes, '0') +
                                 " distinct keys.");
  }
}

void BenchFlags::read_app() {
  if (!flags_.has("app")) return forbid({"session-ttl", "key-prefix"}, "requires --app.");
  forbid({"op", "workload", "loads", "grow", "key-bytes", "preload", "scenario"},
         "cannot be used with --app.");
  const auto* const app = std::ranges::find(kBenchApps, flags_.text("app"), &BenchAppType::name);
  if (app == std::end(kBenchApps))
    return expect("app", "sessions, queue, leaderboard or kubernetes");
  plan_.app = *app;
  read_app_data(**app);
  if (plan_.serializable) reject("--consistency=s cannot be used with --app.");
  if (compare_) settings_.leader = settings_.topology.compacts = true;
  if (plan_.endpoints.size() > 1 && !settings_.leader) {
    reject("--app requires one endpoint or --leader, because it checks the replies of one node.");
  }
  plan_.cleans_up = !compare_;
  if (!flags_.has("duration")) plan_.duration = (flags_.on("quick") ? 3 : 60) * kSecond;
  plan_.part = flags_.has("every") ? flags_.micros("every") : (plan_.duration + 9) / 10;
}

void BenchFlags::read_app_data(const BenchAppType& app) {
  const std::string unused = "cannot be used with --app=" + std::string(app.name) + '.';
  if (!app.get_percent) forbid({"get-percent"}, unused);
  if (!app.value_bytes) forbid({"value-bytes"}, unused);
  if (!app.expires) forbid({"session-ttl"}, unused);
  if (!flags_.has("get-percent")) plan_.get_percent = app.get_percent.value_or(0);
  if (!flags_.has("value-bytes")) plan_.value_bytes = app.value_bytes.value_or(0);
  plan_.ttl = flags_.micros("session-ttl");
  if (plan_.ttl < kMillisecond || plan_.ttl > kSecond * 3600 * 24)
    expect("session-ttl", "1ms to 24h");
  plan_.keys = bounded("keys", 1, kAppKeysMax);
  const std::uint64_t open = std::uint64_t{plan_.clients} * plan_.inflight;
  if (app.reserves_records && plan_.keys < open) {
    expect("keys", "at least " + std::to_string(open) + ", which is --clients times --inflight");
  }
  plan_.prefix = flags_.text("key-prefix") + formatted("%08x/", std::random_device()());
}

void BenchFlags::read_growth() {
  plan_.grow = flags_.on("grow");
  if (!plan_.grow) return forbid({"idle"}, "requires --grow.");
  forbid(
      {"loads", "op", "rate", "workload", "duration", "warmup", "preload", "quick", "consistency"},
      "cannot be used with --grow.");
  plan_.operation = BenchOperation::kPut;
  plan_.preload = false;
  plan_.keys = flags_.has("keys") ? bounded("keys", kGrowthParts, 1'000'000'000) : 2'500'000;
  if (plan_.keys > growth_keys_max(plan_.key_bytes)) {
    reject("--key-bytes allows --grow only " + std::to_string(growth_keys_max(plan_.key_bytes)) +
           " keys. Raise --key-bytes or lower --keys.");
  }
  settings_.idle = flags_.micros("idle");
  if (settings_.idle < 0) expect("idle", "a duration of 0 or more");
}

void BenchFlags::read_topology() {
  BenchTopology& topology = settings_.topology;
  topology.nodes = compare_ ? bounded("nodes", 1, kLabNodesMax)
                            : static_cast<std::uint32_t>(plan_.endpoints.size());
  if (!take_word(kDurabilityWords, flags_.text("durability"), topology.durability))
    expect("durability", "sync, interval or none");
  topology.links.rtt = flags_.micros("rtt");
  if (topology.links.rtt < 0 || topology.links.rtt > kRttMax)
    expect("rtt", "0 to " + flag_duration(kRttMax));
  if (topology.links.rtt > 0 && !compare_) reject("--rtt requires --compare.");
}

void BenchFlags::read_workload() {
  forbid({"op", "get-percent", "key-bytes"}, "cannot be used with --workload.");
  const std::string source = flags_.text("workload");
  Result<Workload> loaded = load_workload(source);
  if (!loaded) return reject(loaded.error().context);
  Workload& workload = plan_.workload.emplace(std::move(*loaded));
  if (!workload.script.empty()) return reject(source + ": a script requires capstan compare.");
  if (!workload.leader.empty())
    return reject(workload.leader_origin + ": leader requires capstan compare.");
  if (workload.client != ClientPolicy())
    return reject(source + ": [client] requires capstan compare.");
  bool has_invariant = false;
  for (Dataset& data : workload.data) {
    if (flags_.has("keys")) data.keys = plan_.keys;
    if (flags_.has("value-bytes")) data.value_bytes = {plan_.value_bytes, plan_.value_bytes};
    has_invariant = has_invariant || data.invariant;
  }
  if ((has_invariant || !workload.faults.empty()) && !flags_.has("scenario")) {
    reject((workload.faults.empty() ? source : workload.faults.front().origin) +
           ": faults and invariants require capstan compare; add --scenario=none to measure the "
           "workload without them.");
  }
  BenchTopology& topology = settings_.topology;
  if (!flags_.has("rtt")) topology.links = workload.links;
  if (compare_) {
    if (workload.nodes && !flags_.has("nodes")) topology.nodes = *workload.nodes;
  } else if (topology.links.longest() > 0) {
    reject(source + ": [network] requires --compare; add --rtt=0 to run without it.");
  } else if (workload.nodes && *workload.nodes != topology.nodes) {
    reject(source + ": nodes = " + std::to_string(*workload.nodes) +
           " requires --compare or as many --endpoints.");
  }
  if (workload.rate && !flags_.has("rate"))
    plan_.rate = std::uint64_t{*workload.rate} * topology.nodes;
  if (workload.duration && !flags_.has("duration")) plan_.duration = *workload.duration;
  if (!flags_.has("preload")) plan_.preload = true;
}

void BenchFlags::read_protocol() {
  if (!plan_.consistency.empty() && (against("etcd") || against_resp())) {
    reject("--consistency=" + to_text(plan_.consistency) +
           " cannot be used with etcd, Redis or Valkey; use --serve-flags=--consistency=LEVEL.");
  }
  std::string needs_grpc = plan_.serializable ? "--consistency=s" : "", needs_resp;
  for (const Dataset& data : plan_.workload ? plan_.workload->data : std::vector<Dataset>()) {
    const std::string type = "the type " + std::string(to_text(data.type));
    if (data.weight(WorkloadAction::kScan) > 0 && needs_grpc.empty())
      needs_grpc = "the operation scan";
    if (data.type != ValueType::kRegister) needs_resp = type;
    if (against_resp() && (data.type == ValueType::kBounded || data.type == ValueType::kSiblings)) {
      reject("Redis does not support " + type + '.');
    }
  }
  for (const BenchOperation operation : operations()) {
    if (requires_resp(operation)) needs_resp = "the operation " + std::string(to_text(operation));
  }
  if (plan_.app != nullptr) {
    (plan_.app->protocol == BenchProtocol::kResp ? needs_resp : needs_grpc) =
        "--app=" + bench_load_name(plan_);
  }
  if (flags_.has("protocol")) {
    const bool resp = flags_.text("protocol") == "resp";
    if (!resp && flags_.text("protocol") != "grpc") expect("protocol", "grpc or resp");
    (resp ? needs_resp : needs_grpc) = "--protocol=" + flags_.text("protocol");
  }
  // With both peers, read_systems() measures AP over both protocols.
  if (against_resp() && (!against("etcd") || !needs_grpc.empty())) {
    needs_resp = against("redis") ? "--against=redis" : "--against=valkey";
  }
  if (against("etcd") && needs_grpc.empty()) needs_grpc = "--against=etcd";
  if (needs_resp.empty()) return;
  plan_.protocol = needs_grpc.empty() ? BenchProtocol::kResp : BenchProtocol::kBoth;
  // Only Capstan serves both protocols, and only its gRPC reads can be serializable.
  const bool one_protocol =
      flags_.has("protocol") || against("etcd") || against_resp() || plan_.serializable;
  if (plan_.protocol == BenchProtocol::kBoth && one_protocol) {
    reject(needs_grpc + " requires gRPC, but " + needs_resp + " requires RESP.");
  }
}

void BenchFlags::read_credentials() {
  if (plan_.tls && plan_.protocol != BenchProtocol::kResp) {
    const auto grpc = node::client_tls(flags_, "h2");
    if (!grpc) return reject(grpc.error().sentence);
    plan_.tls = *grpc;
  }
  if (!flags_.has("user")) return forbid({"password"}, "requires --user.");
  std::tie(plan_.user, plan_.password) = login_from_flags(flags_);
  if (plan_.user.empty())
    return reject("--user requires a name; the default user of Redis is \"default\".");
}

std::vector<std::string> BenchFlags::read_serve_flags() {
  if (!flags_.has("serve-flags")) return {};
  std::vector<std::string> items = list("serve-flags");
  for (const std::string& item : items) {
    if (!item.starts_with("--"))
      expect("serve-flags", "flags such as --NAME=VALUE, separated by commas");
    const std::string name = item.substr(0, item.find('='));
    for (const char* own :
         {"--mode", "--name", "--data-dir", "--listen", "--join", "--durability"}) {
      if (name == own)
        reject("--serve-flags cannot contain " + name + ", which the benchmark sets.");
    }
  }
  return items;
}

void BenchFlags::read_systems() {
  const BenchTopology& topology = settings_.topology;
  const bool delayed = topology.links.longest() > 0;
  if (delayed && topology.nodes == 1) reject("link latency requires at least two nodes.");
  if (delayed && (against("etcd") || against_resp()))
    reject("--against requires --rtt=0, because only Capstan's links can be delayed.");
  if (against("etcd") && topology.durability != Durability::kSync)
    reject("--against=etcd requires --durability=sync.");
  const bool sweeps = !plan_.grow && settings_.loads.empty() && plan_.app == nullptr;
  if (sweeps) forbid({"modes"}, "requires --loads or --grow or --app.");
  std::vector<std::string> modes = sweeps ? std::vector<std::string>{"cp", "ap"} : list("modes");
  if (plan_.app != nullptr && plan_.app->requires_cp) {
    if (flags_.has("modes") && flags_.text("modes") != "cp")
      expect("modes", "cp, because AP mode refuses conditional writes");
    modes = {"cp"};
  }
  const bool cp = std::ranges::count(modes, "cp") > 0, ap = std::ranges::count(modes, "ap") > 0;
  if (modes.size() != (cp && ap ? 2 : 1) || !(cp || ap)) expect("modes", "cp, ap or cp,ap");

  const auto add = [this](BenchSystem system, const BenchPeer& source) {
    const Result<std::string> program = source.find_program();
    if (!program) return reject(program.error().context);
    system.program = *program;
    settings_.systems.push_back(std::move(system));
  };
  const std::vector<std::string> serve_flags = read_serve_flags();
  const auto add_builds = [&](const std::string& name, BenchStore store, BenchProtocol protocol) {
    add({.name = name, .store = store, .protocol = protocol, .serve_flags = serve_flags},
        {"capstan"});
    for (const BenchPeer& peer : peers_) {
      if (peer.store == "capstan") add({"baseline " + name, store, protocol, true}, peer);
    }
  };
  if (cp) add_builds("CP", BenchStore::kCp, plan_.protocol);
  if (ap) add_builds("AP", BenchStore::kAp, plan_.protocol);
  for (const BenchPeer& peer : peers_) {
    if (peer.store == "etcd") add({"etcd", BenchStore::kEtcd, BenchProtocol::kGrpc, true}, peer);
  }
  if (against("etcd") && against_resp()) {
    add_builds(ap ? "AP (RESP)" : "CP (RESP)", ap ? BenchStore::kAp : BenchStore::kCp,
               BenchProtocol::kResp);
  }
  for (const BenchPeer& peer : peers_) {
    if (peer.store != "redis" && peer.store != "valkey") continue;
    add({peer.store == "redis" ? "Redis" : "Valkey", BenchStore::kRedis, BenchProtocol::kResp,
         true},
        peer);
  }
}

void BenchFlags::read_schedule() {
  const bool quick = flags_.on("quick");
  settings_.repeat = bounded("repeat", 1, 100);
  if (plan_.app != nullptr) return;
  if (plan_.grow || !settings_.loads.empty()) {
    plan_.rate = 0;
    if (!flags_.has("duration")) plan_.duration = (quick ? 500 : 2000) * kMillisecond;
    if (!flags_.has("warmup")) {
      plan_.warmup =
          std::max((quick ? 200 : 500) * kMillisecond, 3 * settings_.topology.links.longest());
    }
    if (plan_.grow) plan_.warmup = 0;
    return;
  }
  settings_.sweep = quick ? std::vector{30, 70} : std::vector{10, 25, 50, 75, 90};
  // A quick round allows one second to start each cluster.
  const Micros step = quick ? std::max<Micros>(14 - std::ssize(settings_.systems), 7) * kSecond /
                                  settings_.measurements_per_round()
                            : 4 * kSecond;
  const Micros quarter = step / 4 / kMillisecond * kMillisecond;
  const bool file_has_duration = plan_.workload && plan_.workload->duration;
  if (!flags_.has("duration") && (quick || !file_has_duration)) plan_.duration = 3 * quarter;
  // Enough open requests for about 100,000 writes per second at two round trips each.
  const Micros open = settings_.topology.links.longest() / 5 / plan_.clients;
  if (!flags_.has("inflight") && open > plan_.inflight) {
    plan_.inflight = static_cast<std::uint32_t>(std::min<Micros>(open, 1024));
  }
  // Replies must flow before the measurement starts, and a CP write takes up to two round trips.
  if (!flags_.has("warmup"))
    plan_.warmup = std::max(quarter, 3 * settings_.topology.links.longest());
}

// Runs with different flags get different file names.
void BenchFlags::name_reports() {
  std::string stem = "bench";
  settings_.command = "capstan bench --compare";
  for (const std::string name :
       {"app",       "session-ttl", "key-prefix",  "grow",       "loads",    "modes",    "workload",
        "op",        "against",     "rtt",         "durability", "nodes",    "protocol", "leader",
        "scenario",  "get-percent", "consistency", "clients",    "inflight", "rate",     "keys",
        "key-bytes", "value-bytes", "preload",     "duration",   "warmup",   "seed",     "repeat",
        "quick",     "idle",        "serve-flags", "every"}) {
    if (!flags_.has(name) || (name == "every" && plan_.app == nullptr)) continue;
    const bool bare =
        std::ranges::find(bench_options(), name, &Option::name)->kind == OptionKind::kSwitch &&
        flags_.on(name);
    const std::string value = flags_.text(name);
    const std::string flag =
        bare ? name : name + '=' + (value.contains(' ') ? '\'' + value + '\'' : value);
    settings_.command += " --" + (bare ? name : name + '=' + quoted_for_shell(value));
    stem += '-' + (name == "workload" || name == "op" ? bench_load_name(plan_) : flag);
  }
  std::ranges::replace_if(stem, [](unsigned char c) { return std::isalnum(c) == 0; }, '-');
  if (flags_.text("out").empty()) expect("out", "a directory");
  if (stem.size() > 240)
    stem = stem.substr(0, 219) + '-' + std::to_string(std::hash<std::string>()(stem));
  settings_.report_stem = std::filesystem::path(flags_.text("out")) / stem;
}

}  // namespace

node::Checked<BenchSettings> read_bench_settings(const node::Parsed& flags) {
  return BenchFlags(flags).read();
}

std::string bench_load_name(const BenchPlan& plan) {
  if (plan.app != nullptr) return std::string(plan.app->name);
  return plan.workload ? plan.workload->name : std::string(to_text(plan.operation));
}

std::string bench_data_text(const BenchPlan& plan) {
  if (plan.app != nullptr) {
    return std::to_string(plan.keys) + " keys" +
           (plan.app->value_bytes ? ", " + std::to_string(plan.value_bytes) + " B values" : "") +
           (plan.app->get_percent ? ", " + std::to_string(plan.get_percent) + "% reads" : "") +
           (plan.app->expires ? ", TTL " + flag_duration(plan.ttl) : "");
  }
  if (!plan.workload) {
    return std::to_string(plan.keys) + " keys of " + std::to_string(plan.key_bytes) + " B, " +
           std::to_string(plan.value_bytes) + " B values";
  }
  std::vector<std::string> parts;
  parts.reserve(plan.workload->data.size());
  for (const Dataset& data : plan.workload->data) {
    parts.push_back(std::to_string(data.keys) + ' ' + std::string(to_text(data.type)) + " keys");
  }
  return node::listed(parts);
}

}  // namespace capstan::lab
