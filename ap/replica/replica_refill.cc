// A copy whose base was damaged is filled anew (ap/replica/refill.h): first by the others, then with what
// only it had.
//
// What comes back is written as if a client had just asked for it, by this life's actor, since
// nobody may number writes as a life that is over. But it takes the place it would have had:
//
//   register   its old stamp decides, as ever. Where the key is gone, and the delete forgotten, the
//              stamp must be later than every forgotten delete; else the value goes to the books
//   counter    first what a reset had taken is taken again, and nothing that came since; then it
//              grows by as much as it had grown beyond what the others knew. Until then nobody
//              forgets a reset (replica_stable.cc). What cannot be known goes to the books
//   siblings   only where nothing else is there; of users and roles also what wins over that
//
// All of it waits until every member has been met: what one of them holds is not to come twice. For
// the same reason, since several copies may be damaged, each brings back what it had taken from its
// own clients, and of others only what a member had told that has left. What that one had added to
// a number goes to the books: it may stand in two damaged copies.
#include <algorithm>
#include <utility>

#include "ap/replica/cell.h"
#include "ap/replica/log_record.h"
#include "ap/replica/refill.h"
#include "ap/replica/replica.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/mutants.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kBackMax = 1024;  // cells a tick, so that no turn gets long

}  // namespace

// The position in the log where this base begins.
std::uint64_t Replica::recover_refill() {
  const auto stored = table_.get(Space::kMeta, kRefillName);
  if (!stored) return 0;
  refill_ = decode_refill(*stored);
  revision_ = std::max(revision_, refill_.revision);
  table_.scan(Space::kMeta, kKeptPrefix, kKeptEnd, [this](ByteView, ByteView) {
    keeps_back_ = true;
    return false;
  });
  return refill_.from;
}

// It has all that another member has; or, where nobody has anything, all have said so.
void Replica::end_filling() {
  if (!refill_.filling) return;
  const auto same = [this](const auto& entry) {
    return entry.second.heard && vector_.covers(entry.second.said.vector);
  };
  const auto some = [&](const auto& entry) {
    return same(entry) && !entry.second.said.vector.empty();
  };
  if (std::ranges::none_of(peers_, some) && !std::ranges::all_of(peers_, same)) return;
  refill_.filling = false;
  table_.put(Space::kMeta, kRefillName, encode_refill(refill_));
  log_record(RecordType::kMark, mark_of(RecordKind::kInUse, actor_, kRebuildEnds), nullptr);
  event(false, "filled", "this replica has been rebuilt from its peers");
}

void Replica::bring_back_some() {
  if (!keeps_back_ || refill_.filling || (!met_all() && !mutants::back_early)) return;
  std::vector<std::pair<std::string, Cell>> some;
  table_.scan(Space::kMeta, kKeptPrefix, kKeptEnd, [&](ByteView name, ByteView value) {
    some.emplace_back(name.substr(kKeptPrefix.size()), decode_cell(value));
    return some.size() < kBackMax;
  });
  keeps_back_ = some.size() == kBackMax;
  for (const auto& [row, kept] : some) {
    // One record has the writes and says that the row is done: after a crash both hold, or neither.
    close_batch();
    brings_back_ = row;
    bring_back(key_of(row), kept);
    close_batch();
    brings_back_.clear();
    is_back(row);
  }
}

// Also said beside the rows: a damaged base may show again what was erased in it.
void Replica::is_back(const std::string& row) {
  table_.erase(Space::kMeta, kept_name(row));
  refill_.done = row;
  table_.put(Space::kMeta, kRefillName, encode_refill(refill_));
}

// Such a one brings back itself what it had taken from its clients.
bool Replica::is_of_peer(const Actor& actor) const {
  return std::ranges::any_of(
      peers_, [&](const auto& entry) { return entry.second.actor.node == actor.node; });
}

// Whoever met every member knows: what it has not seen of a life that is over, nobody has.
void Replica::bring_back(const std::string& key, const Cell& kept) {
  const auto lacks = [this, have = known(bucket_of(key))](const Dot& dot) {
    return !have.covers(dot) && !is_of_peer(dot.actor);
  };
  take_again(key, kept.counter);
  if (kept.has_register() && lacks(kept.tag.dot)) bring_back_register(key, kept);
  for (const CounterSlot& slot : kept.counter.slots()) {
    if (slot.live() && lacks(slot.dot())) bring_back_count(key, slot);
  }
  for (const Sibling& one : kept.siblings.all()) {
    const std::optional<Cell> now = load(key);
    const bool there = now && now->siblings.live();
    if (one.value && lacks(one.dot) &&
        (!there || (is_about_users(key) && *one.value > text_of(*now)))) {
      assign(key, one.value);
    }
  }
}

void Replica::bring_back_register(const std::string& key, const Cell& kept) {
  const std::optional<Cell> now = load(key);
  const bool had = now && now->has_register();
  const LwwTag& latest = had ? now->tag : LwwTag{forgotten_, {}};
  if (kept.tag.stamp > latest.stamp) {
    if (had) books_.lost(key, *now, kept);
    if (had || !kept.deletes) {
      write(key, kept.deletes ? std::nullopt : std::optional(kept.value),
            {.takes_counter = false, .stamp = kept.tag.stamp});
    }
  } else if (!kept.deletes) {
    Cell forgotten;
    forgotten.tag = latest;
    forgotten.deletes = true;
    books_.lost(key, kept, had ? *now : forgotten);
  }
}

// Takes from a counter what a reset had taken that others do not know of, and nothing else. So it
// does no harm where two do it.
void Replica::take_again(const std::string& key, const Counter& kept) {
  const Cell now = load(key).value_or(Cell());
  Counter part;
  for (const CounterSlot& was : kept.slots()) {
    const CounterSlot* is = now.counter.find(was.actor);
    const bool same = is != nullptr && is->begun == was.begun;
    // Its maker is damaged as well. It adds this again if it had not heard of the reset.
    const Dot seen{was.actor, was.seen};
    if (was.taken != 0 && is_of_peer(was.actor) && !known(bucket_of(key)).covers(seen)) {
      note_uncertain(key, seen, was.taken - (same ? is->total : 0), now);
    }
    // What has begun anew since was taken whole before.
    if (is == nullptr || is->begun > was.begun) continue;
    CounterSlot slot = *is;
    if (same && was.seen < slot.last) {
      slot.last = was.seen;
      slot.total = was.taken;
    }
    if (!slot.live()) continue;
    books_.reset(slot.dot());
    part.take(slot);
  }
  if (!part.empty()) reset(key, part);
}

void Replica::bring_back_count(const std::string& key, const CounterSlot& slot) {
  const std::optional<Cell> now = load(key);
  const CounterSlot* known_of = now ? now->counter.find(slot.actor) : nullptr;
  const bool same = known_of != nullptr && known_of->begun == slot.begun;
  const std::int64_t rest =
      slot.total - (same && known_of->last > slot.seen ? known_of->total : slot.taken);
  // Others may have taken away what they knew of it, and how much that was is forgotten. What a
  // member had told that has left, another damaged copy may have as well.
  const bool forgotten = !same && known(bucket_of(key)).covers(Dot{slot.actor, slot.begun});
  if (rest == 0 || (!forgotten && slot.actor.node == actor_.node)) {
    add(key, rest);
    return;
  }
  note_uncertain(key, slot.dot(), rest, now.value_or(Cell()));
}

// Whether this much is in the number that stands there, nobody can know.
void Replica::note_uncertain(const std::string& key, const Dot& dot, std::int64_t by,
                             const Cell& now) {
  Cell loser;
  loser.tag.dot = dot;
  loser.value = std::to_string(by);
  books_.lost(key, loser, now);
}

}  // namespace capstan::ap
