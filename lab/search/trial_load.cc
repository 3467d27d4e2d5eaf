#include "lab/search/trial_load.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <string>
#include <utility>

#include "lab/run/script_application.h"
#include "lab/run/script_commands.h"
#include "lab/run/script_losses.h"
#include "lab/run/workload_invariants.h"
#include "lab/run/workload_mix.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

// A step names the node that a load balancer would draw.
ClientPolicy without_balancer(ClientPolicy policy) {
  if (policy.routing == Routing::kBalanced) policy.routing = Routing::kFailover;
  return policy;
}

std::string mix_transcript(const ExecutedOperation& op) {
  return op.planned.key + (op.planned.count > 0 ? " by " + std::to_string(op.planned.count) : "") +
         (op.transcript.empty() ? "" : ": " + op.transcript);
}

}  // namespace

TrialLoad::TrialLoad(VirtualCluster& cluster, const Workload& workload, const PlanOptions& plan,
                     const Deployment& deployment)
    : cluster_(cluster),
      workload_(workload),
      plan_(plan),
      run_{.deployment = deployment},
      client_(cluster, without_balancer(workload.client), plan, run_),
      stops_(client_, std::bind_front(&TrialLoad::read_ttls, this)),
      application_((workload.script.empty() ? mix_application : script_application)(workload, plan,
                                                                                    client_, run_)),
      sides_(plan.nodes) {}

bool TrialLoad::prepare() {
  if (!std::exchange(is_set_up_, true)) application_->set_up();
  client_.advance();
  if (!client_.idle()) return false;
  loaded_at_ = loaded_at_.value_or(cluster_.now());
  return cluster_.now() > *loaded_at_ + kCheckpointEvery + plan_.links.election_timeout();
}

void TrialLoad::start(Micros origin, const FaultTimeline&) {
  client_.forget_set_up();
  client_.start(origin,
                [this](std::uint32_t a, std::uint32_t b) { return sides_[a] != sides_[b]; });
}

void TrialLoad::play(const SearchTrial& trial, std::optional<std::uint32_t> faulty_store) {
  constexpr std::ptrdiff_t kMessagesMin = 100;
  CAPSTAN_ASSERT(!trial_);
  trial_ = trial;
  if (faulty_store) application_->use_faulty_store(*faulty_store);
  cluster_.on_replication = [this](std::uint32_t from, std::uint32_t to,
                                   std::optional<Micros> transit) {
    std::vector<ReplicationMessage>& all = result_.messages;
    if (ended_at_) return;
    if (std::ssize(all) == 2 * kMessagesMin) all.erase(all.begin(), all.begin() + kMessagesMin);
    all.push_back(
        {from, to, client_.now(), transit ? client_.now() + *transit : Operation::kNever});
  };
}

bool TrialLoad::advance(Micros now) {
  if (!trial_) return false;
  std::erase_if(series_, [this](Series& series) { return advance_series(series); });
  while (step_ < trial_->size() && !client_.progress().failure && advance_step(now)) ++step_;
  if (step_ == trial_->size()) stops_.resume_all();
  client_.advance();
  if (step_ < trial_->size() || !series_.empty()) return false;
  if (!ended_at_) {
    ended_at_ = now;
    cluster_.shorten_links();  // an invariant can send thousands of reads
    heal(now);
  }
  return await_ready(now - *ended_at_);
}

bool TrialLoad::advance_step(Micros now) {
  using enum TrialStep::Kind;
  const TrialStep& step = (*trial_)[step_];
  if (result_.step_times.size() == step_) {
    result_.step_times.push_back(now);
    if (step.is_operation())
      advance_series(series_.emplace_back(Series{.step = step_, .next = step.op}));
    if (!step.nodes.empty()) inject(step, now);
    if (step.kind == kHeal) heal(now);
    if (step.kind == kResume) stops_.resume(step.op.user, step.stop);
    if (step.kind == kAbort) stops_.abort(step.op.user);
  }
  const Micros waited = now - result_.step_times.back();
  if (step.is_wait()) return advance_wait(step, waited);
  if (step.kind == kHeal) return !has_lost_disk_ || await_ready(waited);
  return std::ranges::none_of(series_, [&](const Series& series) {
    const bool is_awaited = step.kind == kRun ? series.step == step_
                                              : step.kind == kResume && series.last != nullptr &&
                                                    series.last->client == step.op.user;
    return is_awaited && is_running(series);
  });
}

// As after its end, the next step follows in a later millisecond than a stop.
bool TrialLoad::is_running(const Series& series) const {
  return series.last == nullptr || stops_.stopped_at(*series.last) >= client_.now();
}

bool TrialLoad::advance_series(Series& series) {
  const TrialStep& step = (*trial_)[series.step];
  if (series.last != nullptr) {
    if (series.last->end >= client_.now()) return false;
    if (series.started == step.repeat || series.last->completion != Completion::kAcknowledged)
      return true;
  }
  ChosenOperation& next = series.next;
  if (client_.is_busy(next.user)) {
    stops_.resume(next.user, 0);
    return false;
  }
  result_.operations.push_back({.step = series.step,
                                .repetition = series.started++,
                                .type = next.type,
                                .user = next.user,
                                .partition = partitioned_at_ ? partitions_ : 0,
                                .side = sides_[next.node]});
  client_.reset_routing(next.node);
  stops_.set_stop(next.user, step.stop);
  application_->begin_chosen(next);
  CAPSTAN_ASSERT(run_.operations.size() == result_.operations.size());
  series.last = &run_.operations.back();
  for (Draw& draw : next.draws) draw.value += draw.advances ? 1 : 0;
  next.user += step.user_stride;
  if (next.user >= workload_.users_on(plan_)) next.user %= plan_.nodes;
  return false;
}

// Elections and replication settle before the skip. Heartbeats and expiry catch up after it.
bool TrialLoad::advance_wait(const TrialStep& step, Micros waited) {
  const bool is_pause = step.kind == TrialStep::Kind::kPause;
  const Micros time = step.time, election = plan_.links.election_timeout();
  const Micros margin = is_pause ? 4 * election : 4 * kSecond + 8 * election;
  if ((is_pause || time > kSimulatedWaitMax) && waited >= margin && waited < time - margin &&
      std::ranges::none_of(series_, std::bind_front(&TrialLoad::is_running, this)))
    cluster_.skip(time - margin - waited);
  return waited >= time;
}

// The store knows every TTL, including those from the set-up and from EVAL.
void TrialLoad::read_ttls(const ExecutedOperation& op) {
  constexpr std::size_t kKeysMax = 64;
  std::set<std::string> keys;
  for (const SentRequest& request : op.sent) {
    for (const KeyAccess& access : request.accesses) keys.insert(access.key);
  }
  const auto reads = std::make_shared<ScriptCommands>();
  Rng unused(0);
  for (const std::string& key : keys | std::views::take(kKeysMax)) {
    if (!reads->add({"PTTL", key}, unused, 0)) return;
  }
  TxnRequest txn = reads->transaction();
  txn.in_order = true;
  ClientRequest request(std::move(txn));
  request.consistency.read = ConsistencyLevel::kLocal;
  const auto index = static_cast<std::size_t>(
      std::ranges::find(run_.operations, &op, [](const auto& one) { return &one; }) -
      run_.operations.begin());
  cluster_.ask(op.served_by, std::move(request), [this, reads, index](Reply reply) {
    auto* result = std::get_if<TxnResult>(&reply.body);
    if (result == nullptr) return;
    for (const LuaValue& ttl : reads->replies(*result)) {
      if (const auto* ms = std::get_if<std::int64_t>(&ttl.value); ms != nullptr && *ms > 0)
        result_.operations[index].ttls_at_stop.push_back(
            std::min(*ms, kTrialTimeMax / kMillisecond) * kMillisecond);
    }
  });
}

bool TrialLoad::await_ready(Micros waited) {
  if (waited % kTick != 0) return false;
  bool is_ready = false;
  cluster_.count_ready([&](std::uint32_t ready) { is_ready = ready == plan_.nodes; });
  if (!is_ready && waited > 60 * kSecond)
    client_.abort({.message = "the nodes did not become ready after the heal"});
  return is_ready;
}

void TrialLoad::inject(const TrialStep& step, Micros now) {
  using enum TrialStep::Kind;
  if (step.kind == kCut) {
    ++partitions_;
    partitioned_at_ = partitioned_at_.value_or(now);
  }
  has_lost_disk_ = has_lost_disk_ || step.kind == kWipe;
  for (const std::uint32_t node : step.nodes) {
    if (step.kind == kCut) sides_[node] = partitions_;
    if (step.kind == kLag) cluster_.delay(step.nodes.front(), node, step.time);
    if (step.kind == kHold) cluster_.hold(step.nodes.front(), node);
    if (step.kind == kClock) cluster_.set_clock_offset(node, step.time);
    if (step.kind == kKill) cluster_.kill(node);
    if (step.kind == kWipe) cluster_.lose_disk(node);
    if (step.kind != kKill && step.kind != kWipe) continue;
    down_.insert(node);
    for (ReplicationMessage& message : result_.messages) {
      if (message.from == node && message.arrives > now)
        message = {node, message.to, message.sent, Operation::kNever, true};
    }
  }
  for (std::uint32_t a = 0; a < plan_.nodes; ++a) {
    for (std::uint32_t b = 0; b < plan_.nodes; ++b) cluster_.block(a, b, sides_[a] != sides_[b]);
  }
}

void TrialLoad::heal(Micros now) {
  result_.longest_partition =
      std::max(result_.longest_partition, now - partitioned_at_.value_or(now));
  partitioned_at_.reset();
  std::ranges::fill(sides_, 0);
  cluster_.heal([](const std::string&) {});
  for (const std::uint32_t node : std::exchange(down_, {})) {
    const Status started = cluster_.restart(node);
    CAPSTAN_ASSERT(started.has_value());
  }
}

bool TrialLoad::inspect() {
  if (!std::exchange(is_inspected_, true)) {
    run_.history = client_.recorder().take();
    application_->inspect();
  }
  client_.advance();
  return client_.idle();
}

std::vector<InvariantResult> TrialLoad::requirements() const {
  std::vector<InvariantResult> all = run_.invariants;
  const auto add = [&](const Invariant& invariant, std::uint32_t dataset) {
    all.push_back({invariant, "", count_violations(invariant.rule, workload_, dataset, run_)});
  };
  for (std::uint32_t i = 0; i < workload_.data.size(); ++i) {
    if (const auto& invariant = workload_.data[i].invariant) add(*invariant, i);
  }
  if (!all.empty()) return all;
  if (!workload_.script.empty()) return {{default_invariant(), "", count_script_losses(run_)}};
  for (std::uint32_t i = 0; i < workload_.data.size(); ++i) add(default_invariant(), i);
  return all;
}

TrialRecord TrialLoad::result(const std::optional<RunFailure>& failure) {
  using enum TrialRecord::Kind;
  if (!is_inspected_) run_.history = client_.recorder().take();
  for (std::size_t i = 0; const ExecutedOperation& op : run_.operations) {
    TrialOperation& out = result_.operations[i++];
    out.node = op.served_by;
    out.start = op.start;
    out.end = op.end;
    out.completion = op.completion;
    out.outcome = op.outcome;
    out.commands = op.commands;
    out.true_fields = op.true_fields;
    out.sends_eval = op.sends_eval;
    out.transcript = workload_.script.empty() ? mix_transcript(op) : op.transcript;
    out.draws = op.draws;
    out.observed = op.observed;
    out.stops = op.stops;
    out.is_aborted = op.is_aborted;
    const bool is_last = i == result_.operations.size() || result_.operations[i].step != out.step;
    if (out.repetition < 2 || is_last) out.requests = op.sent;
    out.lines = op.lines;
    out.route = {op.node};
    for (const std::size_t request : op.requests) {
      if (const std::uint32_t node = run_.history[request].node; node != out.route.back())
        out.route.push_back(node);
    }
    out.accesses = key_accesses(op, run_.history);
  }
  const auto conclude = [this](TrialRecord::Kind kind, const std::string& message) {
    result_.kind = kind;
    result_.message = message;
    return std::move(result_);
  };
  result_.end = ended_at_.value_or(0);
  if (run_.invariant_reads.size() < WorkloadRun::kInvariantReadsMax)
    result_.invariant_reads = node::separated_by("; ", run_.invariant_reads);
  result_.refused_commands = run_.refused_commands;
  if (!run_.unsupported.empty()) return conclude(kUnsupported, run_.unsupported);
  if (failure && !failure->is_usage_error) return conclude(kUndecided, failure->message);
  if (failure) return conclude(is_inspected_ ? kInvariantError : kOperationError, failure->message);
  for (const InvariantResult& one : run_.invariants)
    (one.violations.operations > 0 ? result_.violated : result_.kept).push_back(one.invariant.name);
  for (const InvariantResult& one : requirements()) {
    if (one.violations.operations == 0) continue;
    result_.invariant = one.invariant.name;
    return conclude(kViolated, one.violations.example);
  }
  return conclude(kPassed, "");
}

}  // namespace capstan::lab
