#include "tests/sim/causal_reads.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/engine.h"

namespace capstan::sim {
namespace {

constexpr const char* kHashKey = "causal-hash";
constexpr const char* kKeyPrefix = "causal/";
constexpr Micros kAfterFaults = 500 * kMillisecond;

bool is_field(const std::string& slot) { return !slot.starts_with(kKeyPrefix); }

RequestOp data_op(std::vector<std::string> args) { return {DataRequest{std::move(args)}}; }

template <class Versions>
void raise_to(Versions& versions, const Versions& other) {
  for (const auto& [slot, number] : other) versions[slot] = std::max(versions[slot], number);
}

}  // namespace

void CausalReads::start() {
  running_ = rng_.chance(0.5);
  if (running_) step();
}

void CausalReads::step() {
  const Micros now = cluster_.world.now();
  running_ = now < cluster_.options.chaos + kAfterFaults;
  if (!running_) return;
  act(cluster_.any_node(rng_).number(), now < cluster_.options.chaos && rng_.chance(0.5));
  cluster_.world.after(rng_.between(0, 16 * kMillisecond), [this] { step(); });
}

std::optional<Actor> CausalReads::actor_of(int node) {
  const auto* machine = cluster_.node(node).running() ? cluster_.node(node).machine() : nullptr;
  if (machine == nullptr || machine->ap_engine() == nullptr) return std::nullopt;
  return machine->ap_engine()->fingerprint().actor;
}

void CausalReads::turned(int node) {
  if (!running_ || clients_[node].busy || !actor_of(node)) return;
  if (cluster_.node(node).machine()->ap_engine()->fingerprint().ahead_hash == 0) return;
  if (!rng_.chance(0.4)) return;
  cluster_.counters.add("causal requests while a sync is merged");
  cluster_.world.after(0, [this, node] {
    act(node, cluster_.world.now() < cluster_.options.chaos && rng_.chance(0.3));
  });
}

void CausalReads::act(int node, bool writes) {
  const std::optional<Actor> actor = actor_of(node);
  if (!actor) return;
  Client& client = clients_[node];
  if (client.actor != *actor) client = {*actor, std::to_string(clients_started_++), {}};
  if (client.busy) return;
  writes || slots_.empty() ? write(node) : read(node);
}

// The reply counts only if the same actor has given it.
void CausalReads::submit(int node, TxnRequest txn,
                         std::move_only_function<void(const TxnResult&)> done) {
  clients_[node].busy = true;
  txn.in_order = true;
  auto finish = [this, node, actor = clients_[node].actor,
                 done = std::move(done)](const Reply& reply) mutable {
    if (clients_[node].actor != actor) return;
    clients_[node].busy = false;
    if (reply.reason == Reason::kInvalid) cluster_.world.fail("answers", reply.detail);
    const auto* result = std::get_if<TxnResult>(&reply.body);
    const bool served = reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
    if (served && result != nullptr && actor_of(node) == actor) done(*result);
  };
  cluster_.node(node).submit(std::move(txn), std::move(finish));
}

void CausalReads::write(int node) {
  const Client& client = clients_[node];
  const std::size_t number = writes_.size();
  Write& write = writes_.emplace_back(node, cluster_.world.now(), client.seen);
  const std::string key = kKeyPrefix + client.name, value = std::to_string(number);
  TxnRequest txn;
  for (const std::string& slot : {key + "a", key + "b", key + "c", client.name}) {
    if (!rng_.chance(0.45)) continue;
    if (std::ranges::find(slots_, slot) == slots_.end()) slots_.push_back(slot);
    write.implies[slot] = number;
    txn.success.push_back(is_field(slot) ? data_op({"hset", kHashKey, slot, value})
                                         : RequestOp{PutRequest{.key = slot, .value = value}});
  }
  submit(node, std::move(txn), [this, node, number](const TxnResult&) {
    writes_[number].is_acknowledged = true;
    raise_to(clients_[node].seen, writes_[number].implies);
  });
}

// Reads a range of all keys, the hash, or up to three single keys and fields.
void CausalReads::read(int node) {
  std::vector<std::string> asked;
  TxnRequest txn;
  const bool scans = rng_.chance(0.15);
  if (scans || rng_.chance(0.15)) {
    asked = slots_;
    if (!scans) std::erase_if(asked, [](const std::string& slot) { return !is_field(slot); });
    txn.success.push_back(data_op({"hgetall", kHashKey}));
    if (scans) txn.success.push_back({RangeRequest{.range = {kKeyPrefix, "causal0"}}});
  } else {
    for (std::size_t left = 1 + rng_.below(3); left > 0; --left) {
      const std::string& slot = asked.emplace_back(slots_[rng_.below(slots_.size())]);
      txn.success.push_back(is_field(slot) ? data_op({"hgetall", kHashKey})
                                           : RequestOp{RangeRequest{.range = {slot, {}}}});
    }
  }
  submit(node, std::move(txn), [this, node, asked](const TxnResult& result) {
    Versions found;
    for (const ResponseOp& response : result.responses) {
      if (const auto* range = std::get_if<RangeResult>(&response.result)) {
        for (const KeyValue& kv : range->kvs) found[kv.key] = std::stoul(kv.value);
        continue;
      }
      const auto& words =
          std::get<std::vector<DataResult>>(std::get<DataResult>(response.result).value);
      for (std::size_t i = 0; i + 1 < words.size(); i += 2) {
        found[std::get<std::string>(words[i].value)] =
            std::stoul(std::get<std::string>(words[i + 1].value));
      }
    }
    check(node, asked, found);
  });
}

void CausalReads::check(int node, const std::vector<std::string>& asked, const Versions& found) {
  // A lost write can be discarded, or be salvaged row by row without its dependencies. If its node
  // crashed before it stored the write, the corrupted copy of a peer can be the only one.
  const auto is_excused = [this](const Write& write) {
    const FaultLog& log = cluster_.faults->log();
    const bool has_own_copy =
        write.is_acknowledged || !log.held_since(write.node, Effect::kDown, write.time);
    const auto has_corrupted_it = [&](const auto& one) {
      return (one->number() == write.node || !has_own_copy) &&
             log.held_since(one->number(), Effect::kCorrupt, write.time);
    };
    return cluster_.faults->may_have_lost(write.node, write.time) ||
           std::ranges::any_of(cluster_.nodes, has_corrupted_it);
  };
  Versions& seen = clients_[node].seen;
  for (const auto& [slot, number] : found) {
    if (!is_excused(writes_[number])) raise_to(seen, writes_[number].implies);
  }
  cluster_.counters.add("causal reads");
  for (const std::string& slot : asked) {
    const auto needed = seen.find(slot);
    const auto shown = found.find(slot);
    if (needed == seen.end() || is_excused(writes_[needed->second])) continue;
    if (shown != found.end() && shown->second >= needed->second) continue;
    return cluster_.world.fail(
        "causal reads", cluster_.node(node).name() + " shows " + slot + " as " +
                            (shown == found.end() ? "absent" : std::to_string(shown->second)) +
                            " after a write that includes or follows write " +
                            std::to_string(needed->second));
  }
}

}  // namespace capstan::sim
