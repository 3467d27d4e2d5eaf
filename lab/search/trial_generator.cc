#include "lab/search/trial_generator.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <ranges>
#include <set>
#include <string>

#include "lab/search/collider.h"

namespace capstan::lab {

// Builds one trial around two types of operation. The faults hit the node `hit_`.
class TrialGenerator::Builder {
 public:
  using enum TrialStep::Kind;

  Builder(TrialGenerator& from, std::size_t pair) : Builder(from, pair, from.rng_) {}
  Builder(TrialGenerator& from, std::size_t pair, Rng& rng)
      : from_(from),
        rng_(rng),
        collider_(from.space_, from.constants_, rng_),
        order_(from.space_.nodes),
        first_(from.corpus_.draw(from.writers_[pair % from.writers_.size()], rng_)),
        second_(from.corpus_.draw(from.types_[pair / from.writers_.size() % from.types_.size()],
                                  rng_)) {
    std::iota(order_.begin(), order_.end(), 0U);
    for (std::size_t i = 1; i < order_.size(); ++i) std::swap(order_[i], order_[rng_.below(i + 1)]);
    hit_ = order_.front();
    other_ = order_.back();
  }

  SearchTrial take() { return std::move(trial_); }

  // Runs operations at one node to find their behaviours.
  void explore() {
    if (rng_.chance(0.2)) wait(rng_.between(0, from_.plan_.load_end));
    prelude();
    for (int i = 0; i < 10; ++i) add(kRun, any_sample(), hit_);
  }

  // Repeats an operation until it declines, to find a limit such as the end of a stock.
  // The rounds keep the draws, maximize them, and advance the last and the first one.
  void exhaust(std::size_t round) {
    constexpr std::int64_t kRepeatMin = 128, kRepeatMax = 2048;
    std::int64_t count = kRepeatMin;
    for (const std::int64_t number : from_.constants_) {
      if (number < kRepeatMax) count = std::max(count, number + 2);
    }
    if (first_.duration > kSecond + 8 * round_trip()) count = kRepeatMin;  // it sleeps
    replay_prelude(first_);
    TrialStep step{.kind = kRun, .op = first_.op, .repeat = static_cast<std::uint32_t>(count)};
    std::vector<Draw>& draws = step.op.draws;
    if (round > 0) step.user_stride = user_stride();
    for (Draw& draw : draws) draw.value = round == 1 ? draw.high : draw.value;
    if (round > 1 + draws.size()) step.repeat = 2;  // an earlier round was the same
    if (round > 1 && !draws.empty()) (round == 2 ? draws.back() : draws.front()).advances = true;
    settle();
    place(step, from_.plan_.leader.value_or(0));
  }

  // An operation stops after a request, and several others run before it continues. The
  // enumeration covers the case of one other operation.
  void interleaved() {
    prelude();
    if (rng_.chance(0.3)) lag();
    const bool swaps = rng_.chance(0.3);
    const Corpus::Sample& sample = swaps ? second_ : first_;
    TrialStep& step = add(kRun, sample, rng_.chance(0.7) ? hit_ : other_);
    step.stop =
        static_cast<std::uint32_t>(rng_.between(1, std::max<std::int64_t>(sample.requests - 1, 1)));
    const std::uint32_t user = step.op.user;
    if (rng_.chance(0.5)) settle();
    if (rng_.chance(0.4))
      rng_.chance(0.3) ? cut() : fault({kKill, rng_.chance(0.85) ? minority() : order_});
    if (rng_.chance(0.2)) fault({kHeal});
    add(kRun, swaps ? first_ : second_, rng_.chance(0.6) ? other_ : hit_);
    add_related(0.5);
    trial_.push_back({.kind = kResume, .op = {.user = user}});
    finish();
  }

  // Users at several nodes do exactly the same in step, which also races for the last of a supply.
  void duplicated() {
    replay_prelude(first_);
    settle();
    if (rng_.chance(0.2)) cut();
    TrialStep step{
        .kind = kStart, .op = first_.op, .repeat = pick_from(std::array{1U, 3U, 12U}, rng_)};
    if (!step.op.draws.empty() && rng_.chance(0.3)) {
      Draw& draw = step.op.draws[rng_.below(step.op.draws.size())];
      draw.value = rng_.between(draw.value, draw.high);
    }
    for (const std::uint32_t node : order_) {
      if (node != hit_ && node != other_ && rng_.chance(0.3)) continue;
      step.op.user = node;
      step.kind = node == other_ ? kRun : kStart;
      place(step, node);
    }
    collider_.add(step.op);
    finish();
  }

  // Two users do the same except for one draw, as in write skew.
  void skewed() {
    replay_prelude(first_);
    settle();
    if (rng_.chance(0.2)) cut();
    TrialStep step{.kind = kStart, .op = first_.op};
    place(step, hit_);
    collider_.add(step.op);
    if (rng_.chance(0.4)) wait_within(first_);
    if (!step.op.draws.empty()) {
      Draw& draw = step.op.draws[rng_.below(step.op.draws.size())];
      draw.value = draw.value < draw.high ? draw.value + 1 : std::max(draw.low, draw.value - 1);
    }
    step.kind = kRun;
    step.op.user = step.op.user == other_ ? hit_ : other_;
    place(step, other_);
    finish();
  }

  void partitioned() {
    prelude();
    cut();
    if (rng_.chance(0.3)) wait_for_election();
    pair_on_two_nodes();
    finish();
  }

  void lagging() {
    prelude();
    if (rng_.chance(0.85)) lag();
    pair_on_two_nodes();
    finish();
  }

  // A user sees a write, and continues at a node that lacks it.
  void moving() {
    prelude();
    rng_.chance(0.3) ? cut() : lag_towards(hit_);
    add(kRun, first_, other_);
    if (rng_.chance(0.3)) add(kRun, any_sample(), other_);
    TrialStep again = add(kRun, second_, other_);
    if (rng_.chance(0.5)) {
      again.op = collider_.next(any_sample().op, hit_, false);
      again.op.user = trial_.back().op.user;
    }
    place(again, hit_);
    if (rng_.chance(0.7)) add(kRun, any_sample(), hit_);
    finish();
  }

  // An operation runs at a node that lacks some of the operations which led to it.
  void hidden_prelude() {
    replay_prelude(first_);
    SearchTrial steps = std::exchange(trial_, {});
    std::erase_if(
        steps, [](const TrialStep& step) { return !step.is_operation() && step.time < kSecond; });
    const auto hidden = steps.begin() + (rng_.chance(0.6) ? 0 : rng_.between(0, std::ssize(steps)));
    for (auto step = steps.begin(); step != hidden; ++step) place(*step, other_);
    settle();
    rng_.chance(0.5) ? cut() : lag_towards(hit_);
    for (auto step = hidden; step != steps.end(); ++step) place(*step, other_);
    if (steps.empty()) add(kRun, second_, other_);
    add(kRun, first_, hit_);
    add(kRun, second_, hit_);
    add_queries(hit_);
    finish();
  }

  // Two nodes are asked in turn while a write has reached only the first.
  void half_replicated() {
    prelude();
    lag_from(hit_);
    add(kStart, first_, hit_);
    wait(kMillisecond);
    TrialStep again = add(kRun, second_, hit_);
    if (rng_.chance(0.4)) trial_.push_back(again);
    place(again, other_);
    finish();
  }

  void bursts() {
    prelude();
    if (rng_.chance(0.5)) cut();
    const std::int64_t count = rng_.between(2, rng_.chance(0.8) ? 8 : 60);
    const bool varies = rng_.chance(0.5);
    repeat(add(kStart, first_, hit_), count, varies);
    if (rng_.chance(0.5)) repeat(add(kStart, first_, order_[1]), count, varies);
    repeat(add(kRun, second_, other_), count, varies);
    finish();
  }

  // An operation runs on one side, and much later every operation on the other. The wait is the
  // main cost, so the trial has several independent pairs of each kind. The queries are first and
  // the repetition is last, because a local write can hide the staleness.
  void long_partition(Micros length) {
    prelude();
    cut();
    wait_for_election();
    const bool swaps =
        length < 60 * kSecond && rng_.chance(0.5);  // a minority may refuse the write
    std::array<SearchTrial, 3> later;
    for (int group = 0; group < 6; ++group) {
      Collider fresh(from_.space_, from_.constants_, rng_);
      Collider& own = group < 2 ? collider_ : fresh;
      trial_.push_back({.kind = kRun,
                        .op = own.next(from_.corpus_.draw(first_.op.type, rng_).op,
                                       swaps ? hit_ : other_, false)});
      for (const std::uint32_t type : from_.types_) {
        const std::size_t turn = from_.space_.types[type].is_query ? 0
                                 : type == first_.op.type          ? 2
                                                                   : 1;
        later[turn].push_back({.kind = kStart,
                               .op = Collider(own).next(from_.corpus_.draw(type, rng_).op,
                                                        swaps ? other_ : hit_, false)});
      }
    }
    wait(length);
    for (const SearchTrial& steps : later) {
      trial_.insert(trial_.end(), steps.begin(), steps.end());
      settle();
    }
    finish();
  }

  void clock_offset() {
    const Micros offset = pick_from(std::array{200, 900, 900, 5000}, rng_) * kMillisecond;
    const TrialStep step{kClock, {hit_}, rng_.chance(0.5) ? offset : -offset};
    fault(step);
    prelude();
    if (rng_.chance(0.8)) rng_.chance(0.5) ? cut() : lag();
    pair_on_two_nodes(
        rng_.chance(0.3)
            ? rng_.between(0, std::min(from_.workload_.client.staleness, 10 * kSecond) + kSecond)
            : 0);
    finish();
  }

  void disk_loss() {
    prelude();
    if (rng_.chance(0.8)) rng_.chance(0.6) ? cut() : lag();
    TrialStep again = add(kRun, first_, hit_);
    if (rng_.chance(0.5)) add(kRun, second_, hit_);
    fault({kWipe, minority()});
    if (rng_.chance(0.7)) fault({kHeal});
    add(kRun, second_, rng_.chance(0.5) ? hit_ : other_);
    again.repeat = 40;  // uses up a supply that the loss has restored
    again.op.user = other_;
    if (rng_.chance(0.2)) place(again, other_);
    finish();
  }

  // The only copy of a write is lost, and no later write hides that.
  void lose_write() {
    prepare(from_.corpus_.simplest(first_.op.type));
    isolate();
    if (!from_.space_.moves_users) first_.op.user = hit_;
    place({.kind = kRun, .op = first_.op}, hit_);
    collider_.add(first_.op);
    restart(kWipe, {hit_});
    add_queries(other_);
  }

  // Shows how the replies change when an operation repeats.
  void probe(const Series& series) {
    prepare(series.sample);
    place(series_step(series, ScriptLimits::kProbeLength), from_.plan_.leader.value_or(0));
  }

  // One node uses up a limit, and a node that lacks those writes continues.
  void exceed(const Series& series, Risk risk) {
    prepare(series.sample);
    const bool loses = risk == Risk::kDiskLoss;
    isolate();
    if (!loses) wait_for_election();
    TrialStep step = series_step(series, series.count + 1);
    if (!from_.space_.moves_users) step.op.user = loses ? hit_ : other_;
    place(step, loses ? hit_ : other_);
    if (loses) restart(kWipe, {hit_});
    continue_series(step);
    if (series.varies_user || !from_.space_.moves_users) step.op.user = loses ? other_ : hit_;
    place(step, loses ? other_ : hit_);
    add_queries(other_);
  }

  // All nodes race for the last units below a limit, which is inclusive or exclusive.
  void race_at(const Series& series) {
    prepare(series.sample);
    TrialStep step = series_step(series, series.count - 2);
    place(step, from_.plan_.leader.value_or(0));
    settle();
    for (const std::uint32_t node : order_) {
      continue_series(step);
      step.op.user = node;
      step.kind = node == other_ ? kRun : kStart;
      place(step, node);
    }
    add_queries(other_);
  }

  // Two operations follow when `left` units remain. The first stops while the second runs.
  void interleave_at(const Series& series, std::int64_t left, std::uint32_t stop) {
    TrialStep step = approach(series, std::max<std::int64_t>(series.count - left, 1));
    for (const std::uint32_t node : {hit_, other_}) {
      continue_series(step);
      step.repeat = 1;
      step.stop = node == hit_ ? stop : 0;
      step.op.user = node;
      place(step, node);
      settle();
    }
  }

  // One operation reaches a limit, and another one that tests it runs at several nodes.
  void use_at_limit(const Series& series, std::uint32_t type, std::optional<Risk> risk) {
    const TrialStep step = approach(series, series.count + 1);
    if (risk) isolate();
    if (risk == Risk::kPartition) wait_for_election();
    for (const std::uint32_t node : order_) {
      follow(step, type, node, !series.varies_user && (risk || node == hit_));
      if (!risk && node != other_) trial_.back().kind = kStart;
      if (risk == Risk::kDiskLoss && node == hit_) restart(kWipe, {hit_});
    }
    for (const std::uint32_t query : from_.types_) {
      if (from_.space_.types[query].is_query) follow(step, query, hit_, !series.varies_user);
    }
  }

  // One operation crosses a limit, and another one tests it at a node that misses the last writes.
  void miss_limit(const Series& series, std::uint32_t type) {
    TrialStep step = approach(series, series.count - 2);
    isolate();
    wait_for_election();
    for (int i = 0; i < 3; ++i) {
      step.op.user = (step.op.user + step.repeat * step.user_stride) % from_.space_.users;
      continue_series(step);
      step.repeat = 1;
      place(step, other_);
      follow(step, type, hit_, !series.varies_user);
      // The next writer has the oldest session token. A newer one would hide the missed writes.
      if (series.varies_user && from_.space_.moves_users)
        trial_.back().op.user = (step.op.user + 1) % from_.space_.users;
    }
    follow(step, type, other_, !series.varies_user);
  }

  // A write meets a fault, and every operation follows when the time has passed.
  void outlast(Micros time, std::optional<Risk> risk, bool swaps) {
    prepare(from_.corpus_.simplest(first_.op.type));
    if (risk == Risk::kPartition || risk == Risk::kDiskLoss) isolate();
    if (risk == Risk::kClockOffset) fault({kClock, {hit_}, 5 * kSecond});
    if (risk == Risk::kPartition && swaps) wait_for_election();
    const SearchTrial later = swaps ? write_for_later(other_, hit_) : write_for_later(hit_, other_);
    if (risk == Risk::kCrash) restart(kKill, order_);
    if (risk == Risk::kDiskLoss) restart(kWipe, {hit_});
    follow_after(time, later);
  }

  // All nodes have a write. One node misses a second write, such as a renewal or a revocation, and
  // serves every operation when the time since the first has passed.
  void outlast_change(Micros time, std::uint32_t type, Micros delay) {
    prepare(from_.corpus_.simplest(first_.op.type));
    const SearchTrial later = write_for_later(other_, hit_);
    settle();
    isolate();
    wait_for_election();
    wait(delay);
    for (TrialStep step : later) {
      if (!from_.space_.moves_users) step.op.user = other_;
      if (step.op.type == type) place(step, other_);
    }
    follow_after(time - delay, later);
  }

  void vary(const SearchTrial& known) {
    const std::size_t changed = rng_.below(known.size() + 1);
    for (std::size_t i = 0; TrialStep step : known) {
      if (i++ == changed && rng_.chance(0.5)) rng_.chance(0.7) ? lag() : cut();
      if (!step.is_operation()) {
        if (rng_.chance(step.time > 10 * kSecond ? 0.05 : 0.6)) trial_.push_back(step);
        continue;
      }
      if (rng_.chance(0.3)) step.kind = step.kind == kRun ? kStart : kRun;
      if (step.stop == 0 && rng_.chance(0.2))
        step.op.user = static_cast<std::uint32_t>(rng_.below(from_.space_.users));
      place(step, rng_.chance(0.3) ? any_node() : step.op.node);
      if (rng_.chance(0.15)) rng_.chance(0.5) ? settle() : wait_within(first_);
    }
  }

 private:
  Micros round_trip() const { return std::max(from_.plan_.links.longest(), 2 * kMillisecond); }
  std::uint32_t user_stride() const { return from_.space_.moves_users ? 1 : from_.space_.nodes; }
  std::uint32_t any_node() { return rng_.chance(0.3) ? hit_ : pick_from(order_, rng_); }
  Corpus::Sample any_sample() { return from_.corpus_.draw(pick_from(from_.types_, rng_), rng_); }
  Side minority() {
    return {order_.begin(),
            order_.begin() + rng_.between(1, std::max(from_.space_.minority(), 1U))};
  }

  TrialStep& add(TrialStep::Kind kind, const Corpus::Sample& sample, std::uint32_t node) {
    if (&sample == prepared_ && rng_.chance(0.6)) {
      prepared_ = nullptr;
      place({.kind = kind, .op = sample.op}, node);
      collider_.add(sample.op);
      return trial_.back();
    }
    const auto last = std::find_if(trial_.rbegin(), trial_.rend(),
                                   [](const TrialStep& step) { return step.is_operation(); });
    const bool overlaps = last != trial_.rend() && (last->kind == kStart || last->stop > 0);
    return trial_.emplace_back(
        TrialStep{.kind = kind, .op = collider_.next(sample.op, node, overlaps)});
  }
  void place(TrialStep step, std::uint32_t node) {
    step.op.node = from_.space_.node_for(step.op.user, node);
    trial_.push_back(std::move(step));
  }
  void repeat(TrialStep& step, std::int64_t count, bool varies) {
    step.repeat = static_cast<std::uint32_t>(count);
    if (!varies) return;
    if (rng_.chance(0.7)) step.user_stride = user_stride();
    if (!step.op.draws.empty() && rng_.chance(0.6))
      step.op.draws[rng_.below(step.op.draws.size())].advances = true;
  }

  void wait(Micros time) { trial_.push_back({kWait, {}, time / kMillisecond * kMillisecond}); }
  void wait_within(const Corpus::Sample& sample) {
    wait(rng_.between(0, std::max(sample.duration, round_trip() / 2) + kMillisecond));
  }
  void wait_for_election() { wait(3 * from_.plan_.links.election_timeout()); }
  void settle() { trial_.push_back(replication_wait(from_.plan_.links)); }

  void fault(TrialStep step) {
    const auto risk = step.risk();
    if (!risk || !from_.workload_.accepted.contains(*risk)) trial_.push_back(std::move(step));
  }
  void cut() {
    fault({kCut, minority()});
    if (rng_.chance(0.1)) fault({kCut, {other_}});
  }
  // A short lag starts no election.
  Micros lag_time() {
    return from_.plan_.links.election_timeout() / kMillisecond *
           pick_from(std::array{2, 3, 3, 12}, rng_) / 4 * kMillisecond;
  }
  void lag_from(std::uint32_t node) {
    Side nodes = order_;
    std::iter_swap(nodes.begin(), std::ranges::find(nodes, node));
    fault({kLag, nodes, lag_time()});
  }
  void lag_towards(std::uint32_t node) {
    const Micros time = lag_time();
    for (const std::uint32_t peer : order_) {
      if (peer != node) fault({kLag, {peer, node}, time});
    }
  }
  void lag() {
    const std::uint32_t node = rng_.chance(0.5) ? hit_ : other_;
    rng_.chance(0.7) ? lag_towards(node) : lag_from(node);
  }

  void isolate() {
    from_.workload_.accepted.contains(Risk::kPartition) ? lag_from(hit_) : fault({kCut, {hit_}});
  }
  void restart(TrialStep::Kind kind, const Side& nodes) {
    fault({kind, nodes});
    fault({kHeal});
  }

  // The queries are first, because a write can renew a TTL or hide the staleness.
  void follow_after(Micros time, SearchTrial later) {
    wait(time + 2 * kSecond);
    std::ranges::stable_partition(
        later, [&](const TrialStep& step) { return from_.space_.types[step.op.type].is_query; });
    trial_.insert(trial_.end(), later.begin(), later.end());
  }

  TrialStep series_step(const Series& series, std::int64_t count) {
    TrialStep step{
        .kind = kRun, .op = series.sample.op, .repeat = static_cast<std::uint32_t>(count)};
    if (series.varies_user) step.user_stride = user_stride();
    if (series.varies_draw && step.op.draws.size() > 1) step.op.draws.back().advances = true;
    collider_.add(step.op);
    return step;
  }
  TrialStep approach(const Series& series, std::int64_t count) {
    prepare(series.sample);
    TrialStep step = series_step(series, count);
    if (!from_.space_.moves_users) step.op.user = other_;
    place(step, from_.plan_.leader.value_or(0));
    settle();
    return step;
  }
  // Runs an operation with the draws of the model.
  void follow(const TrialStep& model, std::uint32_t type, std::uint32_t node, bool shares_user) {
    TrialStep step{.kind = kRun, .op = from_.corpus_.simplest(type).op};
    copy_draws(model.op.draws, step.op.draws);
    step.op.user = shares_user ? model.op.user : node;
    place(step, node);
  }
  static void continue_series(TrialStep& step) {
    for (Draw& draw : step.op.draws) draw.value += draw.advances ? step.repeat : 0;
    step.repeat = 3;
  }
  // Runs the first operation twice, and returns operations of every type that collide with each
  // run. One group shares the user, and the other has different users.
  SearchTrial write_for_later(std::uint32_t writer, std::uint32_t reader) {
    SearchTrial later;
    for (const bool shares_user : {false, true}) {
      ChosenOperation write = shares_user ? collider_.next(first_.op, writer, false) : first_.op;
      if (!from_.space_.moves_users) write.user = writer;
      place({.kind = kRun, .op = write}, writer);
      for (const std::uint32_t type : from_.types_) {
        ChosenOperation op = type == write.type ? write : from_.corpus_.draw(type, rng_).op;
        copy_draws(write.draws, op.draws);
        op.user = shares_user ? write.user : write.user == reader ? writer : reader;
        op.node = from_.space_.node_for(op.user, reader);
        later.push_back({.kind = kRun, .op = op});
      }
    }
    return later;
  }
  // Makes the sample the first operation, and runs its whole prelude.
  void prepare(const Corpus::Sample& sample) {
    first_ = sample;
    if (sample.cost > 0) trial_ = sample.prelude;
    if (!trial_.empty()) settle();
  }

  // An expensive prelude is used less often.
  void replay_prelude(const Corpus::Sample& sample) {
    if (rng_.between(0, std::min<std::int64_t>(sample.cost, 400)) > 40) return;
    prepared_ = sample.prelude.empty() ? nullptr : &sample;
    const double omits = rng_.chance(0.4) ? 0.3 : 0;  // lets the corpus find a shorter prelude
    for (TrialStep step : sample.prelude) {
      if (step.repeat == 1 && rng_.chance(omits)) continue;
      if (step.repeat > 1 && rng_.chance(0.7)) --step.repeat;  // stops just before a limit
      trial_.push_back(step);
      for (Draw& draw : step.op.draws) draw.value += draw.advances ? step.repeat : 0;
      if (step.is_operation()) collider_.add(step.op);
    }
  }
  void prelude() {
    const std::size_t before = trial_.size();
    if (rng_.chance(0.75))
      replay_prelude(second_.prelude.empty() || (!first_.prelude.empty() && rng_.chance(0.6))
                         ? first_
                         : second_);
    while (rng_.chance(0.25)) {
      if (trial_.size() > before) settle();
      const Corpus::Sample sample = from_.corpus_.draw(pick_from(from_.writers_, rng_), rng_);
      add(kRun, sample, any_node());
    }
    if (trial_.size() > before) settle();
  }
  void pair_on_two_nodes(Micros gap = 0) {
    const bool swaps = rng_.chance(0.5);
    add(kRun, first_, swaps ? other_ : hit_);
    if (rng_.chance(0.25)) add(kRun, any_sample(), swaps ? other_ : hit_);
    if (gap > 0) wait(gap);
    add(kRun, second_, swaps ? hit_ : other_);
  }
  void add_related(double probability) {
    while (rng_.chance(probability)) {
      const Corpus::Sample sample = rng_.chance(0.3) ? second_ : any_sample();
      add(kRun, sample, any_node());
    }
  }
  void add_queries(std::uint32_t node) {
    for (const std::uint32_t type : from_.types_) {
      if (from_.space_.types[type].is_query) add(kRun, from_.corpus_.draw(type, rng_), node);
    }
  }
  void finish() {
    add_related(0.45);
    if (rng_.chance(0.4)) return;
    fault({kHeal});
    if (rng_.chance(0.7)) wait(kRedialInterval + 4 * round_trip());
    add_queries(any_node());
    add_related(0.45);
  }

  TrialGenerator& from_;
  Rng& rng_;
  Collider collider_;
  Side order_;  // all nodes, shuffled
  Corpus::Sample first_, second_;
  const Corpus::Sample* prepared_ = nullptr;  // its prelude has run
  std::uint32_t hit_ = 0, other_ = 0;
  SearchTrial trial_;
};

namespace {

constexpr Micros kLongPartition = 65 * kSecond;

// The executions of the first repeated step after the prelude of a sample.
Repetitions series_in(const TrialRecord& result, const Corpus::Sample& sample) {
  const std::size_t skipped = sample.cost > 0 ? sample.prelude.size() : 0;
  const auto& all = result.operations;
  const auto first = std::ranges::find_if(all, [&](const auto& op) { return op.step >= skipped; });
  return {first,
          std::find_if(first, all.end(), [&](const auto& op) { return op.step != first->step; })};
}

}  // namespace

TrialGenerator::TrialGenerator(const Workload& workload, const PlanOptions& plan,
                               const TrialSpace& space)
    : workload_(workload),
      plan_(plan),
      space_(space),
      constants_(numbers_of(workload)),
      limits_(workload, plan),
      rng_(plan.seed),
      directed_rng_(plan.seed) {
  for (std::uint32_t type = 0; type < space.types.size(); ++type) {
    if (!space.types[type].is_enabled) continue;
    types_.push_back(type);
    if (!space.types[type].is_query) writers_.push_back(type);
  }
  CAPSTAN_ASSERT(!types_.empty());
  if (writers_.empty()) writers_ = types_;
}

std::uint32_t TrialGenerator::default_trials() const {
  const auto pairs = static_cast<std::uint32_t>(writers_.size() * types_.size());
  return std::max(std::min(300 + 100 * pairs, 3000U), 30 * pairs);
}

SearchTrial TrialGenerator::next(std::uint32_t index, std::uint32_t total) {
  constexpr std::array kPatterns{
      &Builder::partitioned,     &Builder::interleaved,   &Builder::lagging,
      &Builder::duplicated,      &Builder::moving,        &Builder::explore,
      &Builder::half_replicated, &Builder::interleaved,   &Builder::skewed,
      &Builder::bursts,          &Builder::hidden_prelude};
  const auto build = [this](std::size_t pair, auto pattern, auto... arguments) {
    Builder builder(*this, pair);
    (builder.*pattern)(arguments...);
    return builder.take();
  };
  const auto tests = [this](Risk risk) { return !workload_.accepted.contains(risk); };
  if (index < types_.size())
    return {{.kind = TrialStep::Kind::kRun, .op = {.type = types_[index]}}};
  const std::size_t percent = std::size_t{100} * index / total, writers = writers_.size();
  if (percent >= 90 && tests(Risk::kDiskLoss) && space_.minority() > 0)
    return build(index, &Builder::disk_loss);
  if (percent >= 80 && percent < 90 && tests(Risk::kClockOffset))
    return build(index, &Builder::clock_offset);
  // The expensive trials wait until the corpus has samples.
  if (percent >= 20 && long_trials_ < std::min<std::size_t>(8 * writers, total / 20)) {
    const std::size_t round = long_trials_ / writers, writer = long_trials_++ % writers;
    if (round % 2 == 1) return build(writer, &Builder::exhaust, round / 2);
    const Micros longest =
        std::max({limits_.reads_time() ? ScriptLimits::kLongTime : kLongPartition, plan_.load_end,
                  2 * workload_.client.staleness});
    const Micros length = round < 4 ? 13 * kSecond : round == 6 ? longest : kLongPartition;
    return build(writer, &Builder::long_partition, length);
  }
  const std::size_t race = races_++;
  return build(race, kPatterns[race / (writers * types_.size()) % kPatterns.size()]);
}

SearchTrial TrialGenerator::directed(std::size_t writer, auto pattern, const auto&... arguments) {
  Builder builder(*this, writer, directed_rng_);
  (builder.*pattern)(arguments...);
  return builder.take();
}

void TrialGenerator::run_directed(std::uint32_t index, std::uint32_t total, const Runner& run) {
  const auto run_at = [&](std::size_t percent, std::optional<Risk> risk) {
    if (index + 1 != percent * total / 100 || (risk && workload_.accepted.contains(*risk))) return;
    for (std::size_t writer = 0; writer < writers_.size(); ++writer) {
      if (risk == Risk::kDiskLoss) run(directed(writer, &Builder::lose_write));
      aim_at_times(writer, risk, run);
      aim_at_counts(writer, risk, run);
    }
  };
  run_at(80, std::nullopt);
  run_at(80, Risk::kPartition);
  run_at(80, Risk::kCrash);
  run_at(90, Risk::kClockOffset);
  if (space_.minority() > 0) run_at(100, Risk::kDiskLoss);
}

void TrialGenerator::aim_at_times(std::size_t writer, std::optional<Risk> risk, const Runner& run) {
  for (const Micros time : limits_.times(writers_[writer])) {
    run(directed(writer, &Builder::outlast, time, risk, false));
    if (risk != Risk::kPartition) continue;
    run(directed(writer, &Builder::outlast, time, risk, true));
    for (const std::uint32_t type : writers_) {
      run(directed(writer, &Builder::outlast_change, time, type, 0));
      if (time != ScriptLimits::kLongTime)
        run(directed(writer, &Builder::outlast_change, time, type, time / 2));
    }
  }
}

TrialGenerator::CountPlan TrialGenerator::plan_counts(std::size_t writer, const Runner& run) {
  constexpr std::size_t kAmountsMax = 4, kRacesMax = 3;
  Corpus::Sample sample = corpus_.simplest(writers_[writer]);
  if (workload_.script.empty() && !sample.op.draws.empty())
    sample.op.draws.back().value = sample.op.draws.back().high;  // the amount of a mix
  const Series varied{sample, 0, true, !workload_.script.empty()};
  std::vector<Series> shapes{varied, {sample}};
  for (std::size_t i = 0; i < std::min(sample.op.draws.size(), kAmountsMax); ++i) {
    for (const bool varies_user : {true, false}) {
      Draw& amount = shapes.emplace_back(Series{sample, 0, varies_user}).sample.op.draws[i];
      amount.value = amount.high;
    }
  }
  std::map<std::int64_t, Series> fastest;  // by limit
  Micros each = kMillisecond;
  for (Series& shape : shapes) {
    const TrialRecord result = run(directed(writer, &Builder::probe, shape));
    limits_.learn(result);
    const Repetitions probe = series_in(result, sample);
    if (probe.size() > 1) each = std::max(each, probe[1].start - probe[0].start);
    for (const auto& [limit, count] : limits_.repetitions_to_limits(probe)) {
      shape.count = count;
      if (!fastest.contains(limit) || count < fastest[limit].count) fastest[limit] = shape;
    }
  }
  const std::int64_t most = std::min(kTrialCountMax + 1, 2 * kLoadDurationMax / each);
  CountPlan plan;
  // A limit can also count the operations themselves.
  const std::set<std::int64_t> counts = limits_.counts(writers_[writer]);
  for (const std::int64_t count : counts | std::views::reverse) {
    if (count > most && !fastest.contains(count)) plan.unreached.insert(count);
    if (count > most || plan.races.size() == kRacesMax) continue;
    plan.races.emplace_back(varied).count = count;
    if (plan.excesses.empty()) plan.excesses = {{sample, count}, plan.races.back()};
  }
  std::map<std::int64_t, Series, std::greater<>> extrapolated;  // by count
  for (const Series& series : fastest | std::views::values) {
    const auto planned = std::ranges::find_if(
        plan.races, [&](const Series& race) { return std::abs(race.count - series.count) <= 1; });
    if (series.count > most) {
      plan.unreached.insert(series.count);
    } else if (planned != plan.races.end()) {
      *planned = {series.sample, planned->count, series.varies_user, series.varies_draw};
    } else if (series.count >= 3) {
      extrapolated[series.count] = series;
    }
  }
  for (const auto& [count, series] : extrapolated | std::views::take(kRacesMax))
    plan.races.push_back(series);
  if (!extrapolated.empty()) plan.excesses.push_back(extrapolated.begin()->second);
  std::ranges::stable_sort(plan.races, {}, &Series::count);
  return plan;
}

void TrialGenerator::aim_at_counts(std::size_t writer, std::optional<Risk> risk,
                                   const Runner& run) {
  constexpr std::int64_t kStopsMax = 3;
  if (!count_plans_.contains(writer)) count_plans_[writer] = plan_counts(writer, run);
  CountPlan& plan = count_plans_[writer];
  if (risk == Risk::kCrash || risk == Risk::kClockOffset) return;
  for (const Series& series : risk ? plan.excesses : plan.races) {
    const TrialRecord result = run(risk ? directed(writer, &Builder::exceed, series, *risk)
                                        : directed(writer, &Builder::race_at, series));
    // The limit can be the last value that passes, or the first one that does not.
    for (std::int64_t stop = 1; !risk && stop < std::min(series.sample.requests, kStopsMax + 1);
         ++stop) {
      for (const std::int64_t left : {1, 2})
        run(directed(writer, &Builder::interleave_at, series, left,
                     static_cast<std::uint32_t>(stop)));
    }
    const Repetitions done = series_in(result, series.sample);
    const bool falls_short =
        !risk && counter_restarts(done) && done.back().completion != Completion::kDeclined;
    if (falls_short || result.kind == TrialRecord::Kind::kUndecided)
      plan.unreached.insert(series.count);
  }
  for (const Series& series : plan.races) {
    const auto attempt = [&](auto pattern, const auto&... arguments) {
      if (run(directed(writer, pattern, series, arguments...)).kind ==
          TrialRecord::Kind::kUndecided)
        plan.unreached.insert(series.count);
    };
    for (const std::uint32_t type : types_) {
      if (type == writers_[writer] || workload_.script.empty()) continue;
      if (risk == Risk::kPartition) attempt(&Builder::miss_limit, type);
      if (!space_.types[type].is_query) attempt(&Builder::use_at_limit, type, risk);
    }
  }
}

std::vector<UnreachedLimit> TrialGenerator::unreached() const {
  using enum UnreachedLimit::Kind;
  std::vector<UnreachedLimit> all;
  for (const auto& [writer, plan] : count_plans_) {
    for (const std::int64_t count : plan.unreached | std::views::reverse | std::views::take(3))
      all.push_back({kCount, count, space_.types[writers_[writer]].name});
  }
  if (const std::int64_t seconds = limits_.time_beyond_bound(); seconds > 0)
    all.push_back({kSeconds, seconds});
  return all;
}

SearchTrial TrialGenerator::vary(const SearchTrial& known) {
  Builder builder(*this, 0);
  builder.vary(known);
  return builder.take();
}

}  // namespace capstan::lab
