#include "lab/program/anomalies.h"

#include <algorithm>
#include <map>
#include <set>

#include "datatypes/expiry.h"
#include "lab/check/positions.h"
#include "lab/report/formatted.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

class AnomalyFinder {
 public:
  AnomalyFinder(const ProgramRun& run, const ClientView& view)
      : run_(run), view_(view), entries_(run.history.entries) {}

  std::vector<Finding> find() {
    for (const Operation& op : entries_) find_failure(op);
    for (const auto& [path, count] : run_.refused_calls)
      found_.insert(found_.end(), count,
                    {.kind = Anomaly::kRefused, .text = path + " requires CP mode"});
    found_.insert(
        found_.end(), run_.traffic.broken_connections,
        {.kind = Anomaly::kUnknown, .text = "the crash broke a connection that was in use"});
    find_losses();
    find_stale_reads();
    if (run_.record.mode() == Mode::kAp) find_concurrent_writes();
    return std::move(found_);
  }

 private:
  void note(Anomaly kind, const Operation& op, std::string text,
            const Operation* missed = nullptr) {
    found_.push_back({kind, op.key, op.start, std::move(text), &op, missed});
  }

  // "GET at n2"
  std::string told(const Operation& op) const {
    return view_.command_of(op) + " at " + node_name(op.node);
  }

  // A node refuses a transaction as a whole, so this names all of its commands.
  std::string refused_request(const Operation& op) const {
    std::set<std::string> commands, recorded;
    for (const Operation& one :
         std::ranges::equal_range(entries_, op.client, {}, &Operation::client)) {
      commands.insert(view_.command_of(one));
      recorded.insert(view_.recorded_command(one));
    }
    if (recorded.contains("compare")) return "compare-and-set";
    if (commands.size() > 1)
      return "a transaction with " + node::listed({commands.begin(), commands.end()});
    if (const Exchange* exchange = view_.exchange_of(op)) return exchange->request;
    if (recorded.contains("get")) return "a read with WATCH or a revision";
    return recorded.contains("set") ? "a conditional set" : "this use of " + view_.command_of(op);
  }

  bool has_stalled(const Operation& op) const {
    const Consistency levels = run_.record.deployment.consistency();
    if (op.node != kAffectedNode || run_.record.faults.empty() ||
        run_.record.faults.front().fault == Fault::kKill ||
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
      note(Anomaly::kRefused, op, refused_request(op) + " requires CP mode");
    } else if (op.outcome == Outcome::kUnknown) {
      note(Anomaly::kUnknown, op, told(op) + " had an unknown outcome" + because());
    } else if (op.outcome == Outcome::kFailed && op.reason <= Reason::kUnreachable) {
      note(Anomaly::kUnavailable, op, told(op) + " failed" + because());
    } else if (has_stalled(op)) {
      note(Anomaly::kStalled, op, told(op) + " waited " + duration_text(op.end - op.start));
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
      found_.push_back({Anomaly::kLostWrite, key, one.loser_wall,
                        write(one.loser_id, one.loser_deletes, one.loser_value) + " lost to " +
                            write(one.winner_id, one.winner_deletes, one.winner_value)});
    }
  }

  void find_stale_reads() {
    const std::vector<const Operation*> missed = find_missed_writes(entries_);
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      if (missed[i] == nullptr) continue;
      const Operation& read = entries_[i];
      // A range write has no single key.
      found_.push_back({Anomaly::kStaleRead, missed[i]->value.empty() ? missed[i]->key : read.key,
                        read.start,
                        told(read) + " missed " + told(*missed[i]) + ", acknowledged " +
                            duration_text(read.start - missed[i]->end) + " earlier",
                        &read, missed[i]});
    }
  }

  void find_concurrent_writes() {
    std::vector<const Operation*> writes;
    for (const Operation& op : entries_) {
      if (op.is_write() && !op.seen.empty() && !op.key.empty() && op.value.empty())
        writes.push_back(&op);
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
        const char* verb = (*other)->end > op->start ? " was concurrent with " : " missed ";
        note(Anomaly::kConcurrentWrite, *op, told(*op) + verb + told(**other), *other);
      }
      if (!op->wrote.empty()) by_node.at(op->node) = op;
    }
  }

  const ProgramRun& run_;
  const ClientView& view_;
  const History& entries_;
  std::set<std::pair<std::uint32_t, std::string_view>> failures_;
  std::vector<Finding> found_;
};

}  // namespace

std::vector<Finding> find_anomalies(const ProgramRun& run, const ClientView& view) {
  return AnomalyFinder(run, view).find();
}

}  // namespace capstan::lab
