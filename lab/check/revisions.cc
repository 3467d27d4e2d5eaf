#include "lab/check/revisions.h"

#include <algorithm>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

namespace capstan::lab {
namespace {

using Operations = std::vector<const Operation*>;

// A delete that found nothing made no revision.
bool made_revision(const Operation& op) {
  return op.kind == OpKind::kPut || (op.kind == OpKind::kDelete && op.previous);
}

std::optional<std::string> written_by(const Operation& op) {
  return op.kind == OpKind::kPut ? std::optional(op.value) : std::nullopt;
}

RevisionsResult no(std::string why, std::initializer_list<const Operation*> guilty) {
  RevisionsResult result{.why = std::move(why)};
  for (const Operation* op : guilty) {
    if (op != nullptr) result.guilty.push_back(*op);
  }
  std::ranges::sort(result.guilty, {}, &Operation::start);
  return result;
}

// Against the clock: the highest revision that had been answered before each began.
RevisionsResult check_time(const Operations& ops) {
  Operations by_start = ops, by_end = ops;
  std::ranges::sort(by_start, {}, &Operation::start);
  std::ranges::sort(by_end, {}, &Operation::end);
  const Operation* highest = nullptr;
  for (auto ended = by_end.begin(); const Operation* op : by_start) {
    for (; ended != by_end.end() && (*ended)->end < op->start; ++ended) {
      if (highest == nullptr || (*ended)->revision > highest->revision) highest = *ended;
    }
    if (highest == nullptr || op->revision > highest->revision) continue;
    if (op->revision == highest->revision && !made_revision(*op)) continue;
    return no("an operation returned revision " + std::to_string(op->revision) +
                  " but started after revision " + std::to_string(highest->revision) +
                  " was acknowledged",
              {highest, op});
  }
  return {};
}

// What one key is, revision by revision.
class KeyOrder {
 public:
  explicit KeyOrder(const std::unordered_map<std::string, const Operation*>& unknown,
                    const Operation* erased)
      : unknown_(unknown), erased_(erased) {}

  RevisionsResult write(const Operation& op) {
    if (op.saw_previous) {
      if (RevisionsResult wrong = see(op, op.previous, op.revision - 1); !wrong.why.empty()) {
        return wrong;
      }
    }
    become(written_by(op), &op);
    return {};
  }
  RevisionsResult read(const Operation& op) { return see(op, op.read, op.revision); }

 private:
  void become(std::optional<std::string> value, const Operation* by) {
    if (now_) gone_.insert(*now_);
    now_ = std::move(value);
    by_ = by;
    seen_at_ = 0;
  }
  RevisionsResult see(const Operation& op, const std::optional<std::string>& value,
                      std::uint64_t at) {
    if (value != now_) {
      // An unknown write may have come in between, unless this very revision was seen otherwise.
      const Operation* by = erased_;
      if (value) {
        const auto writer = unknown_.find(*value);
        by = writer == unknown_.end() || gone_.contains(*value) ? nullptr : writer->second;
      }
      if (by == nullptr || by->start > op.end || seen_at_ == at) {
        return no("the observed value does not match revision " + std::to_string(at), {by_, &op});
      }
      become(value, by);
    }
    seen_at_ = at;
    return {};
  }

  const std::unordered_map<std::string, const Operation*>& unknown_;  // puts, by value
  const Operation* erased_;                                           // an unknown delete
  std::optional<std::string> now_;
  const Operation* by_ = nullptr;  // who made it so
  std::uint64_t seen_at_ = 0;      // the last revision at which it was seen
  std::set<std::string> gone_;
};

}  // namespace

RevisionsResult check_revisions(const History& history) {
  struct Key {
    Operations ops;
    const Operation* erased = nullptr;
  };
  Operations judged;
  std::unordered_map<std::string, Key> keys;
  std::unordered_map<std::string, const Operation*> unknown;
  for (const Operation& op : history) {
    if (op.acknowledged() && op.revision != 0) {
      judged.push_back(&op);
      keys[op.key].ops.push_back(&op);
    } else if (op.is_write() && op.outcome != Outcome::kFailed) {
      if (op.kind == OpKind::kPut) unknown[op.value] = &op;
      if (op.kind != OpKind::kDelete) continue;
      const Operation*& first = keys[op.key].erased;  // it may have been before all others
      if (first == nullptr || op.start < first->start) first = &op;
    }
  }
  RevisionsResult result = check_time(judged);
  if (!result.why.empty()) return result;

  Operations writes;
  std::ranges::copy_if(judged, std::back_inserter(writes),
                       [](const Operation* op) { return made_revision(*op); });
  std::ranges::sort(writes, {}, &Operation::revision);
  const auto twice = std::ranges::adjacent_find(writes, {}, &Operation::revision);
  if (twice != writes.end()) {
    return no("two writes created revision " + std::to_string(twice[0]->revision),
              {twice[0], twice[1]});
  }

  for (auto& [name, key] : keys) {
    // At one revision the write comes first, then who saw it.
    std::ranges::sort(key.ops, {}, [](const Operation* op) {
      return std::pair(op->revision, !made_revision(*op));
    });
    KeyOrder order(unknown, key.erased);
    for (const Operation* op : key.ops) {
      if (op->kind == OpKind::kDelete && !op->saw_previous) continue;
      result = made_revision(*op) ? order.write(*op) : order.read(*op);
      if (!result.why.empty()) return result;
    }
  }
  result.operations = judged.size();
  return result;
}

}  // namespace capstan::lab
