// Directed transfers of one key that the model's instant syncs cannot express. Each returns what
// went wrong, or nothing.
#pragma once

#include <initializer_list>
#include <string>

#include "tests/crdt/key/memory_key.h"

namespace capstan::key_test {

inline VersionVector vector_of(std::initializer_list<Dot> dots) {
  VersionVector vector;
  for (const Dot& dot : dots) vector.raise(dot.actor, dot.sequence);
  return vector;
}

// A sync stages an expiry, and the receiver increments the same counter before it merges that.
inline std::string increment_follows_reserved_expiry() {
  const Actor a{{1}, 1}, b{{2}, 1};
  const KeyClock late{.now = 20, .earliest = 20};
  MemoryKey ours;
  KeyCommand(ours.open(), {{1}, {a, {1}}}).add("n", 10);
  MemoryKey theirs = ours;
  KeyCommand(theirs.open(), {{2}, {b, {1}}}).renew(10);
  theirs.open().settle({b, {2}}, late);

  const VersionVector asked = vector_of({{a, {1}}}), they_saw = vector_of({{a, {1}}, {b, {2}}});
  const KeyState delta = theirs.delta_for(asked);
  if (!ours.open().reserve_totals({delta, they_saw, asked})) return "the delta is refused";
  KeyCommand(ours.open(), {{3}, {a, {2}}}).add("n", 1);
  if (!ours.open().receive({delta, they_saw, vector_of({{a, {2}}})}, {a, {3}}, late)) {
    return "a reserved delta is refused";
  }
  return ours.view(late).read("n").sum == Amount(1) ? "" : "the expired increment is counted";
}

// A staged whole key has the total at a delete. A delta with that delete arrives before its merge.
inline std::string delta_overtakes_reserved_key() {
  const Actor a{{1}, 1}, b{{2}, 1};
  MemoryKey ours;
  KeyCommand(ours.open(), {{1}, {a, {1}}}).add("n", 10);
  MemoryKey theirs = ours;
  KeyCommand(theirs.open(), {{2}, {b, {1}}}).clear();
  KeyCommand(ours.open(), {{3}, {a, {2}}}).add("n", 1);

  const VersionVector we_saw = vector_of({{a, {2}}}), they_saw = vector_of({{a, {1}}, {b, {1}}});
  if (!ours.open().reserve_totals({theirs.state, they_saw, we_saw}))
    return "a whole key is refused";
  const KeyState delta = theirs.delta_for(we_saw);
  if (!ours.open().receive({delta, they_saw, we_saw}, {a, {3}}, {})) {
    ours.open().receive({theirs.state, they_saw, we_saw}, {a, {3}}, {});
  }
  return ours.view({}).read("n").sum == Amount(1) ? "" : "the deleted increment is counted";
}

// A sync stages a renewal. The key then expires here, with a field that the renewal has not seen.
inline std::string expiry_follows_reserved_renewal() {
  const Actor a{{1}, 1}, b{{2}, 1};
  const KeyClock late{.now = 20, .earliest = 20};
  MemoryKey ours;
  KeyCommand(ours.open(), {{1}, {a, {1}}}).put("old", "v");
  KeyCommand(ours.open(), {{2}, {a, {2}}}).renew(10);
  MemoryKey theirs = ours;
  KeyCommand(theirs.open(), {{3}, {b, {1}}}).renew(100);
  KeyCommand(ours.open(), {{4}, {a, {3}}}).put("unseen", "v");

  const VersionVector they_saw = vector_of({{a, {2}}, {b, {1}}});
  const KeyState delta = theirs.delta_for(vector_of({{a, {3}}}));
  ours.open().reserve_values({delta, they_saw, vector_of({{a, {3}}})});
  ours.open().settle({a, {4}}, late);
  ReplicatedKey::Sweep sweep;
  ours.open().free_values(sweep);
  if (ours.state.cells.get("unseen").reg.value) return "a needless value is kept";
  MemoryKey released = ours;
  released.open().release();
  released.open().free_values(sweep);
  if (released.state.cells.get("old").reg.value) return "a released value is kept";
  ours.open().merge({delta, they_saw, vector_of({{a, {4}}})}, {a, {5}}, late);
  return ours.state.cells.get("old").reg.value == "v" ? "" : "the renewed value is missing";
}

// Our TTL has passed. The peer has continued two counters without knowing of that TTL.
inline std::string parts_meet_passed_deadline() {
  const Actor a{{1}, 1}, b{{2}, 1};
  const KeyClock late{.now = 20, .earliest = 20};
  MemoryKey theirs;
  const auto add_to_both = [&](std::uint64_t number, int by) {
    KeyCommand command(theirs.open(), {{number}, {b, {number}}});
    for (const char* element : {"m", "n"}) command.add(element, by);
  };
  add_to_both(1, 10);
  MemoryKey ours = theirs;
  KeyCommand(ours.open(), {{2}, {a, {1}}}).renew(10);
  add_to_both(2, 1);

  const VersionVector we_saw = vector_of({{a, {1}}, {b, {1}}});
  ours.merge_in_parts(theirs, {}, we_saw, vector_of({{b, {2}}}), we_saw, {a, {2}}, late);
  return ours.view(late).read("n").sum == Amount(1) ? "" : "the expiry has other increments";
}

// A repair repeats the removal of the first of two increments. The peer's vector covers both.
inline std::string repair_reaches_peer() {
  const Actor writer{{1}, 1}, repairer{{2}, 1};
  MemoryKey ours;
  KeyCommand(ours.open(), {{1}, {writer, {1}}}).add("n", 10);
  KeyCommand(ours.open(), {{2}, {writer, {2}}}).add("n", 1);
  MemoryKey theirs = ours;

  KeySlot slot = *ours.state.cells.get("n").find(writer);
  slot.removed = {1};
  slot.totals = {{{1}, 10}, {{2}, 11}};
  KeyCommand(ours.open(), {{3}, {repairer, {1}}}).join_slot("n", slot);
  const VersionVector asked = vector_of({{writer, {2}}});
  theirs.open().join({ours.delta_for(asked), vector_of({{writer, {2}}, {repairer, {1}}}), asked});
  return theirs.view({}).read("n").sum == Amount(1) ? "" : "the peer lacks the repair";
}

}  // namespace capstan::key_test
