#include "lab/run/workload_invariants.h"

#include <algorithm>
#include <map>
#include <set>

namespace capstan::lab {
namespace {

// The acknowledged and unknown writes of one key, ordered by start.
using WritesToKey = std::vector<const ExecutedOperation*>;

struct KeyViolations {
  std::int64_t count = 0;
  std::string text = {};
  const ExecutedOperation* first = nullptr;
};

bool is_acknowledged(const ExecutedOperation* op) {
  return op->completion == Completion::kAcknowledged;
}
bool is_decrement(const ExecutedOperation* op) {
  return op->planned.action == WorkloadAction::kDecrement;
}

KeyViolations overdrafts(const Dataset& data, const WritesToKey& writes) {
  WritesToKey by_end = writes;
  std::ranges::stable_sort(by_end, {}, &ExecutedOperation::end);
  KeyViolations found;
  std::int64_t supplied = data.initial, taken = 0;
  auto started = writes.begin();
  for (const ExecutedOperation* op : by_end) {
    if (!is_acknowledged(op) || !is_decrement(op)) continue;
    for (; started != writes.end() && (*started)->start <= op->end; ++started) {
      if (!is_decrement(*started)) supplied += (*started)->planned.count;
    }
    taken += op->planned.count;
    if (taken <= supplied) continue;
    if (++found.count == 1) found.first = op;
    found.text = "clients took " + std::to_string(taken) + " of " + std::to_string(supplied);
  }
  return found;
}

// A number in a register reflects exactly the writes from which its final value descends.
KeyViolations lost_rewrites(const WritesToKey& writes, std::string ancestor) {
  std::map<std::string, const ExecutedOperation*> others;
  for (const ExecutedOperation* op : writes) others[op->id] = op;
  while (const auto kept = others.extract(ancestor)) {
    if (!kept.mapped()->parents.empty()) ancestor = kept.mapped()->parents.front();
  }
  KeyViolations lost;
  for (const ExecutedOperation* op : writes) {
    if (is_acknowledged(op) && others.contains(op->id) && ++lost.count == 1) lost.first = op;
  }
  return lost;
}

// A counter does not name its writes. Returns the fewest that explain a wrong sum.
std::int64_t lost_amounts(const Dataset& data, const WritesToKey& writes, std::int64_t actual) {
  std::int64_t lowest = data.initial, highest = data.initial;
  for (const ExecutedOperation* op : writes) {
    const std::int64_t change = is_decrement(op) ? -op->planned.count : op->planned.count;
    if (is_acknowledged(op) || change < 0) lowest += change;
    if (is_acknowledged(op) || change > 0) highest += change;
  }
  const std::int64_t error = std::abs(actual - std::clamp(actual, lowest, highest));
  return (error + data.amount.high - 1) / data.amount.high;
}

// Returns the writes that remain or were knowingly replaced. A read-modify-write of a register
// carries the value that it read, so its loss is also the loss of that value.
std::set<std::string> accounted_writes(const Dataset& data, const WritesToKey& writes,
                                       const KeyContent& last) {
  const auto modifies = [](const ExecutedOperation* op) {
    return op->planned.action == WorkloadAction::kReadModifyWrite;
  };
  // An overwrite without a reply may have replaced any chain of updates.
  const bool follows_chains =
      data.type == ValueType::kRegister && std::ranges::all_of(writes, [&](const auto* op) {
        return is_acknowledged(op) || modifies(op);
      });
  std::vector<std::string> pending;
  pending.reserve(last.values.size() + writes.size());
  std::map<std::string, std::vector<std::string>> carried;
  for (const std::string& value : last.values) pending.push_back(write_id_in(value));
  for (const ExecutedOperation* op : writes) {
    auto& into = follows_chains && modifies(op) ? carried[op->id] : pending;
    into.insert(into.end(), op->parents.begin(), op->parents.end());
  }
  for (std::size_t i = 0; i < pending.size(); ++i) {
    if (const auto read = carried.extract(pending[i])) {
      pending.insert(pending.end(), read.mapped().begin(), read.mapped().end());
    }
  }
  return {pending.begin(), pending.end()};
}

KeyViolations lost_values(const Dataset& data, const WritesToKey& writes, const KeyContent& last) {
  const std::set<std::string> accounted = accounted_writes(data, writes, last);
  KeyViolations lost;
  for (const ExecutedOperation* op : writes) {
    if (!is_acknowledged(op)) {
      if (data.type == ValueType::kRegister) --lost.count;  // its missing reply may name one write
    } else if (op->planned.action != WorkloadAction::kDelete && !accounted.contains(op->id)) {
      ++lost.count;
      if (lost.first == nullptr) lost.first = op;
    }
  }
  return lost;
}

KeyViolations lost_updates(const Dataset& data, const WritesToKey& writes, const KeyContent& last) {
  KeyViolations lost = !data.is_number() ? lost_values(data, writes, last)
                       : last.writer.empty()
                           ? KeyViolations{lost_amounts(data, writes, last.number)}
                           : lost_rewrites(writes, last.writer);
  lost.text = std::to_string(lost.count) + " of " +
              std::to_string(std::ranges::count_if(writes, is_acknowledged)) +
              " acknowledged updates are missing";
  return lost;
}

std::vector<ExecutedOperation> with_neighbours(const ExecutedOperation* op, WritesToKey writes) {
  if (op == nullptr) return {};
  std::ranges::stable_sort(writes, {},
                           [&](const auto* other) { return std::abs(other->start - op->start); });
  std::vector<ExecutedOperation> found{*op};
  std::set<std::uint32_t> nodes;
  for (const ExecutedOperation* other : writes) {
    if (other != op && nodes.insert(other->served_by).second) found.push_back(*other);
  }
  return found;
}

}  // namespace

Violations count_violations(InvariantRule rule, const Workload& workload, std::uint32_t dataset,
                            const WorkloadRun& run) {
  std::map<std::string, WritesToKey> by_key;
  for (const ExecutedOperation& op : run.operations) {
    if (op.planned.dataset != dataset || is_read(op.planned.action)) continue;
    if (is_acknowledged(&op) || op.completion == Completion::kUnknown)
      by_key[op.planned.key].push_back(&op);
  }
  const Dataset& data = workload.data[dataset];
  Violations total;
  std::int64_t most = 0;
  for (const auto& [key, writes] : by_key) {
    const KeyViolations found = rule == InvariantRule::kNonNegative
                                    ? overdrafts(data, writes)
                                    : lost_updates(data, writes, run.final_state.at(key));
    if (found.count <= 0) continue;
    total.operations += static_cast<std::uint64_t>(found.count);
    ++total.keys;
    if (found.count <= most) continue;
    most = found.count;
    total.example = key + ": " + found.text;
    total.causes = with_neighbours(found.first, writes);
  }
  return total;
}

}  // namespace capstan::lab
