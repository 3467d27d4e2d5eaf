// A simulated cluster: a world, its nodes, the network between them, clients and faults, put
// together from one seed's options. What is checked, and when, is the business of cp_run.cc and
// ap_run.cc.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/clients.h"
#include "tests/sim/counters.h"
#include "tests/sim/faults.h"
#include "tests/sim/options.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_node.h"
#include "tests/sim/state_report.h"
#include "tests/sim/world.h"

namespace capstan::sim {

class Cluster {
 public:
  using Hooks = SimNode::Observer;

  Cluster(std::uint64_t seed, Options options, Counters& counters, Hooks hooks);

  void start_all();
  SimNode& node(int number) { return nodes.at(number); }
  SimNode& any_node(Rng& rng) { return nodes.at(nodes.pick(rng)); }
  int size() const { return static_cast<int>(nodes.size()); }

  // Runs until `done` holds, looking every `step`; false if `until` came first or an oracle broke.
  bool run_while_waiting(Micros until, const std::function<bool()>& done,
                         Micros step = kMillisecond);
  // The time in which the links can bring the largest replica to all other nodes.
  Micros copy_time() const;
  // Like run_while_waiting(), for at most `patience` from now.
  bool within(Micros patience, const std::function<bool()>& done, Micros step = kMillisecond) {
    return run_while_waiting(world.now() + patience, done, step);
  }
  void wait(Micros duration) { world.run_until(world.now() + duration); }
  // Submits a request as root, and runs until it is answered or `patience` is over.
  std::optional<Reply> ask(int number, RequestBody body, Micros patience);

  World world;
  const Options options;
  Counters& counters;

 private:
  std::vector<SimMember> members_;

 public:
  Nodes nodes;
  std::unique_ptr<SimNode> duplicate;  // the machine of duplicate_runner.h, if there is one
  Nodes foreign;                       // the machines of second_cluster.h
  std::unique_ptr<SimNet> net;
  std::unique_ptr<Faults> faults;
  Clients clients;
};

// How a schedule ended.
struct Verdict {
  std::uint64_t seed = 0;
  bool red = false;
  std::string oracle, what, options, tail;
  std::uint64_t hash = 0, events = 0;
  Micros simulated = 0;
};

// One schedule, from its seed to its verdict. `Run` is CpRun or ApRun: what is checked, and when.
template <class Run>
Verdict run_schedule(std::uint64_t seed, const Options& options, Counters& counters,
                     bool print_notes) {
  Run run(seed, options, counters);
  World& world = run.cluster().world;
  world.print_notes(print_notes);
  run.run();
  counters.add("schedules");
  counters.add("faults", run.cluster().faults->struck());
  return {.seed = seed,
          .red = world.failed(),
          .oracle = world.oracle(),
          .what = world.what(),
          .options = to_text(options),
          .tail = world.failed() ? world.tail() + state_report(run.cluster().nodes) : "",
          .hash = world.trace_hash(),
          .events = world.events(),
          .simulated = world.now()};
}

Verdict run_cp(std::uint64_t seed, const Options& options, Counters& counters, bool print_notes);
Verdict run_ap(std::uint64_t seed, const Options& options, Counters& counters, bool print_notes);
Verdict run_levels(std::uint64_t seed, const Options& options, Counters& counters,
                   bool print_notes);
// Draws the options, and runs the schedule that they select.
Verdict run_seed(Mode mode, std::uint64_t seed, Counters& counters, bool print_notes = false,
                 const Overrides& overrides = {});

}  // namespace capstan::sim
