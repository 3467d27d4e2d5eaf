// One cluster under load: everything that is done and watched on one side of a comparison.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lab/run/divergence_meter.h"
#include "lab/run/experiment_driver.h"
#include "lab/run/finals.h"
#include "lab/run/nodes.h"
#include "lab/run/plan.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

class Arena final : public ExperimentLoad {
 public:
  // All of these outlive it. With `narrates`, it also reports the events that both clusters share.
  Arena(Nodes& nodes, ModeRun& run, const PlanOptions& plan,
        const std::vector<PlannedOperation>& load, std::function<void(Event)> say, bool narrates)
      : nodes_(nodes),
        run_(run),
        plan_(plan),
        sides_(plan.sides),
        majority_(majority_side(sides_)),
        said_refusal_(sides_.size()),
        load_(load),
        narrates_(narrates),
        divergence_(initial_stock(plan)),
        say_(std::move(say)) {}

  bool prepare() override;
  void start(Micros origin, const FaultTimeline& faults) override;
  bool advance(Micros now) override;
  bool observes_replicas() const override { return true; }
  void close_books() { run_.history = clients_->take(); }

 private:
  void follow_fault(Micros now);
  void announce_fault();
  void probe_two_values(Micros now);
  bool stands_still() const {  // the first side's processes
    return cut_done_ && !healed_ && (plan_.fault == Fault::kPause || plan_.fault == Fault::kKill);
  }
  void note(const Operation& op);
  void sample(Micros now);
  void sampled(Micros asked, const std::vector<std::unique_ptr<Dump>>& dumps);
  void ask_leader();
  void ask_bytes_across(std::function<void(std::int64_t)> done);
  void settle(Micros now);
  void got_finals(Finals finals);
  // One dump of each node; `done` once all have answered or failed.
  void dump_all(bool stale, std::function<void(std::vector<std::unique_ptr<Dump>>)> done);
  std::string name() const { return std::string(nodes_.label()); }
  Micros time() const { return nodes_.now() - origin_; }

  Nodes& nodes_;
  ModeRun& run_;
  const PlanOptions& plan_;
  const Sides sides_;
  const std::optional<std::size_t> majority_;  // of the sides
  std::vector<bool> said_refusal_;             // by side
  const std::vector<PlannedOperation>& load_;
  const bool narrates_;
  const FaultTimeline* faults_ = nullptr;
  std::size_t sent_ = 0;
  DivergenceMeter divergence_;
  std::function<void(Event)> say_;
  std::unique_ptr<RecordedClients> clients_;
  Micros origin_ = 0;

  std::uint32_t stocked_ = 0;  // nodes
  bool sampling_ = false;
  Micros next_sample_ = 0, next_leader_ = 0;
  bool cut_ordered_ = false, cut_done_ = false, probed_ = false, healed_ = false;
  bool said_accepting_ = false;
  std::string leader_;
  std::uint64_t term_ = 0;
  std::uint64_t differed_ = 0;       // keys, when the heal was ordered
  std::int64_t bytes_at_heal_ = -1;  // as ask_bytes_across() tells them
  Micros load_ended_ = -1, settle_until_ = -1;
  bool asking_finals_ = false, finished_ = false;
};

}  // namespace capstan::lab
