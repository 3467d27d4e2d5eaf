#include "tests/sim/renewals.h"

#include <algorithm>
#include <array>
#include <utility>

#include "ap/engine/engine.h"

namespace capstan::sim {
namespace {

constexpr int kRenewalClients = 4;
constexpr Micros kLongTtl = 1'000'000 * kSecond;  // longer than any clock is wrong by
constexpr Micros kNoTtl = 2 * kLongTtl;           // PERSIST
constexpr Micros kDeadlineRounding = 2 * kMillisecond;
constexpr const char* kReused = "reused";

RequestOp command_op(std::vector<std::string> args) { return {DataRequest{std::move(args)}}; }

}  // namespace

bool keeps_renewals(const SimNode& node) {
  return node.running() && node.machine()->versions().active >= ClusterVersion::k4;
}

bool may_renew_late(const SimNode& node) {
  return node.running() && node.machine()->ap_engine()->fingerprint().provisional;
}

int pick_other_side(Cluster& cluster, Rng& rng, int home) {
  int node = cluster.nodes.pick(rng);
  for (int draws = 0; draws < 3; ++draws) {
    if (cluster.net->blocked(home, node) || !cluster.net->linked(home, node)) {
      if (node != home && cluster.node(node).running()) break;
    }
    node = cluster.nodes.pick(rng);
  }
  return node;
}

void maybe_isolate_peer(Cluster& cluster, Rng& rng, int home, Micros lasts) {
  const int peer = cluster.nodes.pick(rng);
  if (!cluster.options.isolate || peer == home || !rng.chance(0.3)) return;
  const int cut = cluster.faults->cut({{peer}, cluster.nodes.all_but({peer})}, "isolated");
  cluster.world.after(lasts, [&cluster, cut] { cluster.faults->lift(cut); });
}

std::string lasting_problem(Cluster& cluster, const std::function<std::string()>& problem) {
  constexpr Micros kRepairedWithin = 3 * kSecond;
  const Micros limit = cluster.world.now() + kRepairedWithin;
  std::string text = problem();
  while (!text.empty() && cluster.world.now() < limit && !cluster.world.failed()) {
    cluster.wait(50 * kMillisecond);
    text = problem();
  }
  return text;
}

bool RenewalPromises::holds_on(int node) const {
  return std::ranges::any_of(promises_, [&](const Promise& promise) {
    return promise.node == node && cluster_.world.now() + kDeadlineRounding < promise.until;
  });
}

std::string RenewalPromises::check(int node, const Elements& found, bool has_converged) const {
  const Faults& faults = *cluster_.faults;
  for (const Promise& promise : promises_) {
    if (cluster_.world.now() + kDeadlineRounding >= promise.until) continue;
    if (cluster_.options.clock && promise.until < kLongTtl) continue;
    if (has_converged ? faults.may_have_altered(promise.node, promise.start)
                      : promise.node != node || faults.lacks_disk_of(node, promise.start)) {
      continue;
    }
    cluster_.counters.add(has_converged ? "renewals checked after the heal" : "renewals checked");
    for (const std::string& element : promise.elements) {
      if (found.contains(element)) continue;
      return cluster_.node(node).name() + " lacks the element " + element + ", which " +
             cluster_.node(promise.node).name() + " held at its renewal at " +
             std::to_string(promise.start);
    }
  }
  return "";
}

void Renewals::start() {
  for (int client = 0; cluster_.options.renewals && client < kRenewalClients; ++client) begin_key();
}

void Renewals::begin_key() {
  const std::int64_t renewals = rng_.chance(0.25) ? 0 : rng_.between(1, 4);
  pause(keys_.emplace_back(
      kEnding + "-renewed-" + std::to_string(keys_.size()), static_cast<Type>(rng_.below(6)),
      cluster_.nodes.pick(rng_), rng_.between(50, 400) * kMillisecond, renewals,
      2 * renewals + rng_.between(4, 8), rng_.chance(0.7), RenewalPromises(cluster_)));
}

void Renewals::pause(Key& key) {
  const Micros longest = key.renewals_left > 0 ? key.ttl / 2 : key.ttl;
  cluster_.world.after(rng_.between(1, longest), [this, &key] {
    if (cluster_.world.now() >= cluster_.options.chaos) return;
    key.steps_left-- > 0 ? act(key) : begin_key();
  });
}

// The TTLs of a key never get shorter, so a later renewal takes back no promise.
void Renewals::act(Key& key) {
  const int any_node = pick_other_side(cluster_, rng_, key.home);
  if (!key.first_write) {
    key.is_checked = keeps_renewals(cluster_.node(key.home));
    send(key, key.home, true, key.ttl);
  } else if (key.renewals_left > 0 && rng_.chance(0.6)) {
    if (key.renewals_left == 1) maybe_isolate_peer(cluster_, rng_, key.home, 3 * key.ttl);
    const bool is_long = --key.renewals_left == 0 && key.ends_with_long_ttl;
    const Micros ttl = !is_long ? key.ttl : rng_.chance(0.5) ? kLongTtl : kNoTtl;
    const bool adds = key.type != Type::kString && rng_.chance(0.3);
    send(key, rng_.chance(0.8) ? key.home : any_node, adds, ttl);
  } else if (rng_.chance(0.3)) {
    refuse_write(key, any_node);
  } else {
    send(key, any_node, key.type != Type::kString && rng_.chance(0.8), 0);
  }
}

void Renewals::refuse_write(Key& key, int node) {
  RequestBody body = PutRequest{.key = key.name, .value = "refused", .lease = 404};
  if (rng_.chance(0.5)) {
    body = cluster_.options.conditions ? redis_command({"xadd", key.name, "1-1", "refused", "1"})
                                       : redis_command({"set", key.name, "refused", "nx"});
  }
  key.history += "\n    " + std::to_string(cluster_.world.now()) + ' ' +
                 cluster_.node(node).name() + " refused write";
  requests_.submit(node, request_of(std::move(body)), [this, &key](const Reply&) { pause(key); });
}

// One transaction adds an element, sets the TTL and reads the key.
void Renewals::send(Key& key, int node, bool adds, Micros ttl) {
  Step step{node, cluster_.world.now(), may_renew_late(cluster_.node(node)), {}, ttl};
  TxnRequest txn = txn_of({});
  if (key.type == Type::kHash || key.type == Type::kSet || key.type == Type::kSortedSet) {
    if (adds && reuse_rng_.chance(0.7)) step.reuse = Reuse::kAdds;
    if (step.reuse == Reuse::kNone && key.first_write && reuse_rng_.chance(0.7)) {
      step.reuse = Reuse::kRemoves;
    }
    if (step.reuse != Reuse::kNone) txn.success.push_back(reuse_of(key, step.reuse));
  }
  if (adds) {
    step.element = std::to_string(key.elements++);
    txn.success.push_back(addition(key, *step.element));
  }
  if (ttl == kNoTtl) {
    txn.success.push_back(command_op({"persist", key.name}));
  } else if (ttl > 0) {
    txn.success.push_back(command_op({"pexpire", key.name, std::to_string(ttl / kMillisecond)}));
  }
  txn.success.push_back(read_of(key));
  Request request = request_of(std::move(txn));
  if (rng_.chance(0.25)) {
    request.consistency = {ConsistencyLevel::kQuorum, ConsistencyLevel::kQuorum};
  }
  requests_.submit(node, std::move(request), [this, &key, step](const Reply& reply) {
    note_reply(key, step, reply);
    pause(key);
  });
}

void Renewals::note_reply(Key& key, const Step& step, const Reply& reply) {
  const Micros now = cluster_.world.now();
  key.history += "\n    " + std::to_string(step.start) + '-' + std::to_string(now) + ' ' +
                 cluster_.node(step.node).name() + (step.may_be_late ? " (provisional)" : "") +
                 (step.element ? " adds " + *step.element : "") +
                 (step.reuse == Reuse::kAdds ? " and the reused element" : "") +
                 (step.reuse == Reuse::kRemoves ? " removes the reused element" : "") +
                 (step.ttl > 0 ? " TTL " + std::to_string(step.ttl) : "") + ' ' +
                 std::string(to_text(reply.outcome)) + ':';
  if (reply.outcome == Outcome::kFailed) return;
  const bool is_late = key.first_write && step.start > key.last_deadline;
  key.has_lapsed = key.has_lapsed || is_late;
  if (!key.first_write) {
    key.first_write = step;
    key.is_first_write_stored = is_acknowledged(reply);
  }
  if (step.reuse == Reuse::kAdds) key.reused.push_back({step});
  bool renews = step.ttl > 0, is_unaware = true;
  if (is_acknowledged(reply)) {
    const std::vector<ResponseOp>& responses = std::get<TxnResult>(reply.body).responses;
    Elements found = elements_in(key, responses.back());
    for (const std::string& element : found) key.history += ' ' + element;
    found.erase(kReused);  // a removal takes back the promise of a renewal
    if (step.reuse == Reuse::kRemoves && words_of(responses.front()).front() == "1") {
      for (ReusedAddition& one : key.reused) {
        if (found.contains(*one.write.element) && !one.removal) one.removal = step;
      }
    }
    renews = renews && words_of(responses[responses.size() - 2]) == std::vector<std::string>{"1"};
    fail(key, check(key, step, found, false));
    is_unaware = !found.contains(*key.first_write->element);
    if (renews && (!step.may_be_late || key.promises.holds_on(step.node))) {
      key.promises.add({step.node, step.start, step.start + step.ttl, found});
    }
    if (is_late && step.element && !step.may_be_late) key.later_writes.push_back(step);
  }
  key.has_unaware_write = key.has_unaware_write || (step.element && is_unaware);
  if (!renews) return;
  // An unverified clock does not expire the key that a write updates, so this renewal is in time.
  if (step.may_be_late && (step.element || step.reuse == Reuse::kRemoves)) key.has_lapsed = false;
  key.last_deadline = std::max(key.last_deadline, now + step.ttl + kDeadlineRounding);
  key.later_writes.clear();
}

std::string Renewals::check(const Key& key, const Step& read, const Elements& found,
                            bool has_converged) const {
  if (!key.is_checked) return "";
  std::string broken = key.promises.check(read.node, found, has_converged);
  const bool has_lapsed = key.has_lapsed || (has_converged && read.start > key.last_deadline);
  if (!broken.empty() || !has_lapsed || cluster_.options.clock || read.may_be_late) return broken;
  // Expired contents can be visible until the nodes have merged them with a concurrent write.
  if (key.has_unaware_write && !has_converged) return "";
  cluster_.counters.add("expired keys checked");
  const Faults& faults = *cluster_.faults;
  const Step& first = *key.first_write;
  // The element can return without its TTL if only a lost or corrupted disk held the write. That
  // disk is a peer's if the origin crashed before it stored the write.
  const auto is_corrupted = [&](const auto& node) {
    return faults.log().held_since(node->number(), Effect::kCorrupt, first.start);
  };
  const bool may_be_salvaged = !key.is_first_write_stored &&
                               faults.log().held_since(first.node, Effect::kDown, first.start) &&
                               std::ranges::any_of(cluster_.nodes, is_corrupted);
  if (found.contains(*first.element) && !faults.may_have_altered(first.node, first.start) &&
      !may_be_salvaged) {
    return cluster_.node(read.node).name() + " shows an element that has expired";
  }
  if (!has_converged) return "";
  for (const Step& write : key.later_writes) {
    if (found.contains(*write.element) || faults.may_have_altered(write.node, write.start))
      continue;
    return "the element " + *write.element + " was added after the deadline, and is gone";
  }
  return "";
}

// The addition of the first write expires with the other element of that write.
std::string Renewals::check_removals(const Key& key, const Elements& found) const {
  const auto is_intact = [&](const Step& step) {
    return !cluster_.faults->may_have_altered(step.node, step.start);
  };
  const auto is_gone = [&](const ReusedAddition& one) {
    const bool has_expired = one.write.element == key.first_write->element &&
                             !found.contains(*one.write.element) && !cluster_.options.clock;
    return is_intact(one.write) && (has_expired || (one.removal && is_intact(*one.removal)));
  };
  if (key.reused.empty() || !std::ranges::all_of(key.reused, is_gone)) return "";
  cluster_.counters.add("removals of reused elements checked");
  return found.contains(kReused) ? "the reused element is back after its removal" : "";
}

void Renewals::fail(const Key& key, const std::string& problem) {
  if (problem.empty()) return;
  constexpr std::array kTypeNames{"string", "counter", "hash", "set", "sorted set", "list"};
  const std::string type = kTypeNames.at(static_cast<std::size_t>(key.type));
  cluster_.world.fail(kRenewalOracle, type + ' ' + key.name + ": " + problem + key.history);
}

// A counter has one bit for each element.
RequestOp Renewals::addition(const Key& key, const std::string& element) {
  switch (key.type) {
    case Type::kString:
      return command_op({"set", key.name, element});
    case Type::kCounter:
      return command_op({"incrby", key.name, std::to_string(1LL << std::stoi(element))});
    case Type::kHash:
      return command_op({"hset", key.name, element, "v"});
    case Type::kSet:
      return command_op({"sadd", key.name, element});
    case Type::kSortedSet:
      return command_op({"zadd", key.name, "1", element});
    case Type::kList:
      return command_op({"rpush", key.name, element});
  }
  std::unreachable();
}

// All three types store the element in counter slots.
RequestOp Renewals::reuse_of(const Key& key, Reuse reuse) {
  if (reuse == Reuse::kRemoves) {
    const char* name = key.type == Type::kHash ? "hdel" : key.type == Type::kSet ? "srem" : "zrem";
    return command_op({name, key.name, kReused});
  }
  if (key.type == Type::kHash) return command_op({"hincrby", key.name, kReused, "1"});
  if (key.type == Type::kSet) return command_op({"sadd", key.name, kReused});
  return command_op({"zincrby", key.name, "1", kReused});
}

RequestOp Renewals::read_of(const Key& key) {
  switch (key.type) {
    case Type::kString:
    case Type::kCounter:
      return {RangeRequest{.range = {key.name, ""}}};
    case Type::kHash:
      return command_op({"hkeys", key.name});
    case Type::kSet:
      return command_op({"smembers", key.name});
    case Type::kSortedSet:
      return command_op({"zrange", key.name, "0", "-1"});
    case Type::kList:
      return command_op({"lrange", key.name, "0", "-1"});
  }
  std::unreachable();
}

Renewals::Elements Renewals::elements_in(const Key& key, const ResponseOp& response) {
  const std::vector<std::string> words = words_of(response);
  if (key.type != Type::kCounter || words.empty()) return {words.begin(), words.end()};
  Elements bits;
  const auto sum = static_cast<std::uint64_t>(std::stoll(words.front()));
  for (unsigned bit = 0; bit < 64; ++bit) {
    if ((sum >> bit & 1U) != 0) bits.insert(std::to_string(bit));
  }
  return bits;
}

void Renewals::verify(const std::vector<int>& members) {
  for (Key& key : keys_) {
    if (!key.first_write || !key.is_checked) continue;
    for (const int node : members) {
      const auto problem = [&]() -> std::string {
        const Step read{node, cluster_.world.now(), false};
        const auto result = requests_.insist(node, txn_of({read_of(key)}));
        if (!result) return "";
        const Elements found = elements_in(key, result->responses.front());
        const std::string broken = check(key, read, found, true);
        return broken.empty() ? check_removals(key, found) : broken;
      };
      fail(key, lasting_problem(cluster_, problem));
    }
  }
}

void Renewals::remove_keys(const std::vector<int>& members) {
  std::vector<std::string> removal{"del"};
  for (const Key& key : keys_) removal.push_back(key.name);
  if (!keys_.empty() && !cluster_.world.failed())
    requests_.insist(members.front(), redis_command(std::move(removal)));
}

}  // namespace capstan::sim
