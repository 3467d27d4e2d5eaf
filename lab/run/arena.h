// One cluster under load: everything that is done and watched on one side of a comparison.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lab/run/divergence_meter.h"
#include "lab/run/finals.h"
#include "lab/run/nodes.h"
#include "lab/run/plan.h"
#include "lab/run/run_record.h"
#include "lab/run/stock.h"

namespace capstan::lab {

class Arena {
 public:
  // All of these outlive it.
  Arena(Nodes& nodes, ModeRun& run, const PlanOptions& plan, std::function<void(Event)> say)
      : nodes_(nodes),
        run_(run),
        plan_(plan),
        sides_(plan.sides),
        majority_(majority_side(sides_)),
        said_refusal_(sides_.size()),
        stock_(nodes, plan),
        divergence_(initial_stock(plan)),
        say_(std::move(say)) {}

  Nodes& nodes() { return nodes_; }

  // Asks all nodes whether they are ready; is_ready() tells the latest news.
  void ask_ready();
  bool is_ready() { return ready_ == nodes_.size() && leads_ && stock_.is_there(); }

  void begin_load(Micros origin);
  void begin(const PlannedOperation& op) {
    run_.send_delays.push_back(time() - op.at);
    clients_->begin(op);
  }
  // Called every millisecond from the start of the load on.
  void watch(Micros now);
  void cut(Micros now, Micros for_micros);
  void probe_two_values(Micros now);
  void heal(Micros now);
  bool stands_still() const {  // the first side's processes
    return cut_done_ && !healed_ && (plan_.fault == Fault::kPause || plan_.fault == Fault::kKill);
  }
  void end_load(Micros now) { load_ended_ = now; }
  bool finished() const { return finished_; }
  void close_books() { run_.history = clients_->take(); }

 private:
  void note(const Operation& op);
  void sample(Micros now);
  void sampled(Micros asked, const std::vector<std::unique_ptr<Dump>>& dumps);
  void ask_leader();
  void ask_bytes_across(std::function<void(std::int64_t)> done);
  void settle(Micros now);
  void got_finals(Finals finals);
  void problem(std::string sentence) {
    if (!sentence.empty() && run_.problems.size() < 10)
      run_.problems.push_back(std::move(sentence));
  }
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
  Stock stock_;
  DivergenceMeter divergence_;
  std::function<void(Event)> say_;
  std::unique_ptr<RecordedClients> clients_;
  Micros origin_ = 0;

  std::uint32_t ready_ = 0;
  bool asking_ready_ = false;
  bool leads_ = false;  // who is to
  bool sampling_ = false;
  Micros next_sample_ = 0, next_leader_ = 0;
  bool cut_done_ = false, healed_ = false;
  bool cuts_now_ = true;  // kFlap
  Micros next_flap_ = 0;
  bool said_accepting_ = false;
  std::string leader_;
  std::uint64_t term_ = 0;
  std::uint64_t differed_ = 0;       // keys, when the heal was ordered
  std::int64_t bytes_at_heal_ = -1;  // as ask_bytes_across() tells them
  Micros load_ended_ = -1, settle_until_ = -1;
  bool asking_finals_ = false, finished_ = false;
};

}  // namespace capstan::lab
