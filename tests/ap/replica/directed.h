// Schedules that chance hardly ever draws, written by hand; each returns what it found broken.
#pragma once

#include <string>

#include "tests/ap/replica/schedule.h"

namespace capstan::ap::test {

inline void deliver_beat(Schedule& s, std::size_t from, std::size_t to) {
  s.beat(from, to);
  s.deliver(from, to);
}

// B deletes the key. B forgets that, and C, for want of a beat, does not.
inline bool half_forgotten_delete(Schedule& s, const std::string& key) {
  s.pass(100);
  s.write(1, key, std::nullopt);
  for (const std::size_t to : {0u, 2u}) {
    s.deliver(1, to);
    deliver_beat(s, to, 1);
  }
  s.tick(1, 5);
  return s.replica(1).tombstones() == 0 && s.replica(2).tombstones() == 1;
}

// A's last write reaches nobody, and goes with its disk; a copy of that has it.
inline void lose_but_for_copy(Schedule& s) {
  s.drop(0, 1);
  s.drop(0, 2);
  deliver_beat(s, 1, 0);  // and what is written there is on disk
  s.back_up(0);
  s.wipe(0);
  s.heal();
}

// C's write is held on its way to A; B and C have acknowledged A's later delete. A must keep its
// tombstone until the write has met it.
inline std::string late_write_meets_tombstone() {
  Schedule s({.nodes = 3});
  s.write(2, "a", "old");
  s.hold(2, 0);
  s.deliver(2, 1);
  s.pass(10);
  s.write(0, "a", std::nullopt);
  s.deliver(0, 1);
  s.deliver(0, 2);
  for (const std::size_t from : {1u, 2u}) deliver_beat(s, from, 0);
  s.drop(0, 1);  // whatever A asked for
  s.drop(0, 2);
  s.tick(0, 5);
  if (s.replica(0).tombstones() != 1) return "collected too early";
  s.release();
  s.deliver(2, 0);
  if (s.value(0, "a")) return "a deleted value came back";
  s.heal();
  if (s.replica(0).tombstones() != 0) return "never collected";
  return s.check_end();
}

// A's disk is put back from a copy made before a delete that everybody has forgotten since.
inline std::string old_copy_returns() {
  Schedule s({.nodes = 3, .wipes = true});
  s.write(1, "a", "v");
  s.heal();
  s.back_up(0);
  s.write(1, "a", std::nullopt);
  s.heal();
  if (s.replica(1).tombstones() != 0) return "never collected";
  s.restore(0);
  if (s.value(0, "a") != "v") return "the copy is not what it was";
  s.heal();
  if (s.value(0, "a") || s.value(1, "a")) return "a deleted value came back";
  return s.check_end();
}

// Returns whether A has got a request of C.
inline bool begin_sync(Schedule& s) {
  const std::uint64_t syncs = s.counts().syncs;
  for (int round = 0; round < 20 && s.counts().syncs == syncs; ++round) {
    deliver_beat(s, 0, 2);
    s.tick(2, 12);
    s.deliver(2, 0);
  }
  return s.counts().syncs > syncs;
}

// C asks A for some deletes, and then gets their delayed pushes.
inline std::string requester_leaves_sync() {
  Schedule s({.nodes = 3});
  s.heal();
  for (const std::string& key : Schedule::keys()) s.write(0, key, std::nullopt);
  s.deliver(0, 1);
  s.hold(0, 2);
  if (!begin_sync(s)) return "no sync has begun";
  s.drop(0, 2);
  s.release();
  s.deliver(0, 2);
  s.drop(2, 0);
  for (const std::size_t from : {1u, 2u}) deliver_beat(s, from, 0);
  s.tick(0, 5);
  return s.replica(0).tombstones() == 0 ? "" : "the session delays the collection";
}

// C loses writes that it has confirmed, and asks A for them. A finds them stable during the sync,
// by an old heartbeat of C. `is_late`: that heartbeat arrives after the request.
inline std::string writes_become_stable_during_sync(bool is_late) {
  Schedule s({.nodes = 3, .wipes = true});
  s.heal();
  s.back_up(2);
  for (const std::string& key : Schedule::keys()) s.write(0, key, "v");
  for (const std::size_t to : {1u, 2u}) {
    s.deliver(0, to);
    s.beat(to, 0);
    is_late && to == 2 ? s.hold(to, 0) : s.deliver(to, 0);
  }
  s.restore(2);
  if (!begin_sync(s)) return "no sync has begun";
  s.release();
  s.deliver(2, 0);
  s.tick(0, 5);
  for (std::size_t slice = 0; slice < 2 * Schedule::keys().size(); ++slice) {
    s.deliver(0, 2);
    s.deliver(2, 0);
  }
  s.heal();
  for (const std::string& key : Schedule::keys()) {
    if (s.value(2, key) != "v") return "the sync has omitted a write";
  }
  return s.check_end();
}

// All know A's past lives by name. B replaces what one of them wrote, and says no more than the
// name of what it had seen of them.
inline std::string write_replaces_that_of_past_life() {
  Schedule s({.nodes = 3});
  for (int life = 0; life < 3; ++life) {
    s.write(0, "a", std::to_string(life));
    s.heal();
    s.crash(0);
  }
  s.heal();
  s.heal();
  s.write(1, "a", "new");
  s.heal();
  return s.check_end();
}

// A key has come to its end. A takes away what it holds, and has not heard yet that B wrote it
// anew.
inline std::string write_meets_end() {
  Schedule s({.nodes = 3});
  s.write(0, "a", "old");
  s.heal();
  s.write(1, "a", "new");
  s.hold(1, 0);
  s.pass(10);
  s.end(0, "a");
  s.deliver(0, 1);
  s.release();
  s.heal();
  if (s.value(0, "a") != "new" || s.value(1, "a") != "new") return "the end took more than it knew";
  return s.check_end();
}

// The same with a counter. `asked`: before A has heard what is gone, it adds to it, and B asks A
// for that.
inline std::string old_count_returns(bool asked) {
  Schedule s({.nodes = 3, .wipes = true});
  s.add(1, "count", 5);
  s.heal();
  s.back_up(0);
  s.write(1, "count", std::nullopt);
  s.heal();
  if (s.replica(1).tombstones() != 0) return "never collected";
  s.restore(0);
  if (s.value(0, "count") != "5") return "the copy is not what it was";
  if (asked) {
    s.add(0, "count", 2);
    s.drop(0, 1);
    for (int round = 0; round < 20 && !s.value(1, "count"); ++round) {
      deliver_beat(s, 0, 1);
      s.tick(1, 12);
      s.deliver(1, 0);
      s.deliver(0, 1);
    }
    if (s.value(1, "count") != "2") return "what was taken away came back";
  }
  s.heal();
  if (s.value(0, "count") != (asked ? std::optional<std::string>("2") : std::nullopt)) {
    return "what was taken away is still there";
  }
  return s.check_end();
}

// A comes back on an empty disk and with a clock that is behind, and writes before it hears
// anybody: earlier than a delete that B has forgotten and C, for want of a beat, has not.
inline std::string early_write_meets_forgotten_delete() {
  Schedule s({.nodes = 3, .wipes = true});
  s.write(1, "a", "v");
  s.heal();
  if (!half_forgotten_delete(s, "a")) return "not as described";
  s.wipe(0);
  s.set_behind(0, 1'000);
  s.write(0, "a", "early");
  s.heal();
  if (s.value(0, "a") != "early") return "the write is lost";
  return s.check_end();
}

// A's disk is put back from a copy with a value that nobody else has. Meanwhile the key was
// deleted: B has forgotten that, C has not. `asks`: A is told first what it lacks; else it is asked
// first.
inline std::string old_value_meets_forgotten_delete(
    bool asks, ClusterVersion version = ClusterVersion::kNewest) {
  Schedule s({.nodes = 3, .wipes = true, .version = version});
  s.write(1, "a", "v");
  s.heal();
  s.write(0, "a", "alone");
  lose_but_for_copy(s);
  if (!half_forgotten_delete(s, "a")) return "not as described";
  s.restore(0);
  if (s.value(0, "a") != "alone") return "the copy is not what it was";
  const std::size_t first = asks ? 0 : 1, other = 1 - first;
  const VersionVector all = s.replica(other).vector();
  for (int round = 0; round < 20 && !s.replica(first).vector().covers(all); ++round) {
    deliver_beat(s, other, first);
    s.tick(first, 12);
    s.deliver(first, other);
    // B serves A only after it has pulled the old value.
    if (!asks || round < 10) continue;
    deliver_beat(s, first, other);
    s.tick(other, 12);
  }
  if (!s.replica(first).vector().covers(all)) return "never told";
  if (s.value(first, "a")) return "a deleted value came back";
  s.heal();
  for (const std::size_t i : {0u, 1u, 2u}) {
    if (s.value(i, "a")) return "a deleted value came back";
  }
  return s.check_end();
}

// The same with a number: all have seen its first addition, and A's old copy alone the second. How
// much of its sum was taken away nobody knows any more; but what only says that something is there,
// as in a set, stays.
inline std::string old_addition_meets_forgotten_reset(bool counts) {
  Schedule s({.nodes = 3, .wipes = true});
  s.add(0, "count", counts ? 5 : 0);
  s.heal();
  s.add(0, "count", counts ? 3 : 0);
  lose_but_for_copy(s);
  if (!half_forgotten_delete(s, "count")) return "not as described";
  s.restore(0);
  if (s.value(0, "count") != (counts ? "8" : "0")) return "the copy is not what it was";
  s.heal();
  for (const std::size_t i : {0u, 1u, 2u}) {
    if (s.value(i, "count").has_value() == counts) return "what was taken away came back, or went";
  }
  return s.check_now();
}

// B knows which keys were deleted, and accepts an old write to another key from A's restored disk.
// C was filled by a full sync, so it knows only the GC horizon. It must accept that write from B.
inline std::string refilled_replica_gets_old_write() {
  Schedule s({.nodes = 3, .wipes = true, .version = ClusterVersion::k3});
  s.write(1, "a", "v");
  s.heal();
  s.write(0, "b", "old");
  lose_but_for_copy(s);
  s.pass(10);
  s.write(1, "a", std::nullopt);
  s.heal();
  s.wipe(2);
  s.heal();
  if (s.replica(1).tombstones() != 0 || s.value(1, "b")) return "not as described";
  s.restore(0);
  for (const std::size_t receiver : {1u, 2u}) {
    const std::size_t sender = receiver - 1;
    const VersionVector all = s.replica(sender).vector();
    for (int round = 0; round < 20 && !s.replica(receiver).vector().covers(all); ++round) {
      deliver_beat(s, sender, receiver);
      s.tick(receiver, 12);
      s.deliver(receiver, sender);
    }
    if (s.value(receiver, "b") != "old") return "discarded by " + std::to_string(receiver);
  }
  s.heal();
  return s.value(2, "b") == "old" ? s.check_end() : "discarded later";
}

// An old copy with a write asks for a full sync before its peer has pulled that write. The peer
// has collected the tombstone of another key.
inline std::string old_copy_pulls_first(ClusterVersion version) {
  Schedule s({.nodes = 3, .wipes = true, .version = version});
  s.write(1, "a", "v");
  s.heal();
  s.write(0, "b", "old");
  lose_but_for_copy(s);
  s.pass(10);
  s.write(1, "a", std::nullopt);
  s.heal();
  s.restore(0);
  deliver_beat(s, 0, 1);
  s.drop(1, 0);
  for (int round = 0; round < 40; ++round) {
    deliver_beat(s, 1, 0);
    s.tick(0, 12);
    s.deliver(0, 1);
  }
  s.heal();
  return s.value(2, "b") == "old" ? s.check_end() : "a key that nobody deleted is gone";
}

// B knows a member of whom A has not heard yet: its word is not everybody's.
inline std::string peer_knows_another_member() {
  Schedule s({.nodes = 2});
  s.write(0, "a", "v");
  s.heal();
  s.replica(1).set_group("one more", {Schedule::id(0)});
  s.write(0, "a", std::nullopt);
  s.heal();
  if (s.replica(0).tombstones() != 1) return "forgotten without asking all";
  s.replica(0).set_group("one more", {Schedule::id(1)});
  s.heal();
  if (s.replica(0).tombstones() != 0) return "never collected";
  return s.check_end();
}

// C has lost its disk and is in the middle of merging a full sync from B, which has forgotten a
// delete; A, put back from a copy made before it, asks C.
inline std::string half_a_full_join_serves() {
  Schedule s({.nodes = 3, .wipes = true});
  for (const std::string& key : Schedule::keys()) s.write(1, key, "v");
  s.heal();
  s.back_up(0);
  const std::string& key = Schedule::keys().front();
  const Dot gone = s.write(1, key, std::nullopt);
  s.heal();
  if (s.replica(1).tombstones() != 0) return "never collected";
  s.wipe(2);
  const auto knows = [&](std::size_t node) {
    return s.replica(node).bucket_vector(bucket_of(key)).covers(gone);
  };
  for (int round = 0; round < 100 && s.replica(2).whole(); ++round) {
    deliver_beat(s, 1, 2);
    deliver_beat(s, 2, 1);
    s.tick(2);
  }
  if (s.replica(2).whole() || s.replica(2).vector().covers(gone)) return "not as described";
  s.drop(1, 2);
  s.drop(2, 1);
  s.restore(0);
  s.write(2, "d", "something to ask for");
  s.drop(2, 0);
  for (int round = 0; round < 40 && !knows(0); ++round) {
    deliver_beat(s, 2, 0);
    deliver_beat(s, 0, 2);
    s.tick(0, 15);
    if (round > 5) s.tick(2);
  }
  if (!knows(0)) return "never served";
  if (s.value(0, key)) return "covers the delete and shows what it deleted";
  s.heal();
  return s.check_end();
}

}  // namespace capstan::ap::test
