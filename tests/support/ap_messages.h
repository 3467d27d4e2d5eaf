// One AP message of each kind, every field away from its default: what the codec's tests take
// apart and the fuzz target starts from.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "ap/wire/message.h"
#include "core/util/limits.h"

namespace capstan::ap::samples {

inline const Actor kA{{~0ull}, 7}, kB{{5}, 1};

inline Counter some_counter() {
  Counter counter;
  counter.take({kB, {3}, {300}, -70, {9}, 1ll << 40});
  counter.take({kA, {4}, {4}, 1, {}, 0});
  return counter;
}

inline Siblings some_siblings() {
  Siblings siblings;
  siblings.take({{kA, {3}}, "left"});
  siblings.take({{kB, {2}}, std::nullopt});
  return siblings;
}

inline Delta some_delta() {
  Delta delta;
  delta.origin = kB;
  delta.first = {41};
  delta.last = {47};
  delta.deps = {{kA, {1ull << 40}}};
  delta.past_lives = 79;
  delta.ahead = {{3, {{kA, {9}}}}, {4, {{kA, {9}}}}, {200, {{kB, {2}}}}};
  const Stamp stamp{1'790'000'000'000ull << 16 | 3};
  delta.updates = {{"k", std::string(300, 'v'), false, stamp, {41}},
                   {std::string("\0x", 2), "", true, {stamp.value - (70ull << 16)}, {42}},
                   {"empty", "", false, {stamp.value + 1}, {43}},
                   {"count", "", false, stamp, {44}, true, some_counter()},
                   {"both", "7", false, stamp, {45}, false, some_counter()},
                   {"beside", "8", false, stamp, {46}, false, {}, true},
                   {"beside", "", true, stamp, {47}, false, {}, true}};
  return delta;
}

inline SyncSlice some_slice() {
  SyncSlice slice;
  slice.session = ~0ull;
  slice.run = 77;
  slice.number = 3;
  slice.first_bucket = 10;
  slice.end_bucket = 256;
  slice.last = slice.full = true;
  slice.whole_buckets = {10, 255};
  slice.compared = true;
  slice.differing = {10ull << 56, 10ull << 56 | 3, ~0ull};
  slice.vector = {{kA, {4}}, {kB, {6}}};
  slice.ahead = {{11, {{kB, {8}}}}};
  slice.trimmed = {{kA, {2}}};
  slice.forgotten = {3ull << 16};
  slice.cells = {{"one", "1", false, {5ull << 16}, {kA, {4}}},
                 {"two", "", true, {4ull << 16 | 0xffff}, {kB, {8}}},
                 {"three", "", false, {6ull << 16}, {kA, {1}}},
                 {"count", "", false, {}, {}, some_counter()},
                 {"both", "", true, {6ull << 16}, {kA, {2}}, some_counter()},
                 {"beside", "", false, {}, {}, {}, some_siblings()},
                 {"all", "3", false, {6ull << 16}, {kA, {3}}, some_counter(), some_siblings()}};
  return slice;
}

inline Group some_group() {
  Group group;
  group.merge({{.id = {7}, .name = "n1", .peer = "n1:2380", .client_urls = {"http://n1:2379"}},
               Standing::kLeaving,
               300});
  group.merge({{.id = {1ull << 63}, .name = "", .peer = "n2:2380"}, Standing::kJoining, 0});
  return group;
}

inline std::vector<Message> all_kinds() {
  const std::vector<MemberView> views{{{1}, 2, Liveness::kSuspect},
                                      {{1ull << 63}, 0, Liveness::kUnreachable}};
  SyncRequest full{12, {{kA, {3}}}, {{0, {{kB, {1}}}}}, true, std::vector<Hash128>(kBuckets)};
  full.digests[9] = {1, 2};
  return {
      {{6}, some_delta()},
      {{6},
       Beat{kA,
            {{kB, {3}}},
            99,
            {4, 5},
            {7ull << 16},
            55,
            {6ull << 16},
            kB,
            true,
            true,
            false,
            77,
            78,
            true,
            2,
            views}},
      {{6}, Ping{8}},
      {{6}, Pong{9, {10}}},
      {{6}, PingFor{11, {12}}},
      {{6}, std::move(full)},
      {{6}, SyncMore{13}},
      {{6}, some_slice()},
      {{6}, SyncRefused{14, SyncRefused::Why::kUnknownSession}},
      {{6}, some_group()},
      {{6}, Want{"stock", 300}},
      {{6}, Still{15, 16}},
      {{6}, Ask{true}},
      {{6}, Relayed{{17}, {1ull << 63}, some_delta()}},
      {{6}, SketchWanted{18, 256, 512, {0, 7, 255}}},
      {{6}, Sketch{19, 256, {{~0ull, 2, 3, 4}, {5, 6, 7, 1ll << 40}}}},
      {{6}, QuorumProbe{some_delta().origin, 20, some_delta().deps}},
      {{6}, QuorumVote{some_delta().origin, 21, 22, true, some_delta().deps}},
      {{6}, ConflictPull{23, 300, {24, 299}}},
      {{6},
       ConflictPage{some_delta().origin,
                    23,
                    25,
                    {{{some_delta().origin, {26}}, true}},
                    {{"key", {{{2}, {some_delta().origin, {26}}}, false, "lost", "n1"}, {}, 27}}}},
  };
}

}  // namespace capstan::ap::samples
