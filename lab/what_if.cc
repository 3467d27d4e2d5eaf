#include "lab/what_if.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "lab/additions.h"
#include "lab/comparison.h"
#include "lab/figures.h"
#include "lab/finals.h"
#include "lab/virtual_cluster.h"

namespace capstan::lab {
namespace {

constexpr Micros kStartsWithin = 20 * kSecond;
constexpr Micros kSettlePatience = 30 * kSecond;

Incident::Counts counts_of(const History& history) {
  Incident::Counts counts;
  for (const Operation& op : history) {
    if (op.kind == OpKind::kGet) {
      ++counts.reads;
      counts.read += op.acknowledged() ? 1 : 0;
    } else {
      ++(op.acknowledged()                ? counts.accepted
         : op.outcome == Outcome::kFailed ? counts.refused
                                          : counts.unknown);
    }
  }
  return counts;
}

// The same plan, in simulated time.
WhatIf compare_again(PlanOptions plan, WhatIfOptions options) {
  plan.net = Network::kVirtual;
  plan.against_etcd = false;
  if (options.counts) plan.type = ValueType::kCounter;
  ComparisonOptions again;
  again.plan = plan;
  ComparisonResult result = run_comparison(again);
  WhatIf out{.options = options};
  if (result.end != ComparisonEnd::kDone) {
    out.failure = result.failure;
    return out;
  }
  const ModeRun& run = options.mode == Mode::kCp ? result.record.cp : result.record.ap;
  const ModeFigures judged = mode_figures(run, plan);
  out.counts = counts_of(run.history);
  out.stale = judged.stale_overall;
  out.accounts = judged.accounts;
  out.equal_after = judged.equal_after;
  return out;
}

class Rerun {
 public:
  Rerun(const Incident& incident, WhatIfOptions options)
      : incident_(incident),
        cluster_(time_, {.mode = options.mode,
                         .nodes = static_cast<std::uint32_t>(incident.nodes.size()),
                         .seed = 1}),
        out_{.options = options} {}

  WhatIf run();

 private:
  void schedule();
  void change(const Incident::Change& change);
  void look_whether_equal(Micros healed);
  void settle();
  bool has_all_before(Micros moment, std::uint64_t committed);
  std::uint64_t committed();
  void judge(const History& history, const Finals& finals);
  // Runs until `done` holds, looking every millisecond.
  bool run_while_waiting(Micros patience, const std::function<bool()>& done) {
    for (const Micros until = time_.now() + patience; !done();) {
      if (time_.now() >= until) return false;
      time_.run_until(time_.now() + kMillisecond);
    }
    return true;
  }

  const Incident& incident_;
  VirtualTime time_;
  VirtualCluster cluster_;
  std::unique_ptr<RecordedClients> clients_;
  std::set<std::pair<std::uint32_t, std::uint32_t>> apart_;
  Micros healed_ = -1;           // the last time
  std::uint64_t committed_ = 0;  // CP: then, by whomever
  bool judged_ = false;
  WhatIf out_;
};

WhatIf Rerun::run() {
  const auto all_ready = [this] {
    std::uint32_t ready = 0;
    cluster_.count_ready([&](std::uint32_t count) { ready = count; });
    return ready == cluster_.size();
  };
  if (!run_while_waiting(kStartsWithin, all_ready)) {
    out_.failure = "the nodes did not become ready";
    return std::move(out_);
  }
  clients_ = cluster_.clients(time_.now());
  schedule();
  time_.run_until(time_.now() + incident_.length);
  settle();
  ask_finals(cluster_, *clients_, [this](Finals finals) { judge(clients_->take(), finals); });
  if (!run_while_waiting(kSettlePatience, [this] { return judged_; })) {
    out_.failure = "a node did not report its final state";
  }
  return std::move(out_);
}

void Rerun::schedule() {
  // Who counts under a key means a number by all that happens to it.
  std::set<std::string> numbers;
  for (const PlannedOperation& op : incident_.load) {
    if (op.kind == OpKind::kAdd) numbers.insert(op.key);
  }
  for (PlannedOperation op : incident_.load) {
    if (out_.options.counts || numbers.contains(op.key)) {
      if (op.kind == OpKind::kDelete) continue;  // a number is not deleted
      if (op.kind == OpKind::kPut) op.kind = OpKind::kAdd;
    }
    time_.after(op.at, [this, op] { clients_->begin(op); });
  }
  for (const Incident::Change& one : incident_.changes) {
    time_.after(one.at, [this, one] { change(one); });
  }
}

void Rerun::change(const Incident::Change& change) {
  // Both ends have noted it, one perhaps later than the other.
  const std::pair<std::uint32_t, std::uint32_t> pair = std::minmax(change.a, change.b);
  if (change.works ? apart_.erase(pair) == 0 : !apart_.insert(pair).second) return;
  if (change.a != change.b) {
    cluster_.block(change.a, change.b, !change.works);
    cluster_.block(change.b, change.a, !change.works);
  } else if (!change.works) {
    cluster_.kill(change.a);
  } else if (!cluster_.restart(change.a)) {
    out_.failure = incident_.nodes[change.a] + " did not restart";
  }
  out_.equal_after = -1;
  if (!apart_.empty()) return;
  healed_ = time_.now();
  committed_ = committed();
  look_whether_equal(healed_);
}

void Rerun::look_whether_equal(Micros healed) {
  if (healed != healed_ || !apart_.empty() || time_.now() - healed > kSettlePatience) return;
  if (has_all_before(healed, committed_)) {
    out_.equal_after = time_.now() - healed;
  } else {
    time_.after(kMillisecond, [this, healed] { look_whether_equal(healed); });
  }
}

std::uint64_t Rerun::committed() {
  std::uint64_t most = 0;
  for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
    cluster_.status(node, [&](Result<StatusResult> status) {
      if (status) most = std::max(most, status->committed);
    });
  }
  return most;
}

bool Rerun::has_all_before(Micros moment, std::uint64_t committed) {
  bool all = true;
  for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
    cluster_.status(node, [&](Result<StatusResult> status) {
      const bool has = status && (out_.options.mode == Mode::kCp
                                      ? status->applied >= committed
                                      : status->complete_age >= 0 &&
                                            status->complete_age <= time_.now() - moment);
      all = all && has;
    });
  }
  return all;
}

// Whoever is still apart comes together now: else nothing could be said of what is left.
void Rerun::settle() {
  for (const auto& [a, b] : std::set(apart_)) change({.at = 0, .a = a, .b = b, .works = true});
  run_while_waiting(kSettlePatience, [this] { return clients_->open() == 0; });
  const Micros end = time_.now();
  run_while_waiting(kSettlePatience,
                    [this, end, most = committed()] { return has_all_before(end, most); });
}

void add(Accounts& sum, const Accounts& more) {
  sum.acknowledged += more.acknowledged;
  sum.survived += more.survived;
  sum.superseded += more.superseded;
  sum.merged += more.merged;
  sum.lost += more.lost;
  sum.expired += more.expired;
  sum.unaccounted += more.unaccounted;
  sum.undecided += more.undecided;
  sum.unknown += more.unknown;
  sum.unknown_applied += more.unknown_applied;
  sum.detail += more.detail;
  if (sum.verdict == Verdict::kYes || more.verdict == Verdict::kNo) sum.verdict = more.verdict;
}

void Rerun::judge(const History& history, const Finals& finals) {
  out_.counts = counts_of(history);
  // Texts and numbers have accounts of different kinds.
  std::set<std::string> numbers;
  for (const Operation& op : history) {
    if (op.kind == OpKind::kAdd) numbers.insert(op.key);
  }
  for (const bool number : {false, true}) {
    History part;
    std::ranges::copy_if(history, std::back_inserter(part),
                         [&](const Operation& op) { return numbers.contains(op.key) == number; });
    if (part.empty()) continue;
    std::vector<FinalState> nodes = finals.nodes;
    for (FinalState& node : nodes) {
      std::erase_if(node.dump,
                    [&](const auto& row) { return numbers.contains(row.first) != number; });
    }
    add(out_.accounts, number ? settle_additions(out_.options.mode, part, nodes)
                              : settle_accounts(out_.options.mode, part, nodes));
    const StaleReads stale =
        number ? count_short_reads(part, 0, INT64_MAX) : count_stale_reads(part, 0, INT64_MAX);
    out_.stale.reads += stale.reads;
    out_.stale.stale += stale.stale;
  }
  judged_ = finals.whole;
}

}  // namespace

WhatIf run_what_if(const Incident& incident, WhatIfOptions options) {
  if (incident.plan) return compare_again(*incident.plan, options);
  return Rerun(incident, options).run();
}

}  // namespace capstan::lab
