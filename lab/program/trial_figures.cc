#include "lab/program/trial_figures.h"

#include <algorithm>
#include <bit>
#include <map>
#include <tuple>

#include "core/util/check.h"
#include "core/util/escape.h"
#include "datatypes/expiry.h"
#include "lab/check/positions.h"
#include "lab/report/formatted.h"
#include "lab/run/latency.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string shown_bytes(std::string_view bytes, std::size_t most) {
  return escape_controls(bytes.substr(0, most)) + (bytes.size() > most ? "..." : "");
}

std::string shown_key(const std::string& key) {
  return key.empty() || key == std::string(1, '\0') ? std::string(kNoKey) : shown_bytes(key, 200);
}

class AnomalyFinder {
 public:
  explicit AnomalyFinder(const ProgramRun& run) : run_(run), entries_(run.history.entries) {}

  void find(TrialFigures& figures) {
    for (const Operation& op : entries_) find_failure(op);
    for (const auto& [path, count] : run_.refused_calls) {
      for (std::uint64_t i = 0; i < count; ++i)
        note(Anomaly::kRefused, "", 0, [&name = path] { return name + " requires CP mode"; });
    }
    find_losses();
    find_stale_reads();
    if (run_.record.mode() == Mode::kAp) find_concurrent_writes();
    figures.total = total_;
    figures.affected_keys = keys_.size();
    for (auto& [name, key] : keys_) figures.keys.push_back(std::move(key));
    std::ranges::stable_sort(figures.keys, {}, [](const KeyAnomalies& key) {
      return std::pair(key.worst, -key.example_at);
    });
    figures.keys.resize(std::min(keys_.size(), TrialFigures::kKeysMax));
  }

 private:
  void note(Anomaly kind, const std::string& name, Micros time, const auto& example) {
    const auto [at, is_new] = keys_.try_emplace(name);
    KeyAnomalies& key = at->second;
    ++key.counts[std::to_underlying(kind)];
    ++total_.counts[std::to_underlying(kind)];
    // Many programs stop at the reply that breaks them, so a late example explains more.
    if (!is_new && std::pair(kind, -time) >= std::pair(key.worst, -key.example_at)) return;
    key.example_at = time;
    key.key = shown_key(name);
    key.worst = kind;
    key.example = example();
  }

  const std::string& command_in(const Operation& op) const {
    return run_.history.commands[static_cast<std::size_t>(&op - entries_.data())];
  }
  // "get at n2"
  std::string told(const Operation& op) const {
    return (command_in(op) == "list" ? "a key scan" : command_in(op)) + " at " + node_name(op.node);
  }

  // A node refuses a transaction as a whole, so this names all of its commands.
  std::string refused_request(const Operation& op) const {
    std::set<std::string> commands;
    for (const Operation& one :
         std::ranges::equal_range(entries_, op.client, {}, &Operation::client))
      commands.insert(command_in(one));
    if (commands.contains("compare")) return "compare-and-set";
    if (commands.size() > 1)
      return "a transaction with " + node::listed({commands.begin(), commands.end()});
    if (commands.contains("get")) return "a read with WATCH or a revision";
    return commands.contains("set") ? "a conditional set" : "this use of " + command_in(op);
  }

  bool has_stalled(const Operation& op) const {
    const Consistency levels = run_.record.deployment.consistency();
    if (op.node != kAffectedNode || run_.record.faults.empty() ||
        (op.is_write() ? levels.write : levels.read) == ConsistencyLevel::kLocal)
      return false;
    const Micros healed = run_.record.faults.front().to;
    return op.start + 20 * kMillisecond < healed && op.end > healed;
  }

  void find_failure(const Operation& op) {
    const auto because = [&] { return " (" + std::string(capstan::to_text(op.reason)) + ')'; };
    // A transaction counts once per key.
    if (!op.acknowledged() && !failures_.emplace(op.client, op.key).second) return;
    if (op.reason == Reason::kNotInAp) {
      note(Anomaly::kRefused, op.key, op.start,
           [&] { return refused_request(op) + " requires CP mode"; });
    } else if (op.outcome == Outcome::kUnknown) {
      note(Anomaly::kUnknown, op.key, op.start,
           [&] { return told(op) + " had an unknown outcome" + because(); });
    } else if (op.outcome == Outcome::kFailed && op.reason <= Reason::kUnreachable) {
      note(Anomaly::kUnavailable, op.key, op.start,
           [&] { return told(op) + " failed" + because(); });
    } else if (has_stalled(op)) {
      note(Anomaly::kStalled, op.key, op.start,
           [&] { return told(op) + " waited " + duration_text(op.end - op.start); });
    }
  }

  void find_losses() {
    const auto write = [](const std::string& id, bool deletes, const std::string& value) {
      return (deletes ? "a delete" : '"' + shown_bytes(value, 40) + '"') + " from " +
             id.substr(0, id.find(':'));
    };
    std::set<std::pair<std::string, std::string>> counted;  // several nodes log the same loss
    for (const Conflict& one : run_.record.conflicts) {
      const std::string& key = one.collection.empty() ? one.key : one.collection;
      if ((one.loser_value == one.winner_value && one.loser_deletes == one.winner_deletes) ||
          is_expiry(one.key) || is_expiry(one.row) || !counted.emplace(one.loser_id, key).second)
        continue;
      note(Anomaly::kLostWrite, key, one.loser_wall, [&] {
        return write(one.loser_id, one.loser_deletes, one.loser_value) + " lost to " +
               write(one.winner_id, one.winner_deletes, one.winner_value);
      });
    }
  }

  void find_stale_reads() {
    const std::vector<const Operation*> missed = find_missed_writes(entries_);
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      if (missed[i] == nullptr) continue;
      note(Anomaly::kStaleRead, missed[i]->key, entries_[i].start, [&] {
        return told(entries_[i]) + " missed " + told(*missed[i]) + ", acknowledged " +
               duration_text(entries_[i].start - missed[i]->end) + " earlier";
      });
    }
  }

  void find_concurrent_writes() {
    std::vector<const Operation*> writes;
    for (const Operation& op : entries_) {
      if (op.is_write() && !op.seen.empty() && !op.key.empty()) writes.push_back(&op);
    }
    std::ranges::stable_sort(writes, {}, &Operation::start);
    std::map<std::string_view, std::array<const Operation*, kLabNodesMax>> latest;
    for (const Operation* op : writes) {
      auto& by_node = latest[op->key];
      const Position seen = parse_position(op->seen).value();
      const auto* other = std::ranges::find_if(by_node, [&](const Operation* one) {
        return one != nullptr && one->node != op->node &&
               (one->end > op->start || !includes_write(seen, *one));
      });
      if (other != by_node.end()) {
        note(Anomaly::kConcurrentWrite, op->key, op->start,
             [&] { return told(*op) + " was concurrent with " + told(**other); });
      }
      if (!op->wrote.empty()) by_node.at(op->node) = op;
    }
  }

  const ProgramRun& run_;
  const History& entries_;
  std::map<std::string, KeyAnomalies> keys_;
  std::set<std::pair<std::uint32_t, std::string_view>> failures_;
  AnomalyCounts total_;
};

// Each node's entries are in the order of their replies.
void count_program_requests(const History& entries, TrialFigures& figures) {
  std::array<std::pair<std::uint64_t, Micros>, kLabNodesMax> chains{};
  std::vector<Micros> latencies;
  std::optional<std::uint32_t> request;
  for (const Operation& op : entries) {
    if (!op.is_write() || op.value.empty()) {  // a reset such as FLUSHALL tests nothing
      figures.nodes.insert(op.node);
      if (op.is_write() && op.acknowledged()) ++figures.writes;
    }
    if (std::exchange(request, op.client) == op.client) continue;
    ++figures.requests;
    ++figures.outcomes[std::to_underlying(op.outcome)];
    if (op.acknowledged()) latencies.push_back(op.end - op.start);
    if (auto& [length, end] = chains.at(op.node); op.start >= end) {
      figures.sequential = std::max(figures.sequential, ++length);
      end = op.end;
    }
  }
  figures.mean_latency = Latency(std::move(latencies)).mean();
}

std::uint64_t count_shared_keys(const History& entries) {
  std::map<std::string_view, unsigned> users;  // of each written key, one bit per node
  std::set<std::tuple<std::string_view, std::string_view, std::uint32_t>> reads;
  for (const Operation& op : entries) {
    if (!op.is_write()) {
      reads.emplace(op.key, op.value, op.node);
    } else if (!op.key.empty() && op.value.empty()) {
      users[op.key] |= 1U << op.node;
    }
  }
  for (const auto& [key, end, node] : reads) {
    for (auto at = users.lower_bound(key);
         at != users.end() && (at->first == key || at->first < end); ++at)
      at->second |= 1U << node;
  }
  return static_cast<std::uint64_t>(
      std::ranges::count_if(users, [](const auto& key) { return std::popcount(key.second) > 1; }));
}

}  // namespace

TrialFigures trial_figures(Trial trial, ProgramRun run) {
  CAPSTAN_ASSERT(run.history.entries.size() == run.history.commands.size());
  TrialFigures figures{.trial = trial, .shared_keys = count_shared_keys(run.history.entries)};
  AnomalyFinder(run).find(figures);
  count_program_requests(run.history.entries, figures);
  run.history = {.is_complete = run.history.is_complete};
  run.record.conflicts = std::vector<Conflict>();
  figures.run = std::move(run);
  return figures;
}

TrialResult judge_trial(const TrialFigures& figures, bool tolerates_outages) {
  const ProgramRun& run = figures.run;
  // A program can ignore a refusal, or fall back to an unsafe command.
  if (figures.total.of(Anomaly::kRefused) > 0) return TrialResult::kRefused;
  if (run.exit_code == 0) return TrialResult::kPassed;
  // Linearizable requests cannot be wrong, but a partition also stops watches and subscriptions.
  if (run.record.deployment.level == ComparedLevel::kCp && !run.record.faults.empty())
    return TrialResult::kUnavailable;
  if (figures.total.outages() > 0 && !(tolerates_outages && figures.total.inconsistencies() > 0))
    return TrialResult::kUnavailable;
  return run.exit_code ? TrialResult::kWrong : TrialResult::kTimedOut;
}

}  // namespace capstan::lab
