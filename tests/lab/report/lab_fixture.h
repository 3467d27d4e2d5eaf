// A small comparison written by hand: what a run could have recorded, small enough to count on
// fingers. Tests break one thing in it and look at what is said.
#pragma once

#include <string>
#include <utility>

#include "lab/run/run_record.h"

namespace capstan::lab {

// A write to the key "a".
struct Seen {
  std::uint32_t node = 0;
  std::string value{};
  Micros start = 0;
  Micros took = 1000;
  Outcome outcome = Outcome::kOk;
  std::string id{};
  std::optional<std::string> previous{};
  std::uint64_t revision = 0;
};

inline Operation wrote(Seen seen) {
  Operation op{.client = seen.node,
               .node = seen.node,
               .kind = OpKind::kPut,
               .key = "a",
               .value = seen.value,
               .start = seen.start,
               .end = seen.start + seen.took,
               .outcome = seen.outcome,
               .write_id = seen.id,
               .revision = seen.revision};
  if (op.outcome == Outcome::kFailed) op.reason = Reason::kNoQuorum;
  op.saw_previous = op.acknowledged();
  op.previous = std::move(seen.previous);
  return op;
}

inline Operation read_at(std::uint32_t node, std::string key, std::optional<std::string> value,
                         Micros start) {
  return {.client = 10 + node,
          .node = node,
          .kind = OpKind::kGet,
          .key = std::move(key),
          .start = start,
          .end = start + 500,
          .outcome = Outcome::kOk,
          .read = std::move(value)};
}

inline FinalState final_state(std::string name, Dump dump) {
  return {.name = std::move(name), .dump = std::move(dump)};
}

// CP: key a written before, refused at n1 and overwritten at n2 during the cut, again after it.
// AP: key a written on both sides during the cut; n2's write loses.
inline RunRecord small_record() {
  RunRecord record;
  record.plan.command = "capstan compare --seed 7";
  record.version = "0.1.0";
  record.events = {{0, "load:", "a few writes"}, {3 * kSecond, "CUT", "n1 | n2 n3"}};
  WorkloadRun& cp = record.cp;
  cp.faults = {{Fault::kCut, record.plan.sides, 3 * kSecond, 11 * kSecond}};
  cp.load_end = 14 * kSecond;
  cp.replicas = {.divergence = {{3 * kSecond, 0}, {9 * kSecond, 1}, {12 * kSecond, 0}},
                 .equal_after = 180 * kMillisecond,
                 .reconcile_bytes = 52'000,
                 .leader_at_cut = "n1",
                 .durability = "sync"};
  WorkloadRun& ap = record.ap;
  ap = cp;
  ap.deployment.level = ComparedLevel::kApLocal;
  ap.replicas.leader_at_cut.clear();
  ap.replicas.keys_with_two_values = 1;
  ap.replicas.reconcile_bytes = 800;

  using enum Outcome;
  // Node, value, start, duration, outcome, write ID, replaced value, revision.
  cp.history = {
      wrote({0, "v1", kSecond, 1000, kOk, "n1:1:1", {}, 2}),
      wrote({0, "v2", 4 * kSecond, 400, kFailed}),
      wrote({0, "v9", 3 * kSecond + 1, 600 * kMillisecond, kUnknown}),
      wrote({1, "v3", 5 * kSecond, 1000, kOk, "n2:1:1", "v1", 3}),
      read_at(1, "a", "v3", 6 * kSecond),
      wrote({0, "v4", 11 * kSecond + 100'000, 1000, kOk, "n1:1:2", "v3", 4}),
  };
  cp.replicas.finals = {final_state("n1", {{"a", {"v4", 4}}}),
                        final_state("n2", {{"a", {"v4", 4}}}),
                        final_state("n3", {{"a", {"v4", 4}}})};

  ap.history = {
      wrote({0, "v1", kSecond, 200, kOk, "n1:1:1"}),
      wrote({1, "v3", 5 * kSecond, 200, kOkLocal, "n2:1:1", "v1"}),
      wrote({0, "v2", 6 * kSecond, 200, kOkLocal, "n1:1:2", "v1"}),
      read_at(1, "a", "v3", 7 * kSecond),
      read_at(2, "a", "v1", 8 * kSecond),
  };
  FinalState ap_final = final_state("n1", {{"a", {"v2", 0}}});
  ap_final.vector_text = "n1=2 n2=1";
  ap_final.digest_text = "00ff";
  ap_final.survived_ids = {"n1:1:2"};
  ap_final.lost_ids = {"n2:1:1"};
  ap_final.lost_bodies = {{"n2:1:1", "v3"}};
  ap.replicas.finals = {ap_final, ap_final, ap_final};
  ap.replicas.finals[1].name = "n2";
  ap.replicas.finals[2].name = "n3";
  Conflict conflict;
  conflict.number = 1;
  conflict.key = "a";
  conflict.loser_id = "n2:1:1";
  conflict.winner_id = "n1:1:2";
  conflict.loser_value = "v3";
  conflict.winner_value = "v2";
  conflict.rule = "lww";
  ap.conflicts = {conflict};
  return record;
}

// Changes the sides of the planned and the recorded partition.
inline void set_sides(RunRecord& record, const Sides& sides) {
  record.plan.sides = record.cp.faults.at(0).sides = record.ap.faults.at(0).sides = sides;
}

}  // namespace capstan::lab
