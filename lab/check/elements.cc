#include "lab/check/elements.h"

#include <algorithm>
#include <map>
#include <optional>
#include <unordered_map>

namespace capstan::lab {
namespace {

std::vector<std::string_view> seen_by(const Operation& read) {
  return read.read ? values_in(*read.read) : std::vector<std::string_view>();
}

// What became of each value, as far as clients know.
class Values {
 public:
  struct Value {
    const Operation* write = nullptr;
    Micros replaced = Operation::kNever;  // when the first write began that had seen it
  };
  explicit Values(const History& history) {
    for (const Operation& op : history) {
      if (!op.is_write() || op.outcome == Outcome::kFailed) continue;
      if (op.kind == OpKind::kInsert) keys_[op.key][op.value].write = &op;
      if (!op.previous) continue;
      for (const std::string_view seen : values_in(*op.previous)) {
        Micros& replaced = keys_[op.key][std::string(seen)].replaced;
        replaced = std::min(replaced, op.start);
      }
    }
  }
  // Null: there is none.
  const Value* of(const std::string& key, std::string_view value) const {
    const auto values = keys_.find(key);
    if (values == keys_.end()) return nullptr;
    const auto at = values->second.find(std::string(value));
    return at == values->second.end() || at->second.write == nullptr ? nullptr : &at->second;
  }
  // One that the read should have seen.
  const Operation* lacking(const Operation& read) const {
    const auto values = keys_.find(read.key);
    if (values == keys_.end()) return nullptr;
    std::vector<std::string_view> seen = seen_by(read);
    std::ranges::sort(seen);
    for (const auto& [text, value] : values->second) {
      if (value.write == nullptr || !value.write->acknowledged()) continue;
      if (value.write->end >= read.start || value.replaced <= read.end) continue;
      if (!std::ranges::binary_search(seen, text)) return value.write;
    }
    return nullptr;
  }

 private:
  std::unordered_map<std::string, std::map<std::string, Value>> keys_;
};

}  // namespace

std::string content_of(std::vector<std::string> values) {
  std::ranges::sort(values);
  std::string content;
  for (const std::string& value : values) content += (content.empty() ? "" : ",") + value;
  return content;
}

std::vector<std::string_view> values_in(std::string_view content) {
  std::vector<std::string_view> values;
  while (!content.empty()) {
    const std::size_t end = std::min(content.find(','), content.size());
    values.push_back(content.substr(0, end));
    content.remove_prefix(std::min(end + 1, content.size()));
  }
  return values;
}

Accounts settle_elements(Mode mode, const History& history, std::span<const FinalState> nodes) {
  const Values values(history);
  Accounts accounts;
  std::map<std::string, std::vector<std::string_view>> there;
  if (!nodes.empty()) {
    for (const auto& [key, stored] : nodes.front().dump) {
      for (const std::string_view value : there[key] = values_in(stored.value)) {
        if (values.of(key, value) == nullptr) {
          accounts.fail_check(key + " contains " + std::string(value) +
                              ", which was never written");
        }
      }
    }
  }
  for (const Operation& op : history) {
    if (op.kind != OpKind::kInsert || op.outcome == Outcome::kFailed) continue;
    const std::vector<std::string_view>& left = there[op.key];
    const bool stays = std::ranges::find(left, op.value) != left.end();
    const bool replaced = values.of(op.key, op.value)->replaced != Operation::kNever;
    if (!op.acknowledged()) {
      ++accounts.unknown;
      ++(stays || replaced ? accounts.unknown_applied : accounts.unknown_not_applied);
      continue;
    }
    ++accounts.acknowledged;
    if (stays) {
      ++(mode == Mode::kAp ? accounts.merged : accounts.survived);
    } else if (replaced) {
      ++accounts.superseded;
    } else {
      ++accounts.unaccounted;
      accounts.unaccounted_writes.push_back(op);
      accounts.fail_check(describe(op));
    }
  }
  return accounts;
}

std::vector<bool> find_lacking_reads(const History& history) {
  const Values values(history);
  std::vector<bool> stale;
  for (const Operation& op : history) {
    stale.push_back(!op.is_write() && op.acknowledged() && values.lacking(op) != nullptr);
  }
  return stale;
}

LinearizableResult check_reads_of_elements(const History& history) {
  const Values values(history);
  LinearizableResult result;
  const auto no = [&](const Operation& read, const std::string& why) {
    if (result.verdict == Verdict::kNo) return;
    result.verdict = Verdict::kNo;
    result.key = read.key;
    result.counterexample = describe(read) + "\n  " + why + '\n';
  };
  for (const Operation& op : history) {
    if (op.kind != OpKind::kGet || !op.acknowledged()) continue;
    ++result.operations;
    if (const Operation* write = values.lacking(op))
      no(op, "the read is missing " + describe(*write));
    for (const std::string_view value : seen_by(op)) {
      const Values::Value* of = values.of(op.key, value);
      if (of == nullptr || of->write->start > op.end) {
        no(op, "the read ended before any write of " + std::string(value));
      }
    }
  }
  return result;
}

}  // namespace capstan::lab
