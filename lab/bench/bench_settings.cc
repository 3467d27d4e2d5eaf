#include "lab/bench/bench_settings.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <sstream>

#include "lab/run/user_input.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kBenchOptions[] = {
    {"endpoints", OptionKind::kText, "HOST:PORT,...", "127.0.0.1:2379", "",
     "endpoints to spread connections over; https:// enables TLS"},
    {"cacert", OptionKind::kText, "FILE", "", "", "CA certificates in PEM (default: system CAs)"},
    {"cert", OptionKind::kText, "FILE", "", "", "TLS client certificate"},
    {"key", OptionKind::kText, "FILE", "", "", "private key for --cert"},
    {"insecure-skip-tls-verify", OptionKind::kSwitch, "", "", "",
     "do not verify server certificates (insecure)"},
    {"leader", OptionKind::kSwitch, "", "", "", "send only to the leader"},
    {"op", OptionKind::kText, "put|get|mixed", "put", "", "request type"},
    {"get-percent", OptionKind::kNumber, "N", "50", "", "percentage of gets in --op=mixed"},
    {"consistency", OptionKind::kText, "l|s", "l", "",
     "linearizable or serializable (local) reads"},
    {"clients", OptionKind::kNumber, "N", "64", "", "number of connections"},
    {"inflight", OptionKind::kNumber, "N", "1", "", "open requests per connection"},
    {"rate", OptionKind::kNumber, "N", "0", "", "total requests per second; 0: closed loop"},
    {"keys", OptionKind::kNumber, "N", "100000", "", "number of distinct keys"},
    {"key-bytes", OptionKind::kBytes, "SIZE", "16", "", "key size"},
    {"value-bytes", OptionKind::kBytes, "SIZE", "256", "", "value size"},
    {"duration", OptionKind::kDuration, "TIME", "5s", "s", "measurement time"},
    {"warmup", OptionKind::kDuration, "TIME", "1s", "s", "unmeasured warm-up time"},
    {"every", OptionKind::kDuration, "TIME", "0s", "s", "progress report interval; 0: off"},
    {"preload", OptionKind::kSwitch, "", "", "", "write every key once first"},
    {"seed", OptionKind::kNumber, "N", "1", "", "random seed"},
    {"json", OptionKind::kSwitch, "", "", "", "print JSON Lines"},
    {"protocol", OptionKind::kText, "grpc|resp", "", "",
     "client protocol (default: grpc, or resp if the run needs it)"},
    {"user", OptionKind::kText, "NAME[:PASSWORD]", "", "",
     "log in; prompts if no password is given"},
    {"password", OptionKind::kText, "PASSWORD", "", "", "password for --user"},
    {"workload", OptionKind::kText, "NAME", "", "",
     "ycsb-a to ycsb-f or a TOML file; preloads its keys"},
    {"scenario", OptionKind::kText, "none", "", "",
     "run a workload without its faults and invariants", "", false, node::kAnyCase},
    {"compare", OptionKind::kSwitch, "", "", "",
     "start and compare local clusters; the flags below need it"},
    {"against", OptionKind::kText, "STORE,...", "", "", "add etcd or redis; redis implies --leader",
     "", false, node::kAnyCase},
    {"nodes", OptionKind::kNumber, "N", "3", "", "nodes per cluster"},
    {"durability", OptionKind::kText, "sync|interval|none", "sync", "",
     "fsync policy of every store"},
    {"rtt", OptionKind::kDuration, "TIME", "0", "ms", "round-trip time between nodes"},
    {"repeat", OptionKind::kNumber, "N", "1", "", "alternating rounds; reports medians and ranges"},
    {"quick", OptionKind::kSwitch, "", "", "", "fewer and shorter measurements, about 15 s"},
    {"out", OptionKind::kText, "DIR", "out", "", "directory for the HTML, JSON and SVG reports"},
};

constexpr std::uint64_t kOpenRequestsMax = 1'000'000;

// Fills the settings in steps. Keeps the first error.
class BenchFlags {
 public:
  explicit BenchFlags(const node::Parsed& flags) : flags_(flags), compare_(flags.on("compare")) {}

  node::Checked<BenchSettings> read() && {
    if (!flags_.words.empty()) reject(unexpected_argument(flags_));
    if (compare_) {
      forbid({"endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user", "password",
              "every"},
             "cannot be used with --compare.");
    } else {
      forbid({"against", "nodes", "durability", "repeat", "quick", "out"}, "requires --compare.");
      read_endpoints();
    }
    read_load();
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
  std::ptrdiff_t choice(std::string_view name, std::initializer_list<std::string_view> words,
                        std::string_view accepted) {
    const auto* found = std::ranges::find(words, flags_.text(name));
    if (found != words.end()) return found - words.begin();
    expect(name, accepted);
    return 0;
  }
  std::vector<std::string> list(std::string_view name) const {
    std::istringstream text(flags_.text(name) + ',');
    std::vector<std::string> items;
    for (std::string item; std::getline(text, item, ',');) items.push_back(item);
    return items;
  }
  bool against(const std::string& store) const {
    return compare_ && std::ranges::count(list("against"), store) > 0;
  }

  void read_endpoints();
  void read_load();
  void read_topology();
  void read_workload();
  void read_protocol();
  void read_credentials();
  void read_systems();
  void read_schedule();
  void name_reports();

  const node::Parsed& flags_;
  const bool compare_;
  BenchSettings settings_;
  BenchPlan& plan_ = settings_.plan;
  std::optional<std::string> error_;
};

void BenchFlags::read_endpoints() {
  for (const std::string& item : list("endpoints")) {
    const auto at = node::endpoint_of(item, node::asks_for_tls(flags_));
    if (!at) return expect("endpoints", "HOST:PORT[,...]");
    plan_.endpoints.push_back({at->host, static_cast<std::uint16_t>(at->port), at->tls});
  }
}

void BenchFlags::read_load() {
  plan_.operation =
      static_cast<BenchOperation>(choice("op", {"put", "get", "mixed"}, "put, get or mixed"));
  plan_.serializable =
      choice("consistency", {"l", "s"}, "l (linearizable) or s (serializable)") == 1;
  plan_.get_percent = static_cast<int>(bounded("get-percent", 0, 100));
  plan_.clients = bounded("clients", 1, 10'000);
  plan_.inflight = bounded("inflight", 1, 10'000);
  plan_.rate = bounded("rate", compare_ && flags_.has("rate") ? 1 : 0, 10'000'000);
  plan_.keys = bounded("keys", 1, 1'000'000'000);
  plan_.key_bytes = bounded("key-bytes", 1, 60'000);
  plan_.value_bytes = bounded("value-bytes", 0, 1'500'000);
  plan_.duration = flags_.micros("duration");
  plan_.warmup = flags_.micros("warmup");
  if (plan_.duration <= 0) expect("duration", "a positive duration");
  plan_.preload = flags_.on("preload");
  plan_.seed = static_cast<std::uint64_t>(flags_.number("seed"));
  settings_.leader = flags_.on("leader") || against("redis");
  settings_.json = flags_.on("json");
  if (compare_) {
    if (!flags_.has("clients")) plan_.clients = 16;
    if (!flags_.has("inflight")) plan_.inflight = 64;
    if (!flags_.has("keys")) plan_.keys = 10'000;
    if (!flags_.has("rate")) plan_.rate = 1000;
    if (!flags_.has("preload")) plan_.preload = plan_.operation != BenchOperation::kPut;
  } else {
    plan_.part = flags_.micros("every");
  }
  if (std::uint64_t{plan_.clients} * plan_.inflight > kOpenRequestsMax) {
    reject("--clients times --inflight must not exceed " + std::to_string(kOpenRequestsMax) + '.');
  }
  if (flags_.has("scenario")) choice("scenario", {"none"}, "none; capstan compare injects faults");
  if (flags_.has("get-percent") && plan_.operation != BenchOperation::kMixed) {
    settings_.warnings.emplace_back("--get-percent has no effect without --op=mixed.");
  }
  if (std::to_string(plan_.keys - 1).size() > plan_.key_bytes) {
    settings_.warnings.push_back("--key-bytes allows only 1" + std::string(plan_.key_bytes, '0') +
                                 " distinct keys.");
  }
}

void BenchFlags::read_topology() {
  BenchTopology& topology = settings_.topology;
  topology.nodes = compare_ ? bounded("nodes", 1, kLabNodesMax)
                            : static_cast<std::uint32_t>(plan_.endpoints.size());
  topology.durability = static_cast<Durability>(
      choice("durability", {"sync", "interval", "none"}, "sync, interval or none"));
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
  std::string needs_grpc = plan_.serializable ? "--consistency=s" : "", needs_resp;
  for (const Dataset& data : plan_.workload ? plan_.workload->data : std::vector<Dataset>()) {
    const std::string type = "the type " + std::string(to_text(data.type));
    if (data.weight(WorkloadAction::kScan) > 0 && needs_grpc.empty())
      needs_grpc = "the operation scan";
    if (data.type != ValueType::kRegister) needs_resp = type;
    if (against("redis") &&
        (data.type == ValueType::kBounded || data.type == ValueType::kSiblings)) {
      reject("Redis does not support " + type + '.');
    }
  }
  if (flags_.has("protocol")) {
    const bool resp = choice("protocol", {"grpc", "resp"}, "grpc or resp") == 1;
    (resp ? needs_resp : needs_grpc) = "--protocol=" + flags_.text("protocol");
  }
  // With both peers, read_systems() measures AP over both protocols.
  if (against("redis") && (!against("etcd") || !needs_grpc.empty())) needs_resp = "--against=redis";
  if (against("etcd") && needs_grpc.empty()) needs_grpc = "--against=etcd";
  if (needs_resp.empty()) return;
  plan_.protocol = needs_grpc.empty() ? BenchProtocol::kResp : BenchProtocol::kBoth;
  // Only Capstan serves both protocols, and only its gRPC reads can be serializable.
  const bool one_protocol = flags_.has("protocol") || flags_.has("against") || plan_.serializable;
  if (plan_.protocol == BenchProtocol::kBoth && one_protocol) {
    reject(needs_grpc + " requires gRPC, but " + needs_resp + " requires RESP.");
  }
}

void BenchFlags::read_credentials() {
  if (std::ranges::any_of(plan_.endpoints, &BenchEndpoint::tls)) {
    const auto grpc = node::client_tls(flags_, "h2"), gateway = node::client_tls(flags_);
    if (!grpc || !gateway) return reject((grpc ? gateway : grpc).error().sentence);
    plan_.tls = plan_.protocol == BenchProtocol::kResp ? *gateway : *grpc;
    settings_.gateway_tls = *gateway;
  }
  if (!flags_.has("user")) return forbid({"password"}, "requires --user.");
  const std::string user = flags_.text("user");
  const std::size_t colon = user.find(':');
  plan_.user = user.substr(0, colon);
  if (plan_.user.empty())
    return reject("--user requires a name; the default user of Redis is \"default\".");
  plan_.password = flags_.has("password")       ? flags_.text("password")
                   : colon != std::string::npos ? user.substr(colon + 1)
                                                : node::read_secret("Password for " + user + ": ");
}

void BenchFlags::read_systems() {
  const BenchTopology& topology = settings_.topology;
  std::vector<BenchSystem>& systems = settings_.systems;
  systems = {{"CP", BenchStore::kCp, plan_.protocol}, {"AP", BenchStore::kAp, plan_.protocol}};
  const bool delayed = topology.links.longest() > 0;
  if (delayed && topology.nodes == 1) reject("link latency requires at least two nodes.");
  if (!flags_.has("against")) return;
  for (const std::string& store : list("against")) {
    if (store != "etcd" && store != "redis") expect("against", "etcd, redis or etcd,redis");
  }
  if (delayed) reject("--against requires --rtt=0, because only Capstan's links can be delayed.");
  if (against("etcd")) {
    if (topology.durability != Durability::kSync)
      reject("--against=etcd requires --durability=sync.");
    systems.push_back({"etcd", BenchStore::kEtcd, BenchProtocol::kGrpc});
  }
  if (against("redis")) {
    if (against("etcd")) systems.push_back({"AP (RESP)", BenchStore::kAp, BenchProtocol::kResp});
    systems.push_back({"Redis", BenchStore::kRedis, BenchProtocol::kResp});
  }
  for (const BenchSystem& system : systems) {
    if (const auto program = server_program(system.store); !program)
      reject(program.error().context);
  }
}

void BenchFlags::read_schedule() {
  const bool quick = flags_.on("quick");
  settings_.repeat = bounded("repeat", 1, 100);
  settings_.sweep = quick ? std::vector{30, 70} : std::vector{10, 25, 50, 75, 90};
  // A quick round allows one second to start each cluster.
  const Micros step =
      quick ? (14 - std::ssize(settings_.systems)) * kSecond / settings_.measurements_per_round()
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
       {"workload", "op",     "against",  "rtt",         "durability",  "nodes",
        "protocol", "leader", "scenario", "get-percent", "consistency", "clients",
        "inflight", "rate",   "keys",     "key-bytes",   "value-bytes", "preload",
        "duration", "warmup", "seed",     "repeat",      "quick"}) {
    if (!flags_.has(name)) continue;
    const bool bare =
        std::ranges::find(kBenchOptions, name, &Option::name)->kind == OptionKind::kSwitch &&
        flags_.on(name);
    const std::string value = flags_.text(name);
    const std::string flag =
        bare ? name : name + '=' + (value.contains(' ') ? '\'' + value + '\'' : value);
    settings_.command += " --" + flag;
    stem += '-' + (name == "workload" || name == "op" ? bench_load_name(plan_) : flag);
  }
  std::ranges::replace_if(stem, [](unsigned char c) { return std::isalnum(c) == 0; }, '-');
  if (flags_.text("out").empty()) expect("out", "a directory");
  settings_.report_stem = std::filesystem::path(flags_.text("out")) / stem.substr(0, 240);
}

}  // namespace

std::span<const node::Option> bench_options() { return kBenchOptions; }

node::Checked<BenchSettings> read_bench_settings(const node::Parsed& flags) {
  return BenchFlags(flags).read();
}

std::string bench_load_name(const BenchPlan& plan) {
  constexpr const char* kNames[] = {"put", "get", "mixed"};
  return plan.workload ? plan.workload->name : kNames[static_cast<std::size_t>(plan.operation)];
}

std::string bench_data_text(const BenchPlan& plan) {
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
