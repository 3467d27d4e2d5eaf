#include "tests/crdt/key/histories.h"

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "core/util/check.h"
#include "core/util/random.h"
#include "tests/model/explore.h"

namespace capstan::key_test {
namespace {

struct Step {
  enum class Kind : std::uint8_t {
    kRun,
    kTick,
    kSync,
    kSend,
    kDeliver,
    kDrop,
    kSettle,
    kFree,
    kCollect,
    kRestart,
    kVerify,
    kCopy,
    kStartCopy,
  };
  Kind kind = Kind::kTick;
  std::uint8_t at = 0;
  std::uint16_t with = 0;  // a command, a peer, a message or the offset of a clock
};
using Kind = Step::Kind;

Step step_of(Kind kind, std::size_t at = 0, std::size_t with = 0) {
  return {kind, static_cast<std::uint8_t>(at), static_cast<std::uint16_t>(with)};
}

const char* take_step(Cluster& cluster, const std::vector<Command>& commands, const Step& step) {
  switch (step.kind) {
    case Kind::kRun:
      return cluster.run(step.at, commands[step.with]);
    case Kind::kTick:
      return cluster.tick();
    case Kind::kSync:
      return cluster.sync(step.with, step.at);
    case Kind::kDeliver:
      return cluster.deliver(step.with);
    case Kind::kSettle:
      return cluster.settle(step.at);
    case Kind::kFree:
      return cluster.free_values(step.at);
    case Kind::kCollect:
      return cluster.collect(step.at);
    case Kind::kRestart:
      return cluster.set_clock(step.at, step.with, false);
    case Kind::kVerify:
      return cluster.set_clock(step.at, step.with, true);
    case Kind::kStartCopy:
      return cluster.start_copy();
    case Kind::kSend:
      cluster.send(step.with, step.at);
      break;
    case Kind::kDrop:
      cluster.drop(step.with);
      break;
    case Kind::kCopy:
      cluster.copy_directory(step.at);
      break;
  }
  return nullptr;
}

bool is_possible(const Cluster& cluster, const std::vector<Command>& commands, const Step& step) {
  const bool has_message = step.with < cluster.messages().size();
  switch (step.kind) {
    case Kind::kRun:
      return cluster.can_run(step.at, commands[step.with]);
    case Kind::kSync:
    case Kind::kSend:
      return cluster.has_news(step.with, step.at);
    case Kind::kDrop:
      return has_message;
    case Kind::kDeliver:
      return has_message && cluster.can_deliver(step.with);
    case Kind::kStartCopy:
      return cluster.has_copy();
    default:
      return true;
  }
}

// Removes steps for as long as the history still breaks a law. Returns that law.
const char* shrink(const Cluster& start, const std::vector<Command>& commands,
                   std::vector<Step>& steps, const char* broken) {
  for (std::size_t skipped = steps.size(); skipped-- > 0;) {
    Cluster cluster = start;
    std::vector<Step> taken;
    const char* law = nullptr;
    for (std::size_t n = 0; n < steps.size() && law == nullptr; ++n) {
      if (n == skipped || !is_possible(cluster, commands, steps[n])) continue;
      taken.push_back(steps[n]);
      law = take_step(cluster, commands, steps[n]);
    }
    if (law == nullptr) law = cluster.finish();
    if (law == nullptr) continue;
    broken = law;
    steps = std::move(taken);
    skipped = steps.size();
  }
  return broken;
}

// Repeats the steps, and prints what their replica reads after each.
std::string story_of(Cluster cluster, const std::vector<Command>& commands,
                     const std::vector<Step>& steps, const char* broken) {
  constexpr std::array kNames{"",
                              "tick",
                              "pull from",
                              "late pull from",
                              "get message",
                              "drop",
                              "settle",
                              "free",
                              "collect",
                              "restart ahead by",
                              "verify ahead by",
                              "copy",
                              "start the copy"};
  std::string story = broken;
  for (Step step : steps) {
    const bool has_message = step.kind == Kind::kDeliver || step.kind == Kind::kDrop;
    const std::size_t at = has_message ? cluster.messages()[step.with].to : step.at;
    const bool has_argument = step.kind >= Kind::kSync && step.kind <= Kind::kDrop;
    const bool has_offset = step.kind == Kind::kRestart || step.kind == Kind::kVerify;
    story += "\n  t" + std::to_string(cluster.now()) + " r" + std::to_string(at) + " ";
    story += step.kind == Kind::kRun ? text_of(commands[step.with])
                                     : kNames[static_cast<std::size_t>(step.kind)];
    if (has_argument || has_offset) story += " " + std::to_string(step.with);
    take_step(cluster, commands, step);
    story += ": " + text_of(cluster.replica(at).key.state, cluster.view(at));
  }
  return story;
}

class Interleavings {
 public:
  struct State {
    Cluster cluster;
    Scope left;
  };
  using Step = key_test::Step;

  Interleavings(const KeyKind& kind, const Scope& scope) : kind_(kind), scope_(scope) {}

  State initial() const {
    Cluster cluster({scope_.replicas, scope_.frees_at_once, scope_.old_copy});
    if (!scope_.starts_empty) {
      cluster.run(0, kind_.first);
      cluster.sync_all();
    }
    if (scope_.old_copy) cluster.copy_directory(scope_.replicas - 1);
    return {std::move(cluster), scope_};
  }

  void steps(const State& state, std::vector<Step>& out) const {
    const auto& [cluster, left] = state;
    const auto is_unverified = [&](std::size_t at) { return cluster.replica(at).verified_at >= 0; };
    if (left.ticks > 0) out.push_back(step_of(Kind::kTick));
    if (cluster.has_copy()) out.push_back(step_of(Kind::kStartCopy, cluster.size() - 1));
    if (!cluster.messages().empty() && cluster.can_deliver(0))
      out.push_back(step_of(Kind::kDeliver));
    for (std::size_t at = 0; at < cluster.size(); ++at) {
      for (std::size_t n = 0; n < kind_.commands.size() && left.commands > 0; ++n) {
        if (cluster.can_run(at, kind_.commands[n])) out.push_back(step_of(Kind::kRun, at, n));
      }
      for (std::size_t from = 0; from < cluster.size(); ++from) {
        if (!cluster.has_news(from, at) || (is_unverified(at) && left.unverified_syncs == 0))
          continue;
        out.push_back(step_of(Kind::kSync, at, from));
        if (left.late_message) out.push_back(step_of(Kind::kSend, at, from));
      }
      out.push_back(step_of(Kind::kSettle, at));
      if (left.collections > 0) out.push_back(step_of(Kind::kCollect, at));
      if (left.wrong_clock) out.push_back(step_of(Kind::kRestart, at, 1));
      if (is_unverified(at)) out.push_back(step_of(Kind::kVerify, at));
    }
  }

  const char* take(State& state, const Step& step) const {
    auto& [cluster, left] = state;
    const char* broken = take_step(cluster, kind_.commands, step);
    if (step.kind == Kind::kRun) --left.commands;
    if (step.kind == Kind::kTick) --left.ticks;
    if (step.kind == Kind::kSend) left.late_message = false;
    if (step.kind == Kind::kRestart) left.wrong_clock = false;
    if (step.kind == Kind::kCollect) --left.collections;
    if (step.kind == Kind::kSync && cluster.replica(step.at).verified_at >= 0) {
      --left.unverified_syncs;
    }
    if (broken == nullptr && step.kind == Kind::kRun && left.commands == 0) {
      broken = Cluster(cluster).finish();
    }
    return broken;
  }

  const char* at_rest(const State& /*state*/) const { return nullptr; }

  std::uint64_t fingerprint(const State& state) const {
    const Scope& left = state.left;
    const std::uint64_t counts = left.unverified_syncs * 1024u + left.commands * 64u +
                                 left.collections * 4u + (left.late_message ? 2u : 0u) +
                                 (left.wrong_clock ? 1u : 0u);
    return (state.cluster.fingerprint() ^ (counts * 0x9e3779b97f4a7c15)) | 1;
  }

 private:
  const KeyKind& kind_;
  Scope scope_;
};

class RandomHistory {
 public:
  explicit RandomHistory(std::uint64_t seed) : rng_(seed), cluster_(draw_options(rng_)) {
    const std::vector<KeyKind>& kinds = key_kinds();
    for (int mixed = rng_.chance(0.4) ? 3 : 1; mixed > 0; --mixed) {
      for (Command command : kinds[rng_.below(kinds.size())].commands) add_command(command);
    }
    for (std::uint64_t& weight : weights_) weight = 1 + rng_.below(6);
    weight_of(Kind::kRun) += 4;
    weight_of(Kind::kDeliver) *= 3;
    weight_of(Kind::kCopy) = weight_of(Kind::kStartCopy) = has_old_copy_ ? 1 : 0;
    weight_of(Kind::kRestart) = rng_.chance(0.3) ? 1 : 0;
  }

  Outcome run(int count) {
    const Cluster start = cluster_;
    std::vector<Step> steps;
    const char* broken = nullptr;
    while (broken == nullptr && std::cmp_less(steps.size(), count) && cluster_.has_room()) {
      if (rng_.chance(0.05)) isolated_ = rng_.below(2 * cluster_.size());
      const Step step = draw_step();
      if (!is_possible(cluster_, commands_, step) || !is_allowed(step)) continue;
      has_old_copy_ &= step.kind != Kind::kStartCopy;
      steps.push_back(step);
      broken = take_step(cluster_, commands_, step);
    }
    if (broken == nullptr) broken = cluster_.finish();
    Outcome outcome{{}, steps.size(), cluster_.counts()};
    if (broken == nullptr) return outcome;
    broken = shrink(start, commands_, steps, broken);
    outcome.failure = story_of(start, commands_, steps, broken);
    return outcome;
  }

 private:
  Cluster::Options draw_options(Rng& rng) {
    has_old_copy_ = rng.chance(0.3);
    sets_every_ttl_ = rng.chance(0.25);
    skew_ = rng.chance(0.2) ? 1 : 0;
    return {rng.chance(0.3) ? 2uz : 3uz, rng.chance(0.3), has_old_copy_, rng.chance(0.8),
            rng.chance(0.3)};
  }

  void add_command(Command command) {
    const bool removes = command.op == Op::kRemove || command.op == Op::kDelete;
    if (command.ttl != 0 && command.ttl != kPersist) command.ttl = rng_.between(1, 6);
    if (sets_every_ttl_ && !removes) command.ttl = rng_.between(1, 4);
    // A key that is often deleted or persisted seldom expires.
    const bool is_rare = command.op == Op::kDelete || command.ttl == kPersist;
    commands_.insert(commands_.end(), is_rare ? rng_.below(2) : 1 + rng_.below(3), command);
  }

  std::uint64_t& weight_of(Kind kind) { return weights_[static_cast<std::size_t>(kind)]; }

  Step draw_step() {
    std::size_t index = 0;
    while (weights_[index = rng_.below(weights_.size())] <= rng_.below(18)) continue;
    const auto kind = static_cast<Kind>(index);
    std::uint64_t choices = cluster_.size();
    if (kind == Kind::kRun) choices = commands_.size();
    if (kind == Kind::kDeliver || kind == Kind::kDrop) choices = cluster_.messages().size();
    if (kind == Kind::kVerify) choices = 1 + skew_;
    const std::uint64_t at = rng_.below(cluster_.size());
    return step_of(kind, at, rng_.below(std::max<std::uint64_t>(choices, 1)));
  }

  bool is_allowed(const Step& step) const {
    switch (step.kind) {
      case Kind::kSync:
      case Kind::kSend:
        return step.at != isolated_ && step.with != isolated_;
      case Kind::kDeliver: {
        const Cluster::Message& message = cluster_.messages()[step.with];
        return message.from != isolated_ && message.to != isolated_;
      }
      case Kind::kCopy:
        return has_old_copy_ && !cluster_.has_copy();
      case Kind::kStartCopy:
        return step.at == 0 && step.with == 0;
      default:
        return true;
    }
  }

  Rng rng_;
  bool has_old_copy_ = false, sets_every_ttl_ = false;
  std::uint64_t skew_ = 0;  // between verified clocks
  Cluster cluster_;
  std::vector<Command> commands_;
  std::array<std::uint64_t, static_cast<std::size_t>(Kind::kStartCopy) + 1> weights_{};
  std::size_t isolated_ = std::numeric_limits<std::size_t>::max();
};

}  // namespace

const std::vector<KeyKind>& key_kinds() {
  static const std::vector<KeyKind> kKinds = [] {
    const auto kind = [](const char* name, Command first, std::vector<Command> writes) {
      first.ttl = 1;
      writes.insert(
          writes.end(),
          {{Op::kNone, "", 1, first.lease}, {Op::kNone, "", 2, first.lease}, {Op::kDelete}});
      if (first.lease == 0) writes.push_back({Op::kNone, "", kPersist});
      return KeyKind{name, first, std::move(writes)};
    };
    return std::vector{
        kind("string", {Op::kSet}, {{Op::kSet}, {Op::kSet, "", 1}, {Op::kEdit}}),
        kind("counter", {Op::kAdd}, {{Op::kAdd}, {Op::kAdd, "", 1}, {Op::kSet}, {Op::kEdit}}),
        kind("hash", {Op::kPut, "f"}, {{Op::kPut, "f"}, {Op::kPut, "g", 1}, {Op::kRemove, "f"}}),
        kind("set", {Op::kKeep, "x"},
             {{Op::kKeep, "x"}, {Op::kKeep, "x", 1}, {Op::kKeep, "y"}, {Op::kRemove, "x"}}),
        kind("score", {Op::kAdd, "s"},
             {{Op::kAdd, "s"}, {Op::kAdd, "s", 1}, {Op::kPut, "s"}, {Op::kRemove, "s"}}),
        kind("two types", {Op::kPut, "f"}, {{Op::kPut, "f", 1}, {Op::kSet}, {Op::kSet, "", 2}}),
        kind("leased", {Op::kSet, "", 1, 7}, {{Op::kEdit}, {Op::kSet}, {Op::kSet, "", 1, 8}}),
    };
  }();
  return kKinds;
}

const KeyKind& key_kind(const std::string& name) {
  const auto at = std::ranges::find(key_kinds(), name, &KeyKind::name);
  CAPSTAN_ASSERT(at != key_kinds().end());
  return *at;
}

Outcome explore_all(const KeyKind& kind, const Scope& scope) {
  const Interleavings machine(kind, scope);
  const auto finding = model::explore(machine, std::numeric_limits<std::uint32_t>::max(),
                                      [](const auto& /*state*/, const Step& /*step*/) {});
  Outcome outcome{{}, finding.states, {}};
  if (finding.broken != nullptr) {
    outcome.failure =
        story_of(machine.initial().cluster, kind.commands, finding.path, finding.broken);
  }
  return outcome;
}

Outcome run_random(std::uint64_t seed, int steps) { return RandomHistory(seed).run(steps); }

}  // namespace capstan::key_test
