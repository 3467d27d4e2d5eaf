// What a schedule holds the nodes' books to, once all copies have met (ap/replica/books.h).
#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "ap/engine/fates.h"
#include "tests/ap/replica/schedule.h"

namespace capstan::ap::test {
namespace {

std::string dot_text(const Dot& dot) { return to_text(dot, std::to_string(dot.actor.node.value)); }

}  // namespace

// In the books of all nodes together.
WriteFate Schedule::fate(const std::string& key, const Dot& dot) {
  WriteFate first = WriteFate::kNowhere;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    if (const std::optional<Cell> cell = replica(i).load(key)) {
      each_fate(key, *cell, [&](const Dot& held, WriteFate fate) {
        if (held == dot) first = std::min(first, fate);
      });
    }
    replica(i).books().settle_additions();
    first = std::min(first, replica(i).books().fate(dot));
  }
  return first;
}

// What was added or written beside others is merged, unless somebody who had seen it took it away.
std::string Schedule::check_merged() {
  const auto check = [&](const std::string& key, const Dot& dot, bool replaced, bool deletes) {
    const WriteFate is = fate(key, dot);
    const bool right = is == (replaced ? WriteFate::kSuperseded : WriteFate::kMerged) ||
                       (deletes && is == WriteFate::kMerged);
    return right ? std::string()
                 : dot_text(dot) + " of " + key + " is " + std::string(to_text(is)) +
                       (replaced ? ", and was replaced" : ", and nobody replaced it");
  };
  for (const auto& [dot, addition] : additions_) {
    const VersionVector known = replica(0).bucket_vector(bucket_of(addition.key));
    if (!addition.durable || !known.covers(dot)) continue;
    const bool taken = std::ranges::any_of(writes_, [&](const auto& other) {
      return other.second.key == addition.key && known.covers(other.first) && !other.second.anew &&
             other.second.seen.covers(dot);
    });
    // Where its node's disk lost a later one, which others brought back, what was in between is
    // not known there, and of a reset that had seen that far nothing can be told. (ap/replica/books.h)
    const bool forgotten = std::ranges::any_of(additions_, [&](const auto& other) {
      return other.second.key == addition.key && other.first.actor == dot.actor &&
             other.first.sequence > dot.sequence && !other.second.durable;
    });
    if (taken && forgotten) continue;
    if (std::string wrong = check(addition.key, dot, taken, false); !wrong.empty()) return wrong;
  }
  const VersionVector known = replica(0).bucket_vector(bucket_of(kBeside));
  for (const auto& [dot, assignment] : assignments_) {
    if (!assignment.durable || !known.covers(dot)) continue;
    const bool replaced = std::ranges::any_of(assignments_, [&](const auto& other) {
      return known.covers(other.first) && other.second.seen.covers(dot);
    });
    if (std::string wrong = check(kBeside, dot, replaced, !assignment.value); !wrong.empty()) {
      return wrong;
    }
  }
  return {};
}

// Every write on disk anywhere has exactly the fate that the trees of writes give it (ap/replica/books.h).
std::string Schedule::check_accounts() {
  std::set<Dot> survived, superseded, lost;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    for (const std::string& key : keys()) {
      if (const auto cell = replica(i).load(key)) survived.insert(cell->tag.dot);
    }
    const Books& books = replica(i).books();
    books.for_each_collected([&](const Dot& dot) { survived.insert(dot); });
    books.for_each_superseded([&](const Dot& dot) { superseded.insert(dot); });
    books.for_each_expired([&](const Dot& dot) { superseded.insert(dot); });
    books.for_each_lost([&](const Dot& dot) { lost.insert(dot); });
    for (const auto& [number, loss] : books.log().losses(0, SIZE_MAX)) {
      const Write& loser = writes_.at(loss.loser.tag.dot);
      if (!loss.winner.tag.dot) continue;  // to a delete that is forgotten
      const Write& winner = writes_.at(loss.winner.tag.dot);
      if (loser.seen.covers(loss.winner.tag.dot) || winner.seen.covers(loss.loser.tag.dot)) {
        return "the log calls a write lost to one that had seen it: " +
               dot_text(loss.loser.tag.dot) + ", to " + dot_text(loss.winner.tag.dot) +
               " at node " + std::to_string(i);
      }
      if (!loser.value && !winner.value) return "the log calls a delete lost to a delete";
      if (loser.tag > winner.tag) return "the log has winner and loser the wrong way round";
      if (loser.value.value_or("") != loss.loser.value) return "the log has another body";
    }
  }
  counts_.losses += lost.size();
  const VersionVector& vector = replica(0).vector();
  // A successor that its writer's disk lost again may have taken the evidence with it; what it
  // replaced may then stand as lost to somebody else.
  std::set<Dot> replaced, provable;
  for (const auto& [dot, write] : writes_) {
    if (!vector.covers(dot) || !write.before) continue;
    replaced.insert(*write.before);
    if (write.durable) provable.insert(*write.before);
  }
  // A tombstone that its successor's node had seen, and collected by then: nothing was found there.
  const auto written_over = [&](const Dot& dot, const Write& write) {
    return !write.value && std::ranges::any_of(writes_, [&](const auto& other) {
      return other.second.key == write.key && !other.second.before && vector.covers(other.first) &&
             other.second.seen.covers(dot);
    });
  };
  const auto has_later_delete = [&](const Write& write) {
    return std::ranges::any_of(writes_, [&](const auto& other) {
      return other.second.key == write.key && !other.second.value && other.second.tag > write.tag &&
             !other.second.seen.covers(write.tag.dot);
    });
  };
  for (const auto& [dot, write] : writes_) {
    if (std::ranges::find(keys(), write.key) == keys().end()) continue;
    if (!vector.covers(dot)) {
      if (write.durable) return "a durable write is gone: " + dot_text(dot);
      continue;
    }
    const bool is_replaced = replaced.contains(dot);
    if (survived.contains(dot)) {
      if (is_replaced) return "a replaced write survived: " + dot_text(dot);
    } else if (provable.contains(dot)) {
      if (!superseded.contains(dot)) return "superseded without evidence: " + dot_text(dot);
    } else if (!write.value && (write.tag.stamp.value % 2 == 1 || has_later_delete(write)) &&
               fate(write.key, dot) == WriteFate::kMerged) {
      continue;  // a backdated delete that met a concurrent write, or a delete that met a delete
    } else if (!lost.contains(dot) && !superseded.contains(dot)) {
      return "unaccounted for: " + dot_text(dot) + " of " + write.key;
    }
    if (superseded.contains(dot) && !is_replaced && !written_over(dot, write)) {
      return "evidence that is not true: " + dot_text(dot);
    }
  }
  return {};
}

}  // namespace capstan::ap::test
