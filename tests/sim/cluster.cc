#include "tests/sim/cluster.h"

#include <utility>

#include "core/util/hash.h"
#include "tests/sim/data_trace.h"
#include "tests/sim/lifecycle_oracle.h"
#include "tests/sim/readiness_oracle.h"

namespace capstan::sim {

Cluster::Cluster(std::uint64_t seed, Options drawn, Counters& counts, Hooks hooks)
    : world(seed), options(drawn), counters(counts), clients(world, options, counters, nodes) {
  for (int i = 0; i < options.nodes + options.spares; ++i) {
    const std::string name = "n" + std::to_string(i + 1);
    members_.push_back({MemberId{xxh3(name)}, name});
  }
  if (options.duplicate) members_.emplace_back();
  for (std::size_t i = 0; options.second_cluster && std::cmp_less(i, options.nodes); ++i) {
    members_.push_back({.id = members_[i].id, .name = members_[i].name, .foreign = true});
  }
  hooks.started = [this, then = hooks.started](int node) {
    faults->node_started(node);
    then(node);
  };
  // Each node gets a copy of the hooks, and these oracles compare the nodes.
  const auto readiness = std::make_shared<ReadinessOracle>(*this);
  const auto lifecycle = std::make_shared<LifecycleOracle>(*this);
  const auto data = std::make_shared<DataTrace>();
  hooks.turned = [this, then = hooks.turned, readiness, lifecycle, data](int node) {
    data->turned(nodes.at(node), world.now());
    readiness->turned(node);
    faults->node_turned(node);
    lifecycle->turned(node);
    then(node);
  };
  std::vector<Port*> ports;
  for (int i = 0; i < options.nodes + options.spares; ++i) {
    nodes.push_back(std::make_unique<SimNode>(world, options, counters, i, members_, hooks));
    const double drift = (world.rng.clock.chance(0.5) ? 1 : -1) * options.tick_drift;
    nodes.back()->drift(drift);
    ports.push_back(nodes.back().get());
  }
  if (options.duplicate) {
    duplicate = std::make_unique<SimNode>(world, options, counters, size(), members_, Hooks());
    ports.push_back(duplicate.get());
  }
  while (ports.size() < members_.size()) {
    const auto number = static_cast<int>(ports.size());
    foreign.push_back(
        std::make_unique<SimNode>(world, options, counters, number, members_, Hooks()));
    ports.push_back(foreign.back().get());
  }
  net = std::make_unique<SimNet>(world, options, counters, ports);
  for (auto& node : nodes) node->connect(*net);
  for (auto& node : foreign) node->connect(*net);
  if (duplicate) duplicate->connect(*net);
  faults = std::make_unique<Faults>(world, options, counters, nodes, *net);
}

void Cluster::start_all() {
  for (auto& node : nodes) {
    if (node->number() >= options.nodes) continue;
    world.after(world.rng.nodes.between(0, 50 * kMillisecond), [&node] {
      if (!node->running()) node->start();
    });
  }
}

bool Cluster::run_while_waiting(Micros until, const std::function<bool()>& done, Micros step) {
  while (!world.failed() && !done()) {
    if (world.now() >= until) return false;
    world.run_until(std::min(until, world.now() + step));
  }
  return !world.failed();
}

std::optional<Reply> Cluster::ask(int number, RequestBody body, Micros patience) {
  auto slot = std::make_shared<std::optional<Reply>>();
  node(number).submit(std::move(body), [slot](Reply reply) { *slot = std::move(reply); });
  within(patience, [&] { return slot->has_value(); });
  return std::move(*slot);
}

Micros Cluster::copy_time() const {
  std::uint64_t largest = 0, rows = 0;
  for (const auto& each : nodes) {
    if (!each->running()) continue;
    std::uint64_t bytes = 0, ap_bytes = 0;
    for (const node::ReplicationGroup& group : each->machine()->groups().all()) {
      if (group.ap() != nullptr) ap_bytes += group.ap()->stored_bytes();
    }
    if (const cp::Engine* log = each->machine()->cp_engine()) {
      StatusResult status;
      log->describe(status);
      bytes = status.base_live_bytes + status.table_bytes;
    }
    constexpr std::size_t kLeastRowBytes = 32;
    largest = std::max(largest, bytes + ap_bytes);
    rows = std::max(rows, ap_bytes / std::max(options.sync_slice_bytes, kLeastRowBytes));
  }
  // A sync has two slices in flight per round trip, and a slice holds at least one row.
  return net->transfer_bound(largest * static_cast<std::uint64_t>(options.nodes - 1), rows / 2);
}

}  // namespace capstan::sim
