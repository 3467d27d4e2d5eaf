#include "lab/run/divergence_meter.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <string_view>
#include <unordered_set>

#include "lab/check/additions.h"
#include "lab/check/elements.h"

namespace capstan::lab {
namespace {

using Contents = std::vector<std::string_view>;  // of one key, by node; empty: absent
using Ancestors = std::set<std::string_view>;
using SupersededValues = std::unordered_set<std::string_view>;

// The writes to one key that may have taken effect.
class KeyWrites {
 public:
  void add(const Operation& op, Micros settled) {
    if (op.outcome == Outcome::kFailed) return;
    kind_ = op.kind;
    if (op.acknowledged() && op.end < settled) {
      ++settled_count_;
      if (op.kind == OpKind::kInsert && op.previous) settled_contexts_.emplace_back(*op.previous);
      return;
    }
    ++recent_count_;
    if (op.names_value()) recent_.emplace(op.value, &op);
  }

  bool diverge(const Contents& contents, std::int64_t stock) const {
    if (kind_ == OpKind::kAdd || kind_ == OpKind::kTake) return numbers_diverge(contents, stock);
    const SupersededValues superseded = superseded_siblings();
    std::set<Ancestors> distinct;
    for (const std::string_view content : contents) {
      if (auto found = ancestors(content, superseded)) distinct.insert(*std::move(found));
    }
    return distinct.size() > 1;
  }

 private:
  // Increments cannot be traced, so this compares their counts.
  bool numbers_diverge(const Contents& contents, std::int64_t stock) const {
    std::vector<std::int64_t> applied;
    for (const std::string_view content : contents) {
      const std::int64_t number = number_in(std::string(content));
      applied.push_back(kind_ == OpKind::kTake ? stock - number : number);
    }
    const auto [least, most] = std::ranges::minmax(applied);
    return least < settled_count_ || most - least > recent_count_;
  }

  // The siblings that settled writes have replaced, directly or through recent writes.
  SupersededValues superseded_siblings() const {
    SupersededValues found;
    for (std::vector<std::string_view> pending = settled_contexts_; !pending.empty();) {
      const std::string_view context = pending.back();
      pending.pop_back();
      for (const std::string_view value : values_in(context)) {
        const auto recent = recent_.find(value);
        if (!found.insert(value).second || recent == recent_.end()) continue;
        if (const auto& older = recent->second->previous) pending.emplace_back(*older);
      }
    }
    return found;
  }

  // Returns nullopt if a put on the way has not reported the value that it replaced.
  std::optional<Ancestors> ancestors(std::string_view content,
                                     const SupersededValues& superseded) const {
    Ancestors found, visited;
    for (std::vector<std::string_view> pending = values_in(content); !pending.empty();) {
      const std::string_view value = pending.back();
      pending.pop_back();
      const auto recent = recent_.find(value);
      if (recent == recent_.end()) {
        found.insert(value);
        continue;
      }
      const Operation& write = *recent->second;
      if (write.kind == OpKind::kPut && !write.saw_previous) return std::nullopt;
      if (!write.previous || !visited.insert(value).second) continue;
      for (const std::string_view older : values_in(*write.previous)) {
        // The context of a delayed write can name siblings that were gone before it applied.
        if (!superseded.contains(older)) pending.push_back(older);
      }
    }
    return found;
  }

  OpKind kind_ = OpKind::kPut;
  std::int64_t settled_count_ = 0, recent_count_ = 0;
  std::vector<std::string_view> settled_contexts_;
  std::unordered_map<std::string_view, const Operation*> recent_;  // by value
};

}  // namespace

std::uint64_t DivergenceMeter::count(const History& history,
                                     const std::vector<std::unique_ptr<Dump>>& dumps,
                                     Micros settled) {
  for (; indexed_ < history.size(); ++indexed_) {
    if (history[indexed_].is_write()) writes_[history[indexed_].key].push_back(indexed_);
  }
  std::uint64_t divergent = 0;
  for (const auto& [key, positions] : writes_) {
    Contents contents;
    for (const auto& dump : dumps) {
      if (!dump) continue;
      const auto stored = dump->find(key);
      contents.push_back(stored == dump->end() ? std::string_view() : stored->second.value);
    }
    if (std::ranges::adjacent_find(contents, std::not_equal_to()) == contents.end()) continue;
    KeyWrites writes;
    for (const std::size_t position : positions) writes.add(history[position], settled);
    divergent += writes.diverge(contents, stock_) ? 1 : 0;
  }
  return divergent;
}

}  // namespace capstan::lab
