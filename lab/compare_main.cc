#include <sys/utsname.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <ranges>
#include <thread>

#include "core/trace.h"
#include "lab/child_process.h"
#include "lab/commands.h"
#include "lab/comparison.h"
#include "lab/hosts.h"
#include "lab/last_reads.h"
#include "lab/report.h"
#include "lab/scorecard.h"
#include "lab/user_input.h"
#include "node/exit_codes.h"
#include "node/options.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kOptions[] = {
    {"seed", OptionKind::kNumber, "N", "7", "", "random seed of the workload", "compare"},
    {"quick", OptionKind::kSwitch, "", "", "", "run for about 6 s instead of 20 s", "compare"},
    {"rate", OptionKind::kNumber, "N", "200", "",
     "writes per second per node, with twice as many reads", "compare"},
    {"nodes", OptionKind::kNumber, "N", "3", "", "nodes per cluster, 2 to 7", "compare"},
    {"cut", OptionKind::kText, "SIDES", "", "",
     "sides of the partition, or the nodes to isolate (default: n1)", "compare"},
    {"scenario", OptionKind::kText, "NAME", "", "",
     "fault to inject: minority-leader, minority-follower, deaf, deaf-leader (inbound loss), mute, "
     "mute-leader (outbound loss), bridge (partial partition), mtu-hole, slow-disk, flap, pause, "
     "kill, 2|2|1 (five nodes, no majority)",
     "compare", false, node::kAnyCase},
    {"type", OptionKind::kText, "NAME", "register", "",
     "data type: register (last writer wins), counter, set, siblings (multi-value register) or "
     "bounded (escrow counter)",
     "compare", false, node::kAnyCase},
    {"net", OptionKind::kText, "loopback|netns|virtual", "loopback", "",
     "local processes, network namespaces with iptables (no root needed), or a deterministic "
     "simulation",
     "compare"},
    {"against", OptionKind::kText, "etcd", "", "",
     "run the installed etcd instead of the AP cluster", "compare"},
    {"mixed", OptionKind::kSwitch, "", "", "", "run one cluster with CP and AP keyspaces",
     "compare"},
    {"keys", OptionKind::kNumber, "N", "500", "", "number of keys", "compare"},
    {"zipf", OptionKind::kSwitch, "", "", "", "use a Zipfian key distribution", "compare"},
    {"durability", OptionKind::kText, "sync|interval|none", "sync", "",
     "WAL sync policy of both clusters", "compare"},
    {"out", OptionKind::kText, "DIR", "out", "", "directory for compare-SEED.json and .html",
     "compare"},
    {"history", OptionKind::kSwitch, "", "", "",
     "also write the operation histories for capstan check", "compare"},
    {"json", OptionKind::kSwitch, "", "", "", "print JSON; progress goes to stderr", "compare"},
};

struct Settings {
  PlanOptions plan;
  std::string durability;
  std::string out;
  bool json = false;
  bool history = false;
};

// Returns the accepted names if there is no such scenario.
std::optional<std::string> take_scenario(const std::string& name, PlanOptions& plan) {
  const auto known = std::ranges::find(scenarios(), name, &Scenario::name);
  if (name == "2|2|1") {
    plan.nodes = 5;
    plan.sides = {{0, 1}, {2, 3}, {4}};
  } else if (known != scenarios().end()) {
    plan.fault = known->fault;
    plan.leader = plan.sides[known->leader_side].front();
  } else {
    std::string all;
    for (const Scenario& one : scenarios()) all += std::string(one.name) + ", ";
    return "one of " + all + "2|2|1";
  }
  return std::nullopt;
}

// By its place among the words; false: it is none of them.
template <class Enum>
bool take_word(std::span<const std::string_view> words, const std::string& text, Enum& to) {
  const auto known = std::ranges::find(words, text);
  if (known != words.end()) to = static_cast<Enum>(known - words.begin());
  return known != words.end();
}

// What cannot be put together: a run of it would show nothing.
std::optional<std::string> contradiction(const PlanOptions& plan, const std::string& durability) {
  const auto parted = [&](std::uint32_t node) {
    return side_of(plan.sides, node) != side_of(plan.sides, 0);
  };
  const auto far = std::views::iota(0u, plan.nodes - 1);
  if (plan.fault == Fault::kBridge && std::ranges::none_of(far, parted)) {
    return "--scenario=bridge requires at least three nodes, with the bridge node " +
           node_name(plan.nodes - 1) + " on the larger side.";
  }
  if (plan.fault == Fault::kSlowDisk && durability == "none") {
    return "--scenario=slow-disk has no effect with --durability=none; use sync or interval.";
  }
  const bool numbers = plan.type == ValueType::kCounter || plan.type == ValueType::kBounded;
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

std::expected<Settings, node::UsageError> settings_of(std::span<const std::string> args) {
  const auto parsed = node::parse_command(kOptions, "compare", args);
  if (!parsed) return std::unexpected(parsed.error());
  const auto wrong = [](std::string sentence) {
    return std::unexpected(node::UsageError{std::move(sentence)});
  };
  if (!parsed->words.empty()) return wrong(unexpected_argument(*parsed));
  const auto between = [&](const char* name, std::int64_t low, std::int64_t high) {
    return parsed->number(name) >= low && parsed->number(name) <= high;
  };
  const auto invalid = [&](const char* name, std::string_view accepted) {
    return std::unexpected(parsed->invalid(name, accepted));
  };
  if (!between("seed", 0, INT64_MAX)) return invalid("seed", "0 or greater");
  if (!between("rate", 1, 20'000)) return invalid("rate", "1 to 20000");
  if (!between("keys", 1, 10'000)) return invalid("keys", "1 to 10000");
  if (!between("nodes", 2, 7)) return invalid("nodes", "2 to 7");
  Settings settings;
  settings.durability = parsed->text("durability");
  if (settings.durability != "sync" && settings.durability != "interval" &&
      settings.durability != "none") {
    return invalid("durability", "sync, interval or none");
  }
  PlanOptions& plan = settings.plan;
  plan.seed = static_cast<std::uint64_t>(parsed->number("seed"));
  plan.writes_per_second = static_cast<std::uint32_t>(parsed->number("rate"));
  plan.keys = static_cast<std::uint32_t>(parsed->number("keys"));
  plan.zipf = parsed->on("zipf");
  plan.nodes = static_cast<std::uint32_t>(parsed->number("nodes"));
  plan.sides = first_alone(plan.nodes);
  if (parsed->has("cut")) {
    auto sides = parse_sides(parsed->text("cut"), plan.nodes);
    if (!sides) return wrong("--cut: " + sides.error().context);
    plan.sides = std::move(*sides);
  }
  if (parsed->has("scenario")) {
    if (auto no = take_scenario(parsed->text("scenario"), plan)) return invalid("scenario", *no);
  }
  if (!take_word(kNetworks, parsed->text("net"), plan.net)) {
    return invalid("net", "loopback, netns or virtual");
  }
  if (!take_word(kValueTypes, parsed->text("type"), plan.type)) {
    return invalid("type", "register, counter, set, siblings or bounded");
  }
  plan.mixed = parsed->on("mixed");
  plan.against_etcd = parsed->has("against");
  if (plan.against_etcd && parsed->text("against") != "etcd") return invalid("against", "etcd");
  if (auto no = contradiction(plan, settings.durability)) return wrong(parsed->with_sources(*no));
  if (parsed->on("quick")) plan = quick(plan);
  settings.out = parsed->text("out");
  settings.json = parsed->on("json");
  settings.history = parsed->on("history");
  return settings;
}

void print(std::FILE* stream, const std::string& text) {
  std::fwrite(text.data(), 1, text.size(), stream);
  std::fflush(stream);
}

// Empty when it worked, else a sentence.
std::string write_file(const std::string& path, const std::string& text) {
  std::ofstream file(path, std::ios::binary | std::ios::trunc);
  file << text;
  file.close();
  return file ? "" : "cannot write " + path;
}

std::string write_reports(const Settings& settings, const RunRecord& record,
                          const Figures& figures) {
  std::error_code error;
  std::filesystem::create_directories(settings.out, error);
  if (error) return "cannot create directory " + settings.out + ": " + error.message();
  const std::string stem = settings.out + "/compare-" + std::to_string(settings.plan.seed);
  std::string failure = write_file(stem + ".json", report_json(record, figures));
  if (failure.empty()) failure = write_file(stem + ".html", report_html(record, figures));
  if (settings.history && failure.empty()) {
    for (const ModeRun* run : {&record.cp, &record.ap}) {
      History history = run->history;
      add_last_reads(history, run->finals);
      const std::string which = run == &record.cp ? ".cp.jsonl" : ".ap.jsonl";
      if (failure.empty()) failure = write_file(stem + which, to_jsonl(history));
    }
  }
  return failure;
}

// "2 cores, Linux 6.1.0"
std::string machine_text() {
  utsname name;
  if (uname(&name) != 0) return "";
  return std::to_string(std::thread::hardware_concurrency()) + " cores, " + name.sysname + ' ' +
         name.release;
}

// As this program was called, for who has it on no path: "build/capstan".
std::string own_name() {
  const std::string line = file_text("/proc/self/cmdline");
  const std::string name = line.substr(0, line.find('\0'));
  std::error_code error;
  const std::string from_here = std::filesystem::proximate(name, error).string();
  if (!name.contains('/')) return "capstan";
  return from_here.starts_with("..") ? name : from_here;
}

std::string where_to_look(const Settings& settings) {
  const std::string stem = settings.out + "/compare-" + std::to_string(settings.plan.seed);
  const std::string again = repeat_command(settings.plan);
  return "report   " + stem + ".html\ndata     " + stem + ".json\nrepeat   " + own_name() +
         again.substr(again.find(' ')) + "\nnext     " + own_name() +
         " demo    (try both modes at an interactive prompt)\n";
}

}  // namespace

std::string compare_help() {
  return "capstan compare [FLAGS]\n\n"
         "Runs the same workload on a local CP cluster and a local AP cluster, partitions\n"
         "and heals both, and checks the recorded histories. Prints a scorecard and writes\n"
         "HTML and JSON reports.\n\n"
         "  capstan compare --quick\n"
         "  capstan compare --nodes 5 --cut n1,n2/n3,n4/n5\n"
         "  capstan compare --scenario kill --type counter\n"
         "  capstan compare --net virtual --seed 8 --json\n\n"
         "Exit code: 0 all checks passed, 1 a check failed, 5 undecided.\n\n"
         "Flags\n" +
         node::options_help(kOptions, "compare");
}

int compare_main(std::span<const std::string> args) {
  const auto settings = settings_of(args);
  if (!settings) {
    print(stderr, "capstan compare: " + settings.error().sentence + '\n');
    return node::kExitUsage;
  }
  if (settings->plan.net == Network::kNetns) {
    if (const Status there = Hosts::move_in(); !there) {
      print(stderr, "capstan compare: " + there.error().context + '\n');
      return node::kExitNotAllowed;
    }
  }
  std::FILE* story = settings->json ? stderr : stdout;
  const std::string nodes = std::to_string(settings->plan.nodes);
  const std::uint32_t processes = (settings->plan.mixed ? 1 : 2) * settings->plan.nodes;
  const std::string how = settings->plan.net == Network::kVirtual
                              ? "simulated time"
                              : std::to_string(processes) + " processes, about " +
                                    (settings->plan.load_end > 10 * kSecond ? "20 s" : "6 s");
  const std::string who =
      settings->plan.mixed
          ? nodes + " nodes with CP and AP keyspaces"
          : nodes + " CP + " + nodes + (settings->plan.against_etcd ? " etcd" : " AP") + " nodes";
  print(story,
        "compare    " + who + ", seed " + std::to_string(settings->plan.seed) + ", " + how + '\n');
  std::error_code error;
  ComparisonOptions options;
  options.plan = settings->plan;
  options.executable = std::filesystem::read_symlink("/proc/self/exe", error).string();
  options.on_start = [story](const std::string& url) {
    print(story, "dashboard  " + url + "\n\n");
  };
  options.on_event = [story](const Event& event) { print(story, event_line(event)); };
  options.serve_flags = {"--durability=" + settings->durability};
  const bool in_virtual_time = settings->plan.net == Network::kVirtual;
  if (in_virtual_time) set_trace_level(Level::kOff);  // the nodes' lines would be this process's
  options.pictures = settings->plan.net == Network::kLoopback && !settings->plan.against_etcd;
  ComparisonResult result = run_comparison(options);
  result.record.machine = in_virtual_time ? "simulated time" : machine_text();
  if (result.end == ComparisonEnd::kInterrupted) {
    print(stderr, "interrupted; all nodes were stopped\n");
    return node::kExitInterrupted;
  }
  if (result.end == ComparisonEnd::kFailed) {
    print(stderr, "capstan compare: could not run: " + result.failure + '\n');
    return node::kExitUnknown;
  }
  const Figures figures = figures_of(result.record);
  const std::string failure = write_reports(*settings, result.record, figures);
  if (settings->json) {
    print(stdout, report_json(result.record, figures));
  } else {
    print(stdout, '\n' + scorecard(result.record, figures) + '\n');
    if (failure.empty()) print(stdout, where_to_look(*settings));
  }
  if (!failure.empty()) print(stderr, failure + '\n');
  return exit_code(figures.verdict);
}

}  // namespace capstan::lab
