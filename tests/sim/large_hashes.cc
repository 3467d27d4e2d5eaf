#include "tests/sim/large_hashes.h"

#include <utility>
#include <variant>

#include "datatypes/key_removal.h"

namespace capstan::sim {
namespace {

constexpr int kLargeHashRounds = 2;

std::string rename_target(const std::string& key) { return key + "-renamed"; }

}  // namespace

void LargeHashes::start() {
  // With tiny batches, thousands of rows cannot be synced or compacted within the time limits.
  const Options& options = cluster_.options;
  const bool fits = options.mode == Mode::kAp
                        ? options.sync_slice_bytes > 10'000 && options.sync_list_keys > 1000
                        : options.sweep_changes > 1000;
  if (rng_.below(25) != 0 || !fits) return;
  for (int i = 0; i < kLargeHashRounds; ++i) {
    cluster_.world.after(rng_.between(0, cluster_.options.chaos * 3 / 4),
                         [this] { begin_round(); });
  }
}

void LargeHashes::begin_round() {
  const auto smallest = static_cast<std::int64_t>(data::kInlineRemovalRows) + 1;
  advance(rounds_.emplace_back(Round{.key = "large-hash-" + std::to_string(rounds_.size()),
                                     .node = cluster_.nodes.pick(rng_),
                                     .fields = rng_.between(smallest, 5 * smallest),
                                     .renames = rng_.chance(0.3)}));
}

void LargeHashes::advance(Round& round) {
  SimNode& node = cluster_.node(round.node);
  if (round.step == kDone || cluster_.world.now() >= cluster_.options.chaos || !node.running() ||
      node.machine()->versions().active < ClusterVersion::k2) {
    return;
  }
  std::vector<std::string> args = {"hset", round.key};
  if (round.step == kFill) {
    for (std::int64_t i = 0; i < round.fields; ++i) {
      args.insert(args.end(), {std::to_string(i), "old"});
    }
  } else if (round.step == kRewrite) {
    args.insert(args.end(), {"7", "new", "added", "new"});
  } else if (round.renames) {
    args = {"rename", round.key, rename_target(round.key)};
  } else {
    args = {"del", round.key};
  }
  node.submit(redis_command(std::move(args)), [this, &round](const Reply& reply) {
    if (reply.outcome == Outcome::kFailed || reply.outcome == Outcome::kUnknown) return;
    if (round.step++ == kRemove) cluster_.counters.add("large hashes removed");
    cluster_.world.after(rng_.between(0, 20 * kMillisecond), [this, &round] { advance(round); });
  });
}

std::optional<std::int64_t> LargeHashes::length(int node, const std::string& key) {
  for (int attempt = 0; attempt < 10; ++attempt) {
    const auto reply = cluster_.ask(node, redis_command({"hlen", key}), kSecond);
    if (const auto* txn = reply ? std::get_if<TxnResult>(&reply->body) : nullptr) {
      return std::get<std::int64_t>(std::get<DataResult>(txn->responses.at(0).result).value);
    }
    cluster_.wait(500 * kMillisecond);
  }
  return std::nullopt;
}

// The state is that after the acknowledged steps, or after one more.
bool LargeHashes::is_possible(const Round& round, std::int64_t at_key, std::int64_t at_target) {
  const std::int64_t moved = round.renames ? round.fields : 0;
  const std::vector<std::pair<std::int64_t, std::int64_t>> after = {
      {0, 0}, {round.fields, 0}, {0, moved}, {2, moved}, {2, moved}};
  const auto step = static_cast<std::size_t>(round.step);
  return after[step] == std::pair(at_key, at_target) ||
         after[step + 1] == std::pair(at_key, at_target);
}

void LargeHashes::verify(const std::vector<int>& members) {
  for (const Round& round : rounds_) {
    if (cluster_.options.mode == Mode::kAp && cluster_.faults->may_have_lost(round.node, 0))
      continue;
    for (const int node : members) {
      if (cluster_.world.failed()) return;
      const auto at_key = length(node, round.key);
      const auto at_target = length(node, rename_target(round.key));
      if (!at_key || !at_target) return cluster_.world.fail("large hash", "it was not read");
      if (is_possible(round, *at_key, *at_target)) continue;
      cluster_.world.fail("large hash",
                          round.key + " had " + std::to_string(round.fields) + " fields; after " +
                              std::to_string(round.step) + " acknowledged steps it has " +
                              std::to_string(*at_key) + ", and its rename target has " +
                              std::to_string(*at_target));
    }
  }
}

}  // namespace capstan::sim
