// Writes that deletes have outlived. (I9)
//
// One copy alone may have a write of a life that is over: its disk was put back from a copy, or it
// was told by a member that was then removed. The others did not wait for it, and may have deleted
// the key since and forgotten the delete. Where that tombstone still stands the write loses; where
// it is gone the write would show, under equal vectors.
//
// So a value of a life that is over, older than a delete that is forgotten and under a key of which
// there is nothing, is not taken: it goes to the books, from where it can be brought back, and the
// key is deleted once more, so that all copies agree. Which keys were deleted lately is known, and
// what is not among them is taken. Either side may be the first to tell:
//
//   who is sent the value, by what it has forgotten itself
//   who has it, at the end of a full join, by what the other side has forgotten
//
// Likewise the part of one actor in a counter of which others have seen some, taken it away and
// forgotten: how much of it that was nobody can say. Where it has no sum, as in a set, what was
// added since is there.
#include <algorithm>

#include "ap/replica/replica.h"
#include "ap/wire/mutants.h"

namespace capstan::ap {
namespace {

bool has_sum(const CounterSlot& slot) { return slot.total != slot.taken; }

}  // namespace

void Replica::find_outlived(const SyncSlice& slice, KeyDots& out) const {
  if (mutants::outlived_return) return;
  for (const CellState& state : slice.cells) {
    const Known have = known(bucket_of(state.key));
    const bool is_old = state.dot && !state.deletes && state.stamp <= forgotten_ &&
                        is_over(state.dot.actor) && !have.covers(state.dot);
    const bool goes_on = std::ranges::any_of(
        state.counter.slots(), [&](const CounterSlot& slot) { return began_before(slot, have); });
    if (!is_old && !goes_on) continue;
    const std::optional<Cell> cell = load(state.key);
    if (is_old && (!cell || !cell->has_register()) &&
        books_.outlived(state.key, {state.stamp, state.dot})) {
      out.emplace_back(state.key, state.dot);
    }
    find_outlived(state.key, state.counter, cell ? &cell->counter : nullptr, have, out);
  }
}

// Who knows that much has seen this part of a counter begin, and not how it went on. Where it says
// itself what was taken away it is believed: most often that was all, and else copies differ until
// they are compared.
bool Replica::began_before(const CounterSlot& slot, const Known& known) {
  return !slot.seen && !known.covers(slot.dot()) && known.covers(Dot{slot.actor, slot.begun});
}

// What the other side has seen begin, and holds no more, was taken away there.
void Replica::find_outlived(const std::string& key, const Counter& counter, const Counter* other,
                            const Known& known, KeyDots& out) {
  if (mutants::outlived_return) return;
  for (const CounterSlot& slot : counter.slots()) {
    const bool there = other != nullptr && other->find(slot.actor) != nullptr;
    if (!there && began_before(slot, known)) out.emplace_back(key, slot.dot());
  }
}

void Replica::find_outlived_here(Stamp forgotten, KeyDots& out) const {
  if (mutants::outlived_return) return;
  for (std::size_t b = 0; b < kBuckets; ++b) {
    const auto bucket = static_cast<Bucket>(b);
    const auto ahead = pull_->ahead.find(bucket);
    const VersionVector theirs =
        ahead == pull_->ahead.end() ? pull_->vector : joined(pull_->vector, ahead->second);
    std::vector<std::string> keys;
    index_.missing(bucket, theirs, keys);
    for (const std::string& key : keys) {
      const std::optional<Cell> cell = load(key);
      const LwwTag& tag = cell->tag;
      if (!tag.dot || cell->deletes || tag.stamp > forgotten || theirs.covers(tag.dot)) continue;
      if (is_over(tag.dot.actor) && !exposed_.covers(tag.dot)) out.emplace_back(key, tag.dot);
    }
  }
}

void Replica::note_outlived(const std::string& key, const LwwTag& tag, const std::string& value,
                            const CounterSlot& slot) {
  Cell loser, winner;
  loser.tag = tag;
  loser.value = value;
  winner.tag.stamp = std::max(forgotten_, tag.stamp);
  winner.deletes = true;
  books_.lost(key, loser, winner);
  outlived_.emplace_back(key, slot);
}

void Replica::take_outlived(const std::string& key, Counter& counter, const KeyDots& drops) {
  counter.drop([&](const CounterSlot& slot) {
    const bool takes = slot.live() && std::ranges::binary_search(drops, std::pair(key, slot.dot()));
    if (!takes) return false;
    if (has_sum(slot)) {
      note_outlived(key, {{}, slot.dot()}, std::to_string(slot.total), slot);
    } else {
      books_.merged(slot.dot());
      outlived_.emplace_back(key, slot);
    }
    return true;
  });
}

void Replica::delete_outlived() {
  std::size_t count = 0;
  for (const auto& [key, slot] : std::exchange(outlived_, {})) {
    const std::optional<Cell> cell = load(key);
    if (!slot.actor.node) {
      if (cell && cell->has_register()) continue;  // written since
      write(key, std::nullopt, {.takes_counter = false});
    } else {
      if (cell && cell->counter.find(slot.actor) != nullptr) continue;
      Counter part;
      part.take(slot);
      reset(key, part);
      if (!has_sum(slot)) {
        add(key, 0);  // it was there, and stays
        continue;
      }
    }
    ++count;
  }
  if (count == 0) return;
  event(false, "outlived",
        std::to_string(count) +
            " unreplicated values were discarded because they are older than garbage-collected "
            "tombstones; see `capstan conflicts`");
}

}  // namespace capstan::ap
