// Observes the replicas of one cluster during a run with at most one fault, and narrates the run.
//
//   under load        samples the divergence and the leader
//   before the heal   reads every key at every node, as clients read
//   after the heal    measures the time and the traffic until the replicas converge
//   after the load    reads the final states, again until they are equal or a timeout passes
//
// Invariants: it writes no key, and each kind of poll has at most one round in flight.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lab/run/divergence_meter.h"
#include "lab/run/fault_timeline.h"
#include "lab/run/poll_gate.h"
#include "lab/run/replica_reader.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

class ReplicaObserver {
 public:
  struct Narration {
    std::function<void(const Event&)> say = {};
    bool shared_events = false;  // also those of all clusters: the load, the fault and the heal
  };
  // Construct it when the load starts. `history` is the growing history of the run. All references
  // outlive the observer, which fills `run.replicas`, `run.conflicts` and `run.load_end`.
  ReplicaObserver(Nodes& nodes, const PlanOptions& plan, const FaultTimeline& faults, Micros origin,
                  const History& history, WorkloadRun& run, Narration narration);

  // Call every millisecond, before and after the due operations are sent. `now` counts from the
  // origin. advance() returns true once the final states are recorded.
  void follow_fault(Micros now);
  bool advance(Micros now, bool all_sent, bool all_answered);
  void on_finish(const Operation& op);

 private:
  using Dumps = std::vector<std::unique_ptr<Dump>>;  // by node

  void announce_fault();
  void probe_two_values(Micros now);
  bool first_side_is_stopped() const {
    return cut_done_ && !healed_ && (plan_.fault == Fault::kPause || plan_.fault == Fault::kKill);
  }
  void sample(Micros now);
  void sampled(Micros asked, const Dumps& dumps);
  bool needs_status(Micros now) const;
  void ask_leader();
  void ask_bytes_across(std::function<void(std::int64_t)> done);
  void settle(Micros now);
  void got_finals(Micros asked, Finals finals);
  void dump_all(bool local, std::function<void(Dumps)> done);
  void add_written_keys();
  void say(std::string text) const {
    narration_.say({time(), std::string(nodes_.label()), std::move(text)});
  }
  const FaultWindow& fault() const { return faults_.windows().front(); }
  Micros time() const { return nodes_.now() - origin_; }

  Nodes& nodes_;
  const PlanOptions& plan_;
  const FaultTimeline& faults_;
  const Micros origin_;
  const History& history_;
  WorkloadRun& run_;
  const Narration narration_;
  const std::optional<std::size_t> majority_;  // of the sides
  std::vector<bool> said_refusal_;             // by side
  ReplicaReader reader_;
  DivergenceMeter divergence_;

  std::size_t keys_added_ = 0;  // the entries of the history whose keys the reader has
  PollGate sample_poll_, leader_poll_, final_poll_;
  bool cut_ordered_ = false, cut_done_ = false, probed_ = false, healed_ = false;
  bool said_accepting_ = false;
  std::string leader_;
  std::uint64_t term_ = 0;
  std::uint64_t differed_ = 0;       // keys, when the heal was ordered
  std::int64_t bytes_at_heal_ = -1;  // from ask_bytes_across()
  Micros load_ended_ = -1, settle_until_ = -1;
  bool finished_ = false;
};

}  // namespace capstan::lab
