#include "lab/check/additions.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <unordered_map>
#include <vector>

namespace capstan::lab {
namespace {

// When the additions to each key began, and were acknowledged; in order.
class Additions {
 public:
  explicit Additions(const History& history) {
    for (const Operation& op : history) {
      if (!op.counts() || op.outcome == Outcome::kFailed) continue;
      keys_[op.key].begun.push_back(op.start);
      if (op.acknowledged()) keys_[op.key].acknowledged.push_back(op.end);
    }
    for (auto& [key, times] : keys_) {
      std::ranges::sort(times.begun);
      std::ranges::sort(times.acknowledged);
    }
  }
  std::int64_t acknowledged_before(const Operation& read) const {
    return before(read.key, &Times::acknowledged, read.start);
  }
  std::int64_t begun_before_end_of(const Operation& read) const {
    return before(read.key, &Times::begun, read.end);
  }

 private:
  struct Times {
    std::vector<Micros> begun, acknowledged;
  };
  std::int64_t before(const std::string& key, std::vector<Micros> Times::* which,
                      Micros time) const {
    const auto at = keys_.find(key);
    if (at == keys_.end()) return 0;
    const std::vector<Micros>& times = at->second.*which;
    return std::ranges::lower_bound(times, time) - times.begin();
  }
  std::unordered_map<std::string, Times> keys_;
};

// How much was added, or taken from the stock.
std::int64_t moved(std::int64_t number, std::int64_t stock) {
  return stock == 0 ? number : stock - number;
}
std::int64_t seen_by(const Operation& read, std::int64_t stock) {
  return moved(read.read ? number_in(*read.read) : 0, stock);
}

}  // namespace

std::int64_t number_in(const std::string& text) {
  std::int64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

Accounts settle_additions(Mode mode, const History& history, std::span<const FinalState> nodes,
                          std::int64_t stock) {
  struct Key {
    std::uint64_t acknowledged = 0, unknown = 0;
  };
  std::map<std::string, Key> keys;
  for (const Operation& op : history) {
    if (!op.counts() || op.outcome == Outcome::kFailed) continue;
    ++(op.acknowledged() ? keys[op.key].acknowledged : keys[op.key].unknown);
  }
  Accounts accounts;
  for (const auto& [key, counted] : keys) {
    std::int64_t number = 0;
    if (!nodes.empty()) {
      const auto at = nodes.front().dump.find(key);
      if (at != nodes.front().dump.end()) number = number_in(at->second.value);
    }
    const auto there = static_cast<std::uint64_t>(std::max<std::int64_t>(moved(number, stock), 0));
    const std::uint64_t kept = std::min(there, counted.acknowledged);
    const std::uint64_t more = there - kept;
    accounts.acknowledged += counted.acknowledged;
    (mode == Mode::kAp ? accounts.merged : accounts.survived) += kept;
    accounts.unaccounted += counted.acknowledged - kept;
    accounts.unknown += counted.unknown;
    accounts.unknown_applied += std::min(more, counted.unknown);
    accounts.unknown_not_applied += counted.unknown - std::min(more, counted.unknown);
    if (there < counted.acknowledged || more > counted.unknown) {
      accounts.fail_check(key + " changed by " + std::to_string(there) + " after " +
                          std::to_string(counted.acknowledged) + " acknowledged updates and " +
                          std::to_string(counted.unknown) + " with unknown outcome");
    }
  }
  return accounts;
}

std::vector<bool> find_short_reads(const History& history, std::int64_t stock) {
  const Additions additions(history);
  std::vector<bool> stale;
  for (const Operation& op : history) {
    stale.push_back(!op.is_write() && op.acknowledged() &&
                    seen_by(op, stock) < additions.acknowledged_before(op));
  }
  return stale;
}

LinearizableResult check_reads_of_numbers(const History& history, std::int64_t stock) {
  const Additions additions(history);
  LinearizableResult result;
  for (const Operation& op : history) {
    if (op.kind != OpKind::kGet || !op.acknowledged()) continue;
    ++result.operations;
    const std::int64_t least = additions.acknowledged_before(op);
    const std::int64_t most = additions.begun_before_end_of(op);
    if ((seen_by(op, stock) >= least && seen_by(op, stock) <= most) ||
        result.verdict == Verdict::kNo)
      continue;
    result.verdict = Verdict::kNo;
    result.key = op.key;
    result.counterexample = describe(op) + "\n  expected " + std::to_string(least) + " to " +
                            std::to_string(most) + '\n';
  }
  return result;
}

}  // namespace capstan::lab
