#include "lab/commands/compare_settings.h"

#include <algorithm>
#include <cmath>

#include "core/util/ascii.h"
#include "core/util/shell_word.h"
#include "lab/commands/compare_endpoints.h"
#include "lab/run/user_input.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kCompareOptions[] = {
    {"seed", OptionKind::kNumber, "N", "7", "", "random seed"},
    {"quick", OptionKind::kSwitch, "", "", "", "run for about 6 s instead of 20 s"},
    {"workload", OptionKind::kText, "NAME|FILE", "", "",
     "ycsb-a to ycsb-f, an example, or a TOML or Lua file; flags override it"},
    {"levels", OptionKind::kText, "all|LIST", "", "",
     "choose among cp, cp-bounded, cp-session, cp-local, ap-quorum, ap-write-quorum, ap-bounded, "
     "ap-session, ap-local",
     "", false, node::kAnyCase},
    {"accept", OptionKind::kText, "none|LIST", "", "",
     "faults that the search omits: partition, lag, crash, client-crash, client-pause, "
     "clock-offset, disk-loss",
     "", false, node::kAnyCase},
    {"trials", OptionKind::kNumber, "N", "", "",
     "trials per level in the counterexample search; 0 skips it"},
    {"replay", OptionKind::kText, "STEPS", "", "", "run only this counterexample"},
    {"staleness", OptionKind::kDuration, "TIME", "", "s",
     "bound of the bounded levels (default: 1s)"},
    {"users", OptionKind::kNumber, "N", "", "", "number of users of a workload"},
    {"leader", OptionKind::kText, "REGION|NODE", "", "", "CP leader (default: the fastest region)"},
    {"routing", OptionKind::kText, "failover|pinned|balanced", "failover", "",
     "how clients choose a node"},
    {"reach", OptionKind::kText, "side|all", "side", "", "nodes that partitioned clients reach"},
    {"deadline", OptionKind::kDuration, "TIME", "", "s", "how long clients retry"},
    {"duration", OptionKind::kDuration, "TIME", "", "s",
     "length of the load (default: 14s); faults move in proportion"},
    {.name = "rtt",
     .kind = OptionKind::kDuration,
     .value = "TIME",
     .fallback = "",
     .unit = "ms",
     .help = "round-trip time between nodes, up to 500ms",
     .range = "0ms to 500ms"},
    {"bandwidth", OptionKind::kText, "RATE", "", "", "limit of each link, such as 1Mbit"},
    {"sweep", OptionKind::kText, "NAME[=VALUES]", "", "",
     "plot over rtt, partition (its length), skew or nodes", "", false, node::kAnyCase},
    {"seeds", OptionKind::kNumber, "N", "3", "",
     "runs per --sweep value or level; 1 per level in real time"},
    {"rate", OptionKind::kNumber, "N", "200", "",
     "writes/s per node, plus twice as many reads; with --workload, all operations"},
    {"nodes", OptionKind::kNumber, "N", "3", "", "nodes per cluster, 2 to 7"},
    {"cut", OptionKind::kText, "SIDES", "", "",
     "sides of the partition, or the nodes to isolate (default: n1)"},
    {"scenario", OptionKind::kText, "NAME", "", "",
     "minority-leader, minority-follower, deaf, deaf-leader (inbound loss), mute, "
     "mute-leader (outbound loss), bridge (partial partition), mtu-hole, slow-disk, flap, pause, "
     "kill, 2|2|1 (five nodes, no majority), none",
     "", false, node::kAnyCase},
    {"type", OptionKind::kText, "NAME", "register", "",
     "register (LWW), counter, float, set, list, siblings (multi-value) or bounded (escrow)", "",
     false, node::kAnyCase},
    {"net", OptionKind::kText, "loopback|netns|virtual", "loopback", "",
     "local processes, namespaces with iptables (no root), or a simulation"},
    {"against", OptionKind::kText, "etcd", "", "",
     "run the installed etcd instead of the AP cluster"},
    {"mixed", OptionKind::kSwitch, "", "", "", "run one cluster with CP and AP keyspaces"},
    {"keys", OptionKind::kNumber, "N", "500", "", "number of keys"},
    {"zipf", OptionKind::kSwitch, "", "", "", "use a Zipfian key distribution"},
    {"durability", OptionKind::kText, "sync|interval|none", "sync", "",
     "WAL sync policy of both clusters"},
    {"endpoints", OptionKind::kText, "HOST:PORT,...", "", "",
     "use temporary keyspaces on these members"},
    {"lab", OptionKind::kSwitch, "", "", "", "use their fault injection"},
    {"lab-token", OptionKind::kText, "TOKEN", "", "", "token for --lab"},
    {"fault-command", OptionKind::kText, "COMMAND", "", "", "shell command that starts a fault"},
    {"heal-command", OptionKind::kText, "COMMAND", "", "", "one that ends it"},
    {"user", OptionKind::kText, "NAME[:PASSWORD]", "", "",
     "log in; prompts if no password is given"},
    {"password", OptionKind::kText, "PASSWORD", "", "", "password for --user"},
    {"cacert", OptionKind::kText, "FILE", "", "", "CA certificates in PEM (default: system CAs)"},
    {"cert", OptionKind::kText, "FILE", "", "", "TLS client certificate"},
    {"key", OptionKind::kText, "FILE", "", "", "private key for --cert"},
    {"insecure-skip-tls-verify", OptionKind::kSwitch, "", "", "",
     "do not verify server certificates (insecure)"},
    {"program-port", OptionKind::kNumber, "PORT", "", "", "fixed local port for COMMAND"},
    {"program-timeout", OptionKind::kDuration, "TIME", "", "s", "limit of one run of COMMAND"},
    {"program-partition", OptionKind::kDuration, "TIME", "", "s",
     "longest partition during COMMAND (default: longer than its healthy run)"},
    {"program-junit", OptionKind::kText, "PATH", "", "",
     "JUnit XML file or directory that COMMAND writes (default: detected)"},
    {"out", OptionKind::kText, "DIR", "out", "", "directory for the reports"},
    {"history", OptionKind::kSwitch, "", "", "", "write histories for capstan check"},
    {"json", OptionKind::kSwitch, "", "", "", "print JSON; progress goes to stderr"},
};

constexpr Micros kQuickWorkload = 3 * kSecond;
constexpr std::int64_t kPlannedOperationsMax = 6'000'000;

using FlagError = std::optional<node::UsageError>;

node::UsageError flag_conflict(const node::Parsed& flags, const std::string& message) {
  return {flags.with_sources(message)};
}

// Checks each value by itself.
FlagError read_plan_flags(const node::Parsed& flags, PlanOptions& plan) {
  const auto outside = [&](const char* name, std::int64_t low, std::int64_t high) {
    return flags.number(name) < low || flags.number(name) > high;
  };
  const auto time_outside = [&](const char* name, Micros low, Micros high) {
    return flags.has(name) && (flags.micros(name) < low || flags.micros(name) > high);
  };
  const std::int64_t keys_max = flags.has("workload") ? 1'000'000 : 10'000;
  if (outside("seed", 0, INT64_MAX)) return flags.invalid("seed", "0 or greater");
  if (outside("seeds", 1, 100)) return flags.invalid("seeds", "1 to 100");
  if (outside("rate", 1, 20'000)) return flags.invalid("rate", "1 to 20000");
  if (outside("keys", 1, keys_max))
    return flags.invalid("keys", "1 to " + std::to_string(keys_max));
  if (outside("nodes", 2, kLabNodesMax)) return flags.invalid("nodes", "2 to 7");
  if (time_outside("rtt", 0, kRttMax))
    return flags.invalid("rtt", "0ms to " + flag_duration(kRttMax));
  if (time_outside("duration", kSecond, kLoadDurationMax))
    return flags.invalid("duration", "1s to 1h");
  if (!take_word(kDurabilityWords, flags.text("durability"), plan.durability))
    return flags.invalid("durability", "sync, interval or none");
  if (!take_word(std::span(kNetworks).first(3), flags.text("net"), plan.net))
    return flags.invalid("net", "loopback, netns or virtual");
  if (!take_word(kValueTypes, flags.text("type"), plan.type))
    return flags.invalid("type", "register, counter, float, set, list, siblings or bounded");
  plan.against_etcd = flags.has("against");
  if (plan.against_etcd && flags.text("against") != "etcd") return flags.invalid("against", "etcd");
  plan.seed = static_cast<std::uint64_t>(flags.number("seed"));
  plan.writes_per_second = static_cast<std::uint32_t>(flags.number("rate"));
  plan.keys = static_cast<std::uint32_t>(flags.number("keys"));
  plan.nodes = static_cast<std::uint32_t>(flags.number("nodes"));
  plan.zipf = flags.on("zipf");
  plan.mixed = flags.on("mixed");
  if (flags.has("rtt")) plan.links.rtt = flags.micros("rtt");
  const node::Checked<std::int64_t> bandwidth = bandwidth_flag(flags);
  if (!bandwidth) return bandwidth.error();
  plan.links.bits_per_second = *bandwidth;
  if (time_outside("deadline", kDeadlineMin, kDeadlineMax))
    return flags.invalid("deadline", "10ms to 60s");
  if ((flags.has("sweep") || flags.has("levels") || flags.has("replay")) && !flags.has("net") &&
      !plan.mixed && !plan.against_etcd)
    plan.net = Network::kVirtual;
  return std::nullopt;
}

// Refuses the pairs of flags in which one would be ignored.
FlagError check_exclusive_flags(const node::Parsed& flags) {
  constexpr std::pair<std::string_view, std::string_view> kPairs[] = {
      {"quick", "duration"},
      {"workload", "type"},
      {"workload", "mixed"},
      {"workload", "against"},
      {"levels", "mixed"},
      {"levels", "against"},
      {"routing=pinned", "reach"},
      {"against", "rtt"},
      {"against", "bandwidth"},
      {"against", "sweep=rtt"},
      {"sweep", "history"},
      {"sweep", "accept"},
      {"sweep", "trials"},
      {"sweep", "replay"},
      {"replay", "history"},
      {"replay", "seeds"},
      {"replay", "trials"},
      {"replay", "accept"},
      {"replay", "net=loopback"},
      {"replay", "net=netns"},
      {"sweep=rtt", "rtt"},
      {"sweep=nodes", "nodes"},
      {"sweep=nodes", "scenario=2|2|1"},
      {"sweep=partition", "scenario=none"},
      {"sweep=partition", "duration"},
      {"scenario=none", "cut"},
      {"scenario=2|2|1", "cut"}};
  const auto given = [&](std::string_view flag) {
    const std::string_view name = flag.substr(0, flag.find('='));
    if (std::ranges::find(kCompareOptions, name, &Option::name)->kind == OptionKind::kSwitch)
      return flags.on(name);
    return flags.has(name) && (std::string(name) + '=' + flags.text(name)).starts_with(flag);
  };
  for (const auto& [one, other] : kPairs) {
    if (given(one) && given(other))
      return flag_conflict(flags, "--" + std::string(one) + " cannot be combined with --" +
                                      std::string(other) + '.');
  }
  if (given("seeds") && !given("sweep") && !given("levels"))
    return flag_conflict(flags, "--seeds requires --sweep or --levels.");
  if (given("scenario=2|2|1") && given("nodes") && flags.number("nodes") != 5)
    return flag_conflict(flags, "--scenario=2|2|1 requires --nodes=5.");
  return std::nullopt;
}

FlagError read_fault_flags(const node::Parsed& flags, PlanOptions& plan) {
  plan.sides = first_alone(plan.nodes);
  if (flags.has("cut")) {
    auto sides = parse_sides(flags.text("cut"), plan.nodes);
    if (!sides) return node::UsageError{"--cut: " + sides.error().context};
    plan.sides = std::move(*sides);
  }
  if (!flags.has("scenario")) return std::nullopt;
  const std::string name = flags.text("scenario");
  const auto* known = std::ranges::find(kScenarios, name, &Scenario::name);
  if (known != std::end(kScenarios)) {
    plan.fault = known->fault;
    plan.leader = plan.sides[known->leader_side].front();
    plan.needs_leader = name.ends_with("leader") || known->leader_side != 0;
    // --cut can list the majority first.
    if (const auto majority = majority_side(plan.sides); majority && plan.fault == Fault::kCut) {
      plan.leader = (known->leader_side == 0 ? cut_off(plan.sides) : plan.sides[*majority]).front();
    }
  } else if (name == "2|2|1") {
    plan.nodes = 5;
    plan.sides = {{0, 1}, {2, 3}, {4}};
  } else if (name == "none") {
    plan.fault = Fault::kNone;
  } else {
    std::string all;
    for (const Scenario& one : kScenarios) all += std::string(one.name) + ", ";
    return flags.invalid("scenario", "one of " + all + "2|2|1, none");
  }
  return std::nullopt;
}

// Finds combinations that cannot run or would show nothing.
std::optional<std::string> contradiction(const PlanOptions& plan) {
  if (plan.fault == Fault::kBridge && !bridge_separates(plan.sides, plan.nodes)) {
    return "--scenario=bridge requires at least three nodes, with the bridge node " +
           node_name(plan.nodes - 1) + " on the larger side.";
  }
  if (plan.fault == Fault::kSlowDisk && plan.durability == Durability::kNone) {
    return "--scenario=slow-disk has no effect with --durability=none; use sync or interval.";
  }
  constexpr Fault kOneSided[] = {Fault::kDeaf, Fault::kMute, Fault::kSlowDisk, Fault::kPause,
                                 Fault::kKill};
  if (plan.sides.size() > 2 && std::ranges::count(kOneSided, plan.fault) > 0) {
    return "this --scenario affects one group of nodes, so --cut must have two sides.";
  }
  if (plan.nodes < plan.links.regions.size()) {
    return "the workload has " + std::to_string(plan.links.regions.size()) +
           " regions and requires at least as many nodes.";
  }
  if (plan.against_etcd && plan.durability != Durability::kSync)
    return "--against=etcd requires --durability=sync.";
  const bool numbers = plan.type == ValueType::kCounter || plan.type == ValueType::kFloat ||
                       plan.type == ValueType::kBounded;
  if (plan.fault == Fault::kHole && numbers) {
    return "--scenario=mtu-hole requires large values; use --type=register, set or siblings.";
  }
  if (plan.mixed) {
    constexpr Fault kOnce[] = {Fault::kFlap, Fault::kPause, Fault::kKill};
    if (plan.against_etcd || plan.net != Network::kLoopback) {
      return "--mixed requires --net=loopback and cannot be combined with --against.";
    }
    if (std::ranges::find(kOnce, plan.fault) != std::end(kOnce)) {
      return "--mixed cannot be combined with --scenario=flap, pause or kill.";
    }
  }
  if (!plan.against_etcd) return std::nullopt;
  constexpr Fault kOurs[] = {Fault::kDeaf, Fault::kMute, Fault::kBridge, Fault::kHole,
                             Fault::kSlowDisk};
  if (plan.type != ValueType::kRegister) {
    return "--against=etcd requires --type=register.";
  }
  if (plan.net != Network::kLoopback) return "--against=etcd requires --net=loopback.";
  if (std::ranges::find(kOurs, plan.fault) != std::end(kOurs)) {
    return "--against=etcd supports only symmetric partitions and --scenario=flap, pause or kill.";
  }
  return std::nullopt;
}

// Changes the duration and moves the faults in proportion.
void stretch_experiment(Experiment& experiment, Micros duration) {
  PlanOptions& plan = experiment.plan;
  const double factor = static_cast<double>(duration) / static_cast<double>(plan.load_end);
  const auto scale = [&](Micros& time) { time = std::llround(static_cast<double>(time) * factor); };
  for (Micros* time : {&plan.cut_at, &plan.heal_at, &plan.load_end}) scale(*time);
  if (!experiment.workload) return;
  for (TimedFault& fault : experiment.workload->faults) {
    scale(fault.at);
    scale(fault.until);
  }
}

// Fills the plan from the workload, and overrides the workload with the flags.
void merge_workload(const node::Parsed& flags, Workload workload, Experiment& experiment) {
  PlanOptions& plan = experiment.plan;
  if (!flags.has("nodes")) plan.nodes = workload.nodes.value_or(plan.nodes);
  workload.links.bits_per_second = plan.links.bits_per_second;
  if (!flags.has("rtt")) plan.links = workload.links;
  if (flags.has("rate") || !workload.rate) workload.rate = plan.writes_per_second;
  for (Dataset& data : workload.data) {
    if (flags.has("keys")) data.keys = plan.keys;
    if (flags.has("zipf"))
      data.distribution = plan.zipf ? KeyDistribution::kZipfian : KeyDistribution::kUniform;
  }
  stretch_experiment(experiment, workload.duration.value_or(plan.load_end));
  experiment.workload = std::move(workload);
}

// The default load as a workload: two reads per write.
Result<Workload> default_workload(const PlanOptions& plan) {
  using enum WorkloadAction;
  constexpr WorkloadAction kWrites[] = {kUpdate, kIncrement, kAdd, kUpdate, kDecrement};
  if (std::to_underlying(plan.type) >= std::size(kWrites))
    return fail(ErrorCode::kInvalid,
                "--levels and --endpoints require a Lua workload for lists and floats.");
  Dataset data{.type = plan.type, .keys = plan.keys, .initial = initial_stock(plan)};
  data.mix[std::to_underlying(kRead)] = 2;
  data.mix[std::to_underlying(kWrites[std::to_underlying(plan.type)])] = 1;
  return Workload{.name = "default",
                  .data = {data},
                  .preset = true,
                  .has_crdt_variant = plan.type != ValueType::kRegister};
}

FlagError read_search_flags(const node::Parsed& flags, Workload& workload,
                            CompareSettings& settings) {
  if (flags.has("trials")) {
    if (flags.number("trials") < 0 || flags.number("trials") > 1'000'000)
      return flags.invalid("trials", "0 to 1000000");
    settings.trials = static_cast<std::uint32_t>(flags.number("trials"));
  }
  if (flags.has("accept")) workload.accepted.clear();
  if (flags.has("accept") && flags.text("accept") != "none") {
    for (const std::string& name : node::split(flags.text("accept"), ',')) {
      Risk risk{};
      if (!take_word(kRisks, node::trim_whitespace(name), risk))
        return flags.invalid("accept",
                             "none, or a list of " + node::listed({kRisks.begin(), kRisks.end()}));
      workload.accepted.insert(risk);
    }
  }
  if (!flags.has("replay")) return std::nullopt;
  if (has_endpoints(flags))
    return flag_conflict(flags, "--replay cannot be combined with --endpoints.");
  Result<SearchTrial> trial = parse_trial(flags.text("replay"));
  if (!trial) return node::UsageError{"--replay: " + trial.error().context};
  settings.replay = *std::move(trial);
  return std::nullopt;
}

FlagError read_client_flags(const node::Parsed& flags, ClientPolicy& client) {
  if (flags.has("routing") && !take_word(kRoutings, flags.text("routing"), client.routing))
    return flags.invalid("routing", "failover, pinned or balanced");
  if (flags.has("reach") && !take_word(kReaches, flags.text("reach"), client.reach))
    return flags.invalid("reach", "side or all");
  if (flags.has("deadline")) client.deadline = flags.micros("deadline");
  if (flags.has("users")) {
    if (flags.number("users") < 2 || flags.number("users") > kUsersMax)
      return flags.invalid("users", "2 to " + std::to_string(kUsersMax));
    client.users = static_cast<std::uint32_t>(flags.number("users"));
  }
  if (flags.has("staleness")) client.staleness = flags.micros("staleness");
  if (client.staleness <= 0 || client.staleness > kStalenessMax ||
      client.staleness % kMillisecond != 0)
    return flags.invalid("staleness",
                         "whole milliseconds from 1ms to " + flag_duration(kStalenessMax));
  return std::nullopt;
}

FlagError read_workload_flags(const node::Parsed& flags, Experiment& base,
                              CompareSettings& settings) {
  if (!flags.has("workload") && !flags.has("levels") && !has_endpoints(flags)) {
    for (const std::string name :
         {"routing", "reach", "deadline", "users", "staleness", "accept", "trials", "replay"}) {
      if (flags.has(name))
        return flag_conflict(flags, "--" + name + " requires --workload or --levels.");
    }
    return std::nullopt;
  }
  Result<Workload> workload =
      flags.has("workload") ? load_workload(flags.text("workload")) : default_workload(base.plan);
  if (!workload) return node::UsageError{workload.error().context};
  if (!workload->script.empty() &&
      (flags.has("keys") || flags.has("zipf") || flags.text("sweep").starts_with("skew"))) {
    return flag_conflict(
        flags, "a script chooses its own keys, so --keys, --zipf and --sweep=skew do not apply.");
  }
  if (auto error = read_client_flags(flags, workload->client)) return error;
  if (auto error = read_search_flags(flags, *workload, settings)) return error;
  const auto deployments = flags.has("levels") ? deployments_of(*workload, flags.text("levels"))
                                               : deployments_of(*workload);
  if (!deployments) return flags.invalid("levels", deployments.error());
  settings.deployments = *deployments;
  merge_workload(flags, *std::move(workload), base);
  if (!flags.has("workload")) *base.workload->rate *= 3;  // --rate counts only its writes
  return std::nullopt;
}

FlagError plan_timeline(const node::Parsed& flags, Experiment& experiment) {
  PlanOptions& plan = experiment.plan;
  if (auto& workload = experiment.workload) {
    if (plan.fault == Fault::kNone) {
      workload->faults.clear();
    } else if (flags.has("scenario") || flags.has("cut") || workload->preset) {
      workload->faults = planned_faults(plan);
    } else if (!workload->duration && flags.has("duration")) {
      plan.load_end = flags.micros("duration");  // there is no duration to scale the faults from
    }
    if (const Status valid = check_faults(workload->faults, plan.nodes, plan.load_end); !valid)
      return node::UsageError{valid.error().context};
    if (flags.on("quick")) stretch_experiment(experiment, std::min(plan.load_end, kQuickWorkload));
  } else if (flags.on("quick")) {
    plan = quick(plan);
  }
  if (flags.has("duration")) stretch_experiment(experiment, flags.micros("duration"));
  if (plan.fault == Fault::kNone) plan.cut_at = plan.heal_at = plan.load_end;
  return std::nullopt;
}

// The time before and after the fault stays the same.
FlagError set_fault_length(Experiment& experiment, Micros length) {
  PlanOptions& plan = experiment.plan;
  auto& workload = experiment.workload;
  if (workload && workload->faults.size() != 1) {
    return node::UsageError{"--sweep=partition requires exactly one fault, but the workload has " +
                            std::to_string(workload->faults.size()) +
                            "; choose one with --scenario or --cut."};
  }
  const Micros start = workload ? workload->faults.front().at : plan.cut_at;
  Micros& end = workload ? workload->faults.front().until : plan.heal_at;
  plan.load_end += start + length - end;
  end = start + length;
  return std::nullopt;
}

void set_key_skew(Experiment& experiment, double skew) {
  experiment.plan.zipf = true;
  experiment.plan.skew = skew;
  if (!experiment.workload) return;
  for (Dataset& data : experiment.workload->data) {
    if (data.distribution == KeyDistribution::kUniform)
      data.distribution = KeyDistribution::kZipfian;
    data.skew = skew;
  }
}

// A scenario that names the side of the leader overrides the workload.
FlagError choose_leader(const node::Parsed& flags, Experiment& experiment) {
  auto& [plan, workload] = experiment;
  const bool is_flag = flags.has("leader");
  if (!is_flag && (!workload || workload->leader.empty() || plan.needs_leader)) return std::nullopt;
  const std::string name = is_flag ? flags.text("leader") : workload->leader;
  const LinkLatency& links = workload ? workload->links : plan.links;
  for (std::uint32_t node = 0; node < plan.nodes && !name.empty(); ++node) {
    if (ascii_lower(name) != node_name(node) && name != links.region_of(node)) continue;
    if (plan.needs_leader && side_of(plan.sides, node) != side_of(plan.sides, *plan.leader))
      return flag_conflict(flags,
                           "this --scenario puts the leader on another side than --leader; change "
                           "the sides with --cut.");
    plan.leader = node;
    return std::nullopt;
  }
  const std::string accepted =
      "n1 to " + node_name(plan.nodes - 1) +
      (links.regions.empty() ? "" : ", or one of " + node::listed(links.regions));
  if (is_flag) return flags.invalid("leader", accepted);
  return node::UsageError{workload->leader_origin + ": leader = \"" + name +
                          "\" is invalid; expected " + accepted + '.'};
}

// Adds the fault and the timeline. If there is a sweep, its parameter gets `value`.
FlagError complete_experiment(const node::Parsed& flags, const std::optional<Sweep>& sweep,
                              double value, Experiment& experiment) {
  PlanOptions& plan = experiment.plan;
  const auto varies = [&](SweepParameter parameter) {
    return sweep && sweep->axis.parameter == parameter;
  };
  const Micros time =
      sweep ? std::llround(value * static_cast<double>(sweep->axis.unit_micros)) : 0;
  if (varies(SweepParameter::kNodes)) plan.nodes = static_cast<std::uint32_t>(value);
  if (varies(SweepParameter::kRtt))
    plan.links = {.rtt = time, .bits_per_second = plan.links.bits_per_second};
  if (varies(SweepParameter::kSkew)) set_key_skew(experiment, value);
  if (auto error = read_fault_flags(flags, plan)) return error;
  if (const auto message = contradiction(plan)) return flag_conflict(flags, *message);
  if (auto error = plan_timeline(flags, experiment)) return error;
  if (varies(SweepParameter::kPartition)) {
    if (auto error = set_fault_length(experiment, time)) return error;
  }
  // These runs are comparable only if the same node leads.
  if (sweep || experiment.workload || plan.against_etcd || plan.fault == Fault::kNone ||
      flags.has("rtt") || flags.has("bandwidth"))
    plan.leader = plan.leader.value_or(plan.links.best_leader(plan.nodes));
  if (plan.net == Network::kDeployed && !plan.needs_leader) plan.leader.reset();
  if (auto error = choose_leader(flags, experiment)) return error;
  if (experiment.workload) {
    if (const Status fits = check_workload_size(*experiment.workload, plan); !fits)
      return node::UsageError{fits.error().context};
  } else if (plan.load_end * plan.writes_per_second / kSecond * 3 * plan.nodes >
             kPlannedOperationsMax) {
    return node::UsageError{"compare records at most " + std::to_string(kPlannedOperationsMax) +
                            " operations; lower --rate or --duration."};
  }
  return std::nullopt;
}

// Includes the settings from the environment. Omits secrets and the flags that select output.
// A replay also omits those that do not affect a trial.
std::string command_from_flags(const node::Parsed& flags, bool for_replay = false) {
  constexpr std::string_view kNotInReplay[] = {"levels", "seeds", "trials", "accept", "net"};
  std::string command = "capstan compare";
  for (const Option& option : kCompareOptions) {
    const std::string name(option.name);
    if (name == "out" || name == "json" || name == "history" ||
        (!flags.has(name) && name != "seed"))
      continue;
    if (is_endpoint_flag(name) &&
        (flags.source(name) != node::Source::kFlag || name == "password" || name == "lab-token"))
      continue;
    if (for_replay && (is_endpoint_flag(name) || std::ranges::count(kNotInReplay, name) > 0))
      continue;
    command += " --" + name;
    if (name == "user") {
      command += ' ' + quoted_for_shell(flags.text(name).substr(0, flags.text(name).find(':')));
    } else if (option.kind != OptionKind::kSwitch) {
      command += ' ' + quoted_for_shell(flags.text(name));
    } else if (!flags.on(name)) {
      command += "=false";
    }
  }
  return command;
}

// Names the kind of experiment. The size of the load and --net do not change the name.
std::string output_name(const node::Parsed& flags, const CompareSettings& settings) {
  const auto& [plan, workload] = settings.experiments.front();
  std::string name = "compare-" + std::to_string(plan.seed);
  if (workload) name += '-' + workload->name;
  if (flags.has("scenario")) name += '-' + flags.text("scenario");
  if (plan.type != ValueType::kRegister) name += '-' + flags.text("type");
  if (flags.has("nodes") && plan.nodes != (workload ? workload->nodes : std::nullopt).value_or(3))
    name += '-' + std::to_string(plan.nodes) + "nodes";
  if (flags.has("cut") && (workload || plan.sides != first_alone(plan.nodes)))
    name += '-' + cut_text(plan.sides, "_");
  if (flags.has("rtt")) name += "-rtt" + flag_duration(plan.links.rtt);
  if (plan.links.bits_per_second > 0)
    name += '-' + std::to_string(plan.links.bits_per_second / 1000) + "kbit";
  if (flags.has("leader")) name += "-leader-" + flags.text("leader");
  if (flags.on("zipf")) name += "-zipf";
  if (plan.durability != Durability::kSync) name += "-durability-" + flags.text("durability");
  if (flags.has("levels")) name += "-levels";
  if (plan.mixed) name += "-mixed";
  if (plan.against_etcd) name += "-etcd";
  if (settings.sweep) name += "-sweep-" + std::string(settings.sweep->axis.name);
  std::erase(name, ',');
  std::ranges::replace(name, '|', '_');
  return name;
}

}  // namespace

std::span<const node::Option> compare_options() { return kCompareOptions; }

node::Checked<CompareSettings> compare_settings(const node::Parsed& flags) {
  if (!flags.words.empty()) return node::wrong(unexpected_argument(flags));
  Experiment base;
  if (const auto error = read_plan_flags(flags, base.plan)) return std::unexpected(*error);
  if (const auto error = check_exclusive_flags(flags)) return std::unexpected(*error);
  base.plan.command = command_from_flags(flags);
  const auto deployed = deployed_options(flags);
  if (!deployed) return std::unexpected(deployed.error());
  if (has_endpoints(flags)) {
    base.plan.net = Network::kDeployed;
    base.plan.nodes = static_cast<std::uint32_t>(deployed->endpoints.size());
  }
  CompareSettings settings{.deployed = *deployed,
                           .out = flags.text("out"),
                           .json = flags.on("json"),
                           .history = flags.on("history")};
  if (const auto error = read_workload_flags(flags, base, settings)) return std::unexpected(*error);
  if (flags.has("sweep")) {
    auto sweep = parse_sweep(flags.text("sweep"));
    if (!sweep) return std::unexpected(flags.invalid("sweep", sweep.error()));
    settings.sweep = *std::move(sweep);
  }
  if (settings.sweep || flags.has("seeds") ||
      (flags.has("levels") && base.plan.net == Network::kVirtual)) {
    settings.seeds = static_cast<std::uint32_t>(flags.number("seeds"));
  }
  for (const double value : settings.sweep ? settings.sweep->values : std::vector{0.0}) {
    Experiment& experiment = settings.experiments.emplace_back(base);
    if (const auto error = complete_experiment(flags, settings.sweep, value, experiment))
      return std::unexpected(*error);
    if (!has_endpoints(flags)) continue;
    if (const auto error = check_deployable(*deployed, *experiment.workload, experiment.plan))
      return std::unexpected(*error);
  }
  settings.replay_command = command_from_flags(flags, true);
  if (has_endpoints(flags)) {
    const PlanOptions& plan = settings.experiments.front().plan;
    if (!flags.has("nodes")) settings.replay_command += " --nodes " + std::to_string(plan.nodes);
    if (!plan.leader) settings.replay_command += " --leader n1";
  }
  settings.stem = settings.out + '/' + output_name(flags, settings);
  if (const auto& [plan, workload] = settings.experiments.front(); !workload && !settings.sweep) {
    settings.short_stem = settings.out + "/compare-" + std::to_string(plan.seed);
  }
  return settings;
}

}  // namespace capstan::lab
