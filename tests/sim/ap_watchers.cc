#include "tests/sim/ap_watchers.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine.h"
#include "tests/sim/keyspace_users.h"

namespace capstan::sim {

namespace {

constexpr Micros kLookAfter = 100 * kMillisecond;
// But those behind, which may be in keyspaces of their own (tests/sim/keyspace_users.h).
const KeyRange kAllKeys{std::string(1, '\0'), "~"};

std::string text_of(const KeyValue& kv) {
  return kv.key + "=" + kv.value + " (" + std::to_string(kv.create_revision.value) + ", " +
         std::to_string(kv.mod_revision.value) + ", " + std::to_string(kv.version) + ")";
}

std::map<std::string, KeyValue> copy_of(const std::vector<KeyValue>& kvs) {
  std::map<std::string, KeyValue> copy;
  for (const KeyValue& kv : kvs) {
    if (!kv.key.starts_with(kEnding) && !KeyspaceUsers::is_of(kv.key)) copy[kv.key] = kv;
  }
  return copy;
}

}  // namespace

ApWatchers::ApWatchers(Cluster& cluster) : cluster_(cluster), rng_(cluster.world.rng.watchers) {
  for (int i = 0; i < cluster.options.watchers; ++i) {
    all_.push_back(std::make_unique<Watcher>());
    all_.back()->node = cluster.nodes.pick(rng_);
  }
}

void ApWatchers::start() {
  for (auto& watcher : all_) {
    cluster_.world.after(rng_.between(0, 500) * kMillisecond,
                         [this, w = watcher.get()] { look_after(*w); });
  }
}

void ApWatchers::look_after(Watcher& watcher) {
  SimNode& node = cluster_.node(watcher.node);
  if (watcher.stream == nullptr || !node.running() || node.life() != watcher.life) {
    connect(watcher);
  } else {
    node.post([this, &watcher, connection = watcher.connection](node::Machine&) {
      // Of the turn in which it fell asleep the end may still come, and wake it.
      if (connection != watcher.connection || watcher.pull_due ||
          watcher.pulled_at == cluster_.world.now()) {
        return;
      }
      if (watcher.stream->next()) broken(watcher, "was not woken for what waits for it");
    });
  }
  cluster_.world.after(kLookAfter, [this, &watcher] { look_after(watcher); });
}

// Only the very next life of a node that lost nothing is sure to count revisions on. (Its end
// counts as a life, too.)
bool ApWatchers::may_go_on(const Watcher& watcher) const {
  const SimNode& node = cluster_.node(watcher.node);
  return watcher.covered > 0 && watcher.durable >= watcher.covered &&
         node.life() == watcher.life + 2 && !node.impaired_at_start() &&
         !cluster_.faults->log().held_since(watcher.node, Effect::kNewDisk, watcher.connected_at);
}

void ApWatchers::connect(Watcher& watcher) {
  ++watcher.connection;
  watcher.stream.reset();
  watcher.pull_due = watcher.asked_progress = watcher.finished = false;
  SimNode& node = cluster_.node(watcher.node);
  if (!node.running()) return;
  const bool goes_on = may_go_on(watcher) && rng_.chance(0.7);
  watcher.life = node.life();
  watcher.connected_at = cluster_.world.now();
  if (!goes_on) watcher.covered = 0;
  node.post([this, &watcher, goes_on, connection = watcher.connection](node::Machine& machine) {
    if (connection != watcher.connection) return;
    if (!machine.can_commit() || !machine.knows_keyspaces()) {  // it answers no reads
      cluster_.world.after(kLookAfter, [this, &watcher, connection] {
        if (connection == watcher.connection) connect(watcher);
      });
      return;
    }
    if (goes_on) {
      cluster_.counters.add("AP watches resumed");
    } else {
      const Reply reply = reply_at_once(machine, RangeRequest{.range = kAllKeys}, kRootUser);
      const auto* all = std::get_if<RangeResult>(&reply.body);
      watcher.copy = copy_of(all != nullptr ? all->kvs : std::vector<KeyValue>());
      watcher.covered = reply.header.revision.value;
      watcher.durable = 0;
    }
    watcher.stream = machine.watch({.ready =
                                        [this, &watcher, connection] {
                                          if (connection == watcher.connection) pull_soon(watcher);
                                        },
                                    .caller = kRootUser});
    WatchRequest request;
    request.range = kAllKeys;
    watcher.start = watcher.covered + 1;
    request.start_revision = static_cast<std::int64_t>(watcher.start);
    request.prev_kv = true;
    watcher.stream->create(std::move(request));
  });
}

void ApWatchers::pull_soon(Watcher& watcher) {
  if (watcher.pull_due) return;
  watcher.pull_due = true;
  const Micros pause = finishing_ ? kMillisecond : cluster_.options.watch_pause_max;
  cluster_.world.after(rng_.between(0, pause), [this, &watcher, connection = watcher.connection] {
    // A stream ends with its process, and look_after() opens the next one.
    SimNode& node = cluster_.node(watcher.node);
    if (connection != watcher.connection || node.life() != watcher.life) return;
    node.post([this, &watcher, connection](node::Machine& machine) {
      if (connection != watcher.connection) return;
      watcher.pull_due = false;
      pull(watcher, machine);
    });
  });
}

void ApWatchers::pull(Watcher& watcher, node::Machine& machine) {
  const std::uint64_t connection = watcher.connection;
  watcher.pulled_at = cluster_.world.now();
  while (auto message = watcher.stream->next()) {
    take(watcher, *std::move(message), machine);
    if (connection != watcher.connection) return;
  }
  if (!finishing_ || watcher.finished || watcher.asked_progress) return;
  // Progress is withheld until the node reaches the start revision. Until then no event is owed.
  const Reply now = reply_at_once(machine, RangeRequest{.range = {"none", ""}}, kRootUser);
  watcher.finished = now.outcome == Outcome::kOk && now.header.revision.value + 1 == watcher.start;
  if (watcher.finished) return;
  watcher.asked_progress = true;
  watcher.stream->ask_progress();
}

void ApWatchers::take(Watcher& watcher, WatchMessage message, node::Machine& machine) {
  const std::uint64_t revision = message.header.revision.value;
  if (message.end && message.end->reason == Reason::kRemoved &&
      cluster_.faults->log().is_open(watcher.node, Effect::kRemoval)) {
    cluster_.counters.add("AP watches ended by a removal");
    watcher.covered = 0;
    return connect(watcher);
  }
  if (message.end) return broken(watcher, "lost its stream: " + message.end->detail);
  if (message.canceled) {
    // Who came while auth was off is nobody once it is on, and has to come again.
    const bool of_nobody = message.cancel_reason.contains("permission denied");
    if (!message.compacted && !of_nobody) {
      return broken(watcher, "was canceled: " + message.cancel_reason);
    }
    cluster_.counters.add(of_nobody ? "AP watches of nobody" : "AP watches left behind");
    watcher.covered = 0;
    return connect(watcher);
  }
  watcher.durable = std::max(watcher.durable, revision);
  for (WatchEvent& event : message.events) {
    if (event.kv.mod_revision.value > revision) {
      return broken(watcher, "was sent an event ahead of its header");
    }
    take_event(watcher, std::move(event));
  }
  cluster_.counters.add("AP watch events", message.events.size());
  if (message.id != -1) return;
  if (revision < std::max(watcher.covered, watcher.start)) {
    return broken(watcher, "was sent progress " + std::to_string(revision) + ", but started at " +
                               std::to_string(watcher.start) + " and had all up to " +
                               std::to_string(watcher.covered));
  }
  watcher.asked_progress = false;
  // What is applied may wait for the disk.
  const Reply now = reply_at_once(machine, RangeRequest{.range = {"none", ""}}, kRootUser);
  watcher.finished = revision == now.header.revision.value;
}

void ApWatchers::take_event(Watcher& watcher, WatchEvent event) {
  const std::string what = (event.deleted ? "delete " : "put ") + text_of(event.kv);
  if (event.kv.mod_revision.value <= watcher.covered) {
    return broken(watcher, "was sent " + what + ", and had all up to " +
                               std::to_string(watcher.covered) + " before");
  }
  watcher.covered = event.kv.mod_revision.value;
  if (event.kv.key.starts_with(kEnding)) return;
  const auto had = watcher.copy.find(event.kv.key);
  const bool there = had != watcher.copy.end();
  if (there != event.prev.has_value() || (there && had->second != *event.prev)) {
    return broken(watcher, "was sent " + what + " after " +
                               (event.prev ? text_of(*event.prev) : "nothing") + ", and had " +
                               (there ? text_of(had->second) : "nothing"));
  }
  if (!event.deleted) {
    watcher.copy[event.kv.key] = std::move(event.kv);
  } else if (there) {
    watcher.copy.erase(had);
  } else {
    broken(watcher, "was sent " + what + ", which was not there");
  }
}

void ApWatchers::broken(const Watcher& watcher, const std::string& what) {
  cluster_.world.fail("watch", "a watcher of n" + std::to_string(watcher.node + 1) + " " + what);
}

void ApWatchers::finish(const std::vector<int>& members) {
  finishing_ = true;
  for (auto& watcher : all_) {
    if (std::ranges::find(members, watcher->node) == members.end()) {
      watcher->node = members[rng_.below(members.size())];
      watcher->covered = 0;
      connect(*watcher);
    }
    if (watcher->stream != nullptr) pull_soon(*watcher);
  }
}

bool ApWatchers::finished() const {
  return std::ranges::all_of(all_, [](const auto& watcher) { return watcher->finished; });
}

std::string ApWatchers::check(int node, const std::vector<KeyValue>& kvs) const {
  const std::map<std::string, KeyValue> held = copy_of(kvs);
  for (const auto& watcher : all_) {
    if (watcher->node != node || watcher->copy == held) continue;
    std::string text = "what a watch has shown of n" + std::to_string(node + 1) + " is";
    for (const auto& [key, kv] : watcher->copy) text += " " + text_of(kv);
    text += ", and it holds";
    for (const auto& [key, kv] : held) text += " " + text_of(kv);
    return text;
  }
  return {};
}

}  // namespace capstan::sim
