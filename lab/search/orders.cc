#include "lab/search/orders.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lab/search/meetings.h"

namespace capstan::lab {
namespace {

SearchTrial operator+(SearchTrial trial, const SearchTrial& more) {
  trial.insert(trial.end(), more.begin(), more.end());
  return trial;
}

class OrderEnumerator {
 public:
  using enum TrialStep::Kind;

  OrderEnumerator(const Workload& workload, const PlanOptions& plan, Mode mode,
                  const TrialSpace& space, const OrderOptions& options, const SearchRunner& run)
      : workload_(workload),
        plan_(plan),
        mode_(mode),
        space_(space),
        options_(options),
        run_(run),
        leader_(plan.leader.value_or(0)) {}

  OrderCoverage enumerate() {
    const std::vector<Call> calls = find_calls(workload_, plan_, space_, run_);
    for (const Call& call : calls) {
      if (!space_.types[call.op.type].is_query || !call.keys.empty())
        starts_.push_back({sequence_of(call.prelude, plan_, space_), call.op});
    }
    for (const auto& [pair, is_symmetric] : find_meetings(calls, plan_, space_, run_)) {
      ++coverage_.pairs;
      const SearchTrial prelude = sequence_of(pair.prelude, plan_, space_);
      starts_.push_back({prelude, pair.anchor, pair.other});
      if (!is_symmetric) starts_.push_back({prelude, pair.other, pair.anchor});
    }
    const bool covers_no_fault = for_each_start(&OrderEnumerator::without_fault);
    bool covers_faults = true;
    for (const auto orders :
         {&OrderEnumerator::with_deadline_in_gap, &OrderEnumerator::with_link_faults,
          &OrderEnumerator::with_failover, &OrderEnumerator::with_client_crash,
          &OrderEnumerator::with_client_pause})
      covers_faults &= for_each_start(orders);
    if (options_.before_rare_faults) options_.before_rare_faults();
    for (const auto orders :
         {&OrderEnumerator::with_clock_offset, &OrderEnumerator::with_disk_loss})
      covers_faults &= for_each_start(orders);
    using enum OrderCoverage::Bound;
    if (covers_no_fault) coverage_.completed = covers_faults ? kOneFault : kNoFault;
    return coverage_;
  }

 private:
  // The operation that starts first, alone or with another one.
  struct Start {
    SearchTrial prelude = {};
    ChosenOperation first = {};
    std::optional<ChosenOperation> second = {};

    // A user runs one operation at a time.
    bool can_overlap() const { return !second || second->user != first.user; }
  };
  // The first operation after some of its requests.
  struct Stop {
    std::uint32_t requests = 0;
    bool has_written = false, is_last = false;
    std::set<Micros> ttls = {};
  };

  // Each kind of fault has its own limit, so the numerous link faults displace no other kind.
  // Returns whether all orders ran.
  bool for_each_start(void (OrderEnumerator::*orders)(const Start&)) {
    work_ = 0;
    is_cut_short_ = false;
    for (const Start& start : starts_) (this->*orders)(start);
    return !is_cut_short_;
  }

  std::optional<TrialRecord> run_within_limit(const SearchTrial& trial) {
    constexpr std::size_t kRequestsPerOrder = 32;
    std::optional<TrialRecord> record;
    if (!is_cut_short_ && work_ < options_.limit) record = run_(trial);
    is_cut_short_ = !record;
    if (!record) return std::nullopt;
    std::size_t requests = 0;
    for (const TrialOperation& op : record->operations) requests += op.requests.size();
    work_ += 1 + requests / kRequestsPerOrder;
    return record;
  }

  // Returns the requests of the last two operations, or nothing if no more orders may run.
  std::optional<RequestsOfPair> attempt(const SearchTrial& trial) {
    const bool is_accepted = std::ranges::any_of(trial, [&](const TrialStep& step) {
      return step.risk() && workload_.accepted.contains(*step.risk());
    });
    if (is_cut_short_) return std::nullopt;
    if (is_accepted || !tried_.insert(trial_text(trial)).second) return RequestsOfPair();
    std::optional<TrialRecord> record = run_within_limit(trial);
    if (!record) return std::nullopt;
    ++coverage_.orders;
    std::vector<TrialOperation>& done = record->operations;
    if (done.size() < 2) return RequestsOfPair();
    return RequestsOfPair{std::move(done.end()[-2].requests), std::move(done.back().requests)};
  }

  // ---- Steps

  SearchTrial run_at(ChosenOperation op, std::uint32_t node, std::uint32_t stop = 0) const {
    op.node = space_.node_for(op.user, node);
    return {{.kind = kRun, .op = std::move(op), .stop = stop}};
  }
  SearchTrial second_at(const Start& start, std::uint32_t node) const {
    return start.second ? run_at(*start.second, node) : SearchTrial();
  }
  static SearchTrial on_stopped(TrialStep::Kind kind, const ChosenOperation& op) {
    return {{.kind = kind, .op = {.user = op.user}}};
  }
  static SearchTrial waiting(TrialStep::Kind kind, Micros time) {
    return {{.kind = kind, .time = std::max<Micros>(time, 0) / kMillisecond * kMillisecond}};
  }
  SearchTrial replicated() const { return {replication_wait(plan_.links)}; }
  // Writes are on their way when another fault strikes, however short the link is.
  SearchTrial hold(std::uint32_t from, std::uint32_t to) const {
    if (from == to || workload_.accepted.contains(Risk::kLag)) return {};
    return {{kHold, {from, to}}};
  }

  // ---- Nodes

  std::uint32_t follower(std::uint32_t index) const { return (leader_ + 1 + index) % space_.nodes; }

  // The nodes of the two operations. AP nodes are alike, and so are the followers in CP mode.
  std::set<std::pair<std::uint32_t, std::uint32_t>> placements(const Start& start) const {
    std::vector<std::pair<std::uint32_t, std::uint32_t>> wanted{{leader_, leader_},
                                                                {leader_, follower(0)}};
    if (mode_ == Mode::kCp)
      wanted.insert(wanted.end(), {{follower(0), leader_}, {follower(0), follower(1)}});
    std::set<std::pair<std::uint32_t, std::uint32_t>> all;
    for (const auto& [a, b] : wanted)
      all.emplace(space_.node_for(start.first.user, a), space_.node_for(start.second->user, b));
    return all;
  }

  // ---- Interleavings

  // `gap` separates the steps of different operations.
  void interleave(const Start& start, std::uint32_t a, std::uint32_t b, const SearchTrial& fault,
                  const SearchTrial& gap) {
    const auto run = [&](const Schedule& schedule) {
      SearchTrial trial = start.prelude + fault + run_at(start.first, a, schedule.first_stop) +
                          gap + run_at(*start.second, b, schedule.second_stop);
      if (schedule.first_stop > 0) trial = trial + gap + on_stopped(kResume, start.first);
      if (schedule.second_stop > 0) trial = trial + gap + on_stopped(kResume, *start.second);
      return attempt(trial);
    };
    if (start.can_overlap()) {
      coverage_.skipped += for_each_schedule(options_.reduction, run);
    } else {
      run({});
    }
  }

  // A step at another node follows after replication, and also at once. Two nodes come first,
  // because their counterexample often needs no overlap.
  void without_fault(const Start& start) {
    if (!start.second) return;
    const auto all = placements(start);
    for (const auto& [a, b] : all | std::views::reverse) {
      interleave(start, a, b, {}, {});
      if (a != b) interleave(start, a, b, {}, replicated());
    }
  }

  // Operations at one node share a replica, so a link cannot hide one from the other.
  void with_link_faults(const Start& start) {
    if (!start.second) return;
    // It is too short for another node to relay a held write.
    const SearchTrial gap = waiting(kWait, plan_.links.longest() / 2 + 2 * kMillisecond);
    for (const auto& [a, b] : placements(start)) {
      if (a == b) continue;
      std::set<std::uint32_t> nodes{a, b};
      for (std::uint32_t i = 0; i < space_.nodes && nodes.size() < 3; ++i)
        nodes.insert((leader_ + i) % space_.nodes);
      for (const std::uint32_t from : nodes) {
        for (const std::uint32_t to : nodes) {
          if (from != to) interleave(start, a, b, {{kHold, {from, to}}}, gap);
        }
      }
      for (const std::uint32_t node : {a, b}) interleave(start, a, b, {{kCut, {node}}}, gap);
    }
  }

  // The second operation's node has not seen the timestamps of the first.
  void with_clock_offset(const Start& start) {
    if (!start.second) return;
    const std::uint32_t a = space_.node_for(start.first.user, leader_);
    const std::uint32_t b = space_.node_for(start.second->user, follower(0));
    for (const std::uint32_t ahead : {a, b})
      interleave(start, a, b, SearchTrial{{kClock, {ahead}, 900 * kMillisecond}} + hold(a, b), {});
  }

  void with_disk_loss(const Start& start) {
    if (space_.minority() == 0 || space_.types[start.first.type].is_query) return;
    const std::uint32_t node = space_.node_for(start.first.user, leader_);
    attempt(start.prelude + hold(node, follower(0)) + run_at(start.first, node) +
            SearchTrial{{kWipe, {node}}} + second_at(start, follower(0)));
  }

  // ---- Faults at a stop

  const std::vector<Stop>& stops_of(const Start& start) {
    std::vector<Stop>& stops = stops_[trial_text(start.prelude + run_at(start.first, leader_))];
    while (stops.empty() || !stops.back().is_last) {
      const auto count = static_cast<std::uint32_t>(stops.size() + 1);
      const auto record = run_within_limit(start.prelude + run_at(start.first, leader_, count));
      if (!record || record->operations.empty()) break;
      const TrialOperation& op = record->operations.back();
      stops.push_back(
          {count,
           std::ranges::any_of(op.requests | std::views::take(count), &SentRequest::writes),
           count >= op.requests.size(),
           {op.ttls_at_stop.begin(), op.ttls_at_stop.end()}});
    }
    return stops;
  }

  // The other operation runs before and after the rest of the stopped one.
  void finish_both(const Start& start, const SearchTrial& stopped, std::uint32_t node,
                   const SearchTrial& gap) {
    const SearchTrial rest = on_stopped(kResume, start.first);
    attempt(start.second ? stopped + rest + gap + second_at(start, node) : stopped + rest);
    if (start.second && start.can_overlap()) attempt(stopped + second_at(start, node) + gap + rest);
  }

  // The node crashes before its writes reach the node to which its clients fail over.
  void with_failover(const Start& start) {
    std::set<std::uint32_t> nodes{space_.node_for(start.first.user, leader_)};
    if (mode_ == Mode::kCp) nodes.insert(space_.node_for(start.first.user, follower(0)));
    for (const std::uint32_t node : space_.nodes > 1 ? nodes : std::set<std::uint32_t>()) {
      const std::uint32_t next = plan_.links.nearest_to(node, space_.nodes)[1];
      // A held link would block the requests of a CP follower.
      const SearchTrial before =
          mode_ == Mode::kAp || node == leader_ ? start.prelude + hold(node, next) : start.prelude;
      const SearchTrial crash{{kKill, {node}}};
      for (const Stop& stop : stops_of(start)) {
        if (!stop.is_last) {
          finish_both(start, before + run_at(start.first, node, stop.requests) + crash, next, {});
        } else if (start.second) {
          attempt(before + run_at(start.first, node) + crash + second_at(start, next));
        }
      }
    }
  }

  // After the last request, this is a write whose reply is lost.
  void with_client_crash(const Start& start) {
    for (const Stop& stop : stops_of(start)) {
      if (!stop.has_written) continue;
      const SearchTrial crashed = start.prelude + run_at(start.first, leader_, stop.requests) +
                                  on_stopped(kAbort, start.first);
      attempt(start.second ? crashed + replicated() + second_at(start, follower(0)) : crashed);
    }
  }

  // The operation starts so late that a deadline from an earlier write falls between its requests.
  void with_deadline_in_gap(const Start& start) {
    const Micros margin = replication_wait(plan_.links).time;
    for (const Stop& stop : stops_of(start)) {
      for (const Micros ttl : stop.is_last ? std::set<Micros>() : stop.ttls) {
        const SearchTrial late = start.prelude + waiting(kWait, ttl - margin) +
                                 run_at(start.first, leader_, stop.requests);
        if (is_due(late, 2 * margin))
          finish_both(start, late + waiting(kWait, 3 * margin), follower(0), replicated());
      }
    }
  }

  // A TTL that the operation sets itself does not come closer when it starts later.
  bool is_due(const SearchTrial& stopped, Micros time) {
    const auto [entry, is_new] = due_.try_emplace(trial_text(stopped));
    if (!is_new) return entry->second;
    const std::optional<TrialRecord> record = run_within_limit(stopped);
    entry->second = record && !record->operations.empty() &&
                    std::ranges::any_of(record->operations.back().ttls_at_stop,
                                        [&](Micros ttl) { return ttl <= time; });
    return entry->second;
  }

  void with_client_pause(const Start& start) {
    for (const Stop& stop : stops_of(start)) {
      for (const Micros ttl : stop.is_last ? std::set<Micros>() : stop.ttls) {
        finish_both(start,
                    start.prelude + run_at(start.first, leader_, stop.requests) +
                        waiting(kPause, ttl + replication_wait(plan_.links).time),
                    follower(0), replicated());
      }
    }
  }

  const Workload& workload_;
  const PlanOptions& plan_;
  const Mode mode_;
  const TrialSpace& space_;
  const OrderOptions& options_;
  const SearchRunner& run_;
  const std::uint32_t leader_;
  std::vector<Start> starts_;
  std::map<std::string, std::vector<Stop>> stops_;  // by the trial of the operation alone
  std::map<std::string, bool> due_;
  std::set<std::string> tried_;
  OrderCoverage coverage_;
  std::uint64_t work_ = 0;  // of the current kind of fault; see OrderOptions::limit
  bool is_cut_short_ = false;
};

}  // namespace

OrderCoverage enumerate_orders(const Workload& workload, const PlanOptions& plan, Mode mode,
                               const TrialSpace& space, const OrderOptions& options,
                               const SearchRunner& run) {
  return OrderEnumerator(workload, plan, mode, space, options, run).enumerate();
}

}  // namespace capstan::lab
