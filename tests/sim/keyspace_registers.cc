#include "tests/sim/keyspace_registers.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "lab/check/causal.h"
#include "lab/check/linearizable.h"
#include "tests/sim/ap_sessions.h"

namespace capstan::sim {

void KeyspaceRegisters::later() {
  cluster_.world.after(rng_.between(kMillisecond, 40 * kMillisecond), [this] {
    if (stopped_) return;
    SimNode& node = cluster_.any_node(rng_);
    if (node.running()) ask(node);
    later();
  });
}

void KeyspaceRegisters::ask(SimNode& node) {
  Seen& seen = all_.emplace_back();
  lab::Operation& op = seen.op;
  seen.life = node.life();
  op.node = static_cast<std::uint32_t>(node.number());
  op.client = static_cast<std::uint32_t>(all_.size());
  op.key = keys_[rng_.below(keys_.size())];
  op.start = cluster_.world.now();
  Request request;
  if (rng_.chance(0.4)) {
    op.kind = lab::OpKind::kPut;
    op.value = "r" + std::to_string(all_.size());
    request.body = PutRequest{.key = op.key, .value = op.value};
  } else {
    request.body = RangeRequest{.range = {op.key, ""}};
    if (rng_.chance(0.3)) seen.after = last_[op.key];
    if (seen.after != nullptr) request.after = seen.after->token;
  }
  node.submit(std::move(request), [this, &seen, &node](const Reply& reply) {
    seen.mode = reply.mode;
    seen.epoch = reply.epoch;
    seen.is_misrouted = reply.mode == Mode::kAp && reply.epoch == Epoch{1} &&
                        cluster_.faults->log().held_since(node.number(), Effect::kNewDisk, 0) &&
                        cluster_.faults->log().is_open(node.number(), Effect::kFilling) &&
                        !node.has_had_link_since(seen.life);
    seen.op.outcome = reply.outcome;
    seen.op.end = cluster_.world.now();
    const auto* range = std::get_if<RangeResult>(&reply.body);
    if (range != nullptr && !range->kvs.empty()) seen.op.read = range->kvs.front().value;
    if (!seen.op.acknowledged()) return;
    if (seen.after != nullptr && seen.after->epoch != seen.epoch) {
      cluster_.counters.add("reads with a token of another epoch");
    }
    if (seen.op.is_write()) seen.token = token_at(node).value_or("");
    if (!seen.token.empty()) last_[seen.op.key] = &seen;
  });
}

// Drops the AP operations of nodes with a disk fault, and the AP reads of their writes.
void KeyspaceRegisters::drop_doubtful() {
  const auto is_faulty = [this](const Seen& seen) {
    return cluster_.faults->may_have_altered(static_cast<int>(seen.op.node), 0);
  };
  std::set<std::string> values;
  for (const Seen& seen : all_) {
    const bool is_cp = seen.op.acknowledged() && seen.mode == Mode::kCp;
    if (seen.op.is_write() && !is_cp && is_faulty(seen)) values.insert(seen.op.value);
  }
  for (Seen& seen : all_) {
    if (seen.mode != Mode::kAp || !seen.op.acknowledged()) continue;
    if (is_faulty(seen) || values.contains(seen.op.read.value_or(""))) {
      seen.op.outcome = Outcome::kFailed;
    }
  }
}

std::string KeyspaceRegisters::check(const std::set<Epoch>& fed) {
  drop_doubtful();
  std::set<std::pair<Epoch, Mode>> epochs;
  for (const Seen& seen : all_) {
    if (seen.op.acknowledged()) epochs.emplace(seen.epoch, seen.mode);
  }
  for (const auto& [epoch, mode] : epochs) {
    if (fed.contains(epoch)) continue;
    if (std::string wrong = check(epoch, mode); !wrong.empty()) {
      return "epoch " + std::to_string(epoch.value) + ", " + std::string(to_text(mode)) + ": " +
             wrong;
    }
    cluster_.counters.add("epochs of keyspaces judged by what was seen");
  }
  return check_across(fed.empty());
}

// A member that was left out goes on in its epoch until it hears of the next, and what it alone had
// is not in that: then only the token of a write in CP mode promises anything.
std::string KeyspaceRegisters::check_across(bool all_took_part) const {
  const auto must_see = [&](const Seen& read, const Seen& write) {
    if (read.op.key != write.op.key || write.op.end >= read.op.start) return false;
    if (!all_took_part) return read.after == &write && write.mode == Mode::kCp;
    return read.after == &write || write.mode == Mode::kCp || read.mode == Mode::kCp;
  };
  const auto overwrites = [](const Seen& write, const Seen& old) {
    const bool one_node = write.op.node == old.op.node && write.life == old.life;
    return old.op.end < write.op.start &&
           (one_node || write.mode == Mode::kCp || old.mode == Mode::kCp);
  };
  std::map<std::string, const Seen*> writes;  // by value
  for (const Seen& seen : all_) {
    if (seen.op.is_write() && seen.op.acknowledged()) writes[seen.op.value] = &seen;
  }
  for (const Seen& read : all_) {
    if (read.op.is_write() || !read.op.acknowledged()) continue;
    const std::optional<std::string>& shown = read.op.read;
    if (shown && !writes.contains(*shown)) continue;  // nobody knows when that was written
    for (const auto& [value, write] : writes) {
      if (!must_see(read, *write) || (shown && !overwrites(*write, *writes.at(*shown)))) continue;
      if (write->is_misrouted || (read.is_misrouted && read.after != write)) {
        cluster_.counters.add("writes missed because a node knew no keyspace");
        continue;
      }
      return read.op.key + " was read as " + shown.value_or("nothing") + " in epoch " +
             std::to_string(read.epoch.value) + " after " + value +
             " had taken its place in epoch " + std::to_string(write->epoch.value);
    }
  }
  return {};
}

// Each client with one operation open at a time.
lab::History KeyspaceRegisters::history_of(Epoch epoch, Mode mode) const {
  const auto is_here = [&](const Seen& seen) {
    return seen.op.acknowledged() && seen.epoch == epoch && seen.mode == mode;
  };
  std::set<std::string> read;
  for (const Seen& seen : all_) {
    if (is_here(seen) && seen.op.read) read.insert(*seen.op.read);
  }
  lab::History history;
  // By node and life, each with the end of its last operation: a session has one open at a time.
  std::map<std::pair<std::uint32_t, std::uint64_t>, std::map<std::uint32_t, Micros>> sessions;
  for (const Seen& seen : all_) {
    // A part of an AP group that was to leave it, and stayed, had an epoch of its own meanwhile.
    const bool stayed = mode == Mode::kAp && seen.mode == mode && seen.op.acknowledged() &&
                        read.contains(seen.op.value);
    const bool here = is_here(seen) || stayed;
    // Nobody knows when, or in which epoch.
    const bool unknown = seen.op.is_write() && seen.op.outcome == Outcome::kUnknown;
    if (!here && !unknown) continue;
    lab::Operation& op = history.emplace_back(seen.op);
    auto& there = sessions[{op.node, seen.life}];
    const auto free =
        std::ranges::find_if(there, [&](const auto& each) { return each.second < op.start; });
    if (free != there.end()) op.client = free->first;
    there[op.client] = op.end;
  }
  return history;
}

std::string KeyspaceRegisters::check(Epoch epoch, Mode mode) const {
  lab::History history = history_of(epoch, mode);
  std::set<std::string> written;
  for (const lab::Operation& op : history) {
    if (op.is_write()) written.insert(op.value);
  }
  // What was written before the epoch, and is read in it, is what that began with.
  std::map<std::string, std::string> first;
  for (const lab::Operation& op : lab::History(history)) {
    if (!op.read || written.contains(*op.read)) continue;
    const auto [at, is_first] = first.emplace(op.key, *op.read);
    if (at->second != *op.read) {
      return op.key + " began as " + at->second + " and as " + *op.read;
    }
    if (!is_first) continue;
    lab::Operation& put = history.emplace_back();
    put.kind = lab::OpKind::kPut;
    put.key = op.key;
    put.value = *op.read;
    put.start = -2;
    put.end = -1;
    put.outcome = Outcome::kOk;
  }
  if (mode == Mode::kAp) {
    // Across keys only tokens promise it.
    std::map<std::string, lab::History> by_key;
    for (const lab::Operation& op : history) by_key[op.key].push_back(op);
    std::string wrong;
    for (const auto& [key, part] : by_key) {
      if (wrong.empty()) wrong = lab::check_causal(part);
    }
    return wrong;
  }
  const lab::LinearizableResult result = lab::check_linearizable(history);
  return result.verdict == lab::Verdict::kNo ? result.counterexample : std::string();
}

}  // namespace capstan::sim
