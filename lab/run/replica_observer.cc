#include "lab/run/replica_observer.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

constexpr Micros kSampleInterval = 250 * kMillisecond;
constexpr Micros kHealSampleInterval = 20 * kMillisecond;
constexpr Micros kOnItsWay = 100 * kMillisecond;  // a younger value may still be travelling
constexpr Micros kConvergeTimeout = 8 * kSecond;  // after the last answer
constexpr std::size_t kWriteOverheadBytes = 512;  // an upper bound, on a peer link
constexpr Micros kProbeBeforeHeal = 150 * kMillisecond;

bool is_on(const Side& side, const std::string& name) {
  return std::ranges::any_of(side, [&](std::uint32_t node) { return node_name(node) == name; });
}

}  // namespace

ReplicaObserver::ReplicaObserver(Nodes& nodes, const PlanOptions& plan, const FaultTimeline& faults,
                                 Micros origin, const History& history, WorkloadRun& run,
                                 Narration narration)
    : nodes_(nodes),
      plan_(plan),
      faults_(faults),
      origin_(origin),
      history_(history),
      run_(run),
      narration_(std::move(narration)),
      majority_(majority_side(plan.sides)),
      said_refusal_(plan.sides.size()),
      reader_(nodes, plan.type),
      divergence_(initial_stock(plan)) {
  CAPSTAN_ASSERT(faults.windows().size() == (plan.fault == Fault::kNone ? 0U : 1U));
  if (!narration_.shared_events) return;
  narration_.say({0, "load:",
                  std::to_string(plan.writes_per_second) + " writes/s and " +
                      std::to_string(2 * plan.writes_per_second) + " reads/s per node, " +
                      std::to_string(plan.keys) + " keys"});
}

// Narrates the CP cluster from the replies to its clients.
void ReplicaObserver::on_finish(const Operation& op) {
  if (run_.mode() != Mode::kCp || !cut_done_ || !op.is_write()) return;
  if (healed_ || op.reason == Reason::kInvalid) return;  // sold out
  const std::size_t at = side_of(plan_.sides, op.node);
  const Side& side = plan_.sides[at];
  if (at != majority_ && op.outcome == Outcome::kFailed && !said_refusal_[at]) {
    said_refusal_[at] = true;
    say(names_of(side) + (side.size() == 1 ? " refuses writes (" : " refuse writes (") +
        std::string(capstan::to_text(op.reason)) + ")");
  }
  if (at == majority_ && op.acknowledged() && op.start > fault().from + kOnItsWay &&
      !said_accepting_ && is_on(side, leader_)) {
    said_accepting_ = true;
    say(leader_ + " leads " + names_of(side) + ", term " + std::to_string(term_) +
        "; the majority side accepts writes");
  }
}

// The report names the durability, the leader at the fault and the leader of the majority side.
bool ReplicaObserver::needs_status(Micros now) const {
  if (run_.replicas.durability.empty()) return true;
  if (run_.mode() != Mode::kCp || plan_.fault == Fault::kNone) return false;
  if (!cut_ordered_) return now >= plan_.cut_at - kSecond;
  return majority_ && !said_accepting_ && !healed_;
}

void ReplicaObserver::ask_leader() {
  // Only the majority side, if there is one, has a leader during a partition.
  nodes_.status(plan_.sides[majority_.value_or(0)].front(), [this](Result<StatusResult> status) {
    leader_poll_.end();
    if (!status) return;
    leader_ = status->leader_name;
    term_ = status->term;
    run_.replicas.durability = std::string(capstan::to_text(status->durability));
  });
}

// The peer traffic between the first side and the other. A node has one counter for all its peers,
// so the result is -1 unless the first side is a single node.
void ReplicaObserver::ask_bytes_across(std::function<void(std::int64_t)> done) {
  if (plan_.sides.size() == 2 && plan_.sides[0].size() == 1) {
    nodes_.peer_bytes(plan_.sides[0].front(), std::move(done));
  } else {
    done(-1);
  }
}

void ReplicaObserver::add_written_keys() {
  for (; keys_added_ < history_.size(); ++keys_added_) {
    if (history_[keys_added_].is_write()) reader_.add_key(history_[keys_added_].key);
  }
}

void ReplicaObserver::dump_all(bool local, std::function<void(Dumps)> done) {
  add_written_keys();
  const auto answer = gather_answers<std::unique_ptr<Dump>>(nodes_.size(), std::move(done));
  for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
    reader_.dump(node, local, std::bind_front(answer, node));
  }
}

void ReplicaObserver::sample(Micros now) {
  dump_all(true, [this, now](const Dumps& dumps) {
    sample_poll_.end();
    if (std::ranges::all_of(dumps, [](const auto& dump) { return dump != nullptr; })) {
      sampled(now, dumps);
    }
  });
}

void ReplicaObserver::sampled(Micros asked, const Dumps& dumps) {
  const bool after_heal = healed_ && asked >= fault().to;
  const Micros settled = after_heal ? fault().to : asked - kOnItsWay - plan_.links.longest();
  const std::uint64_t keys = divergence_.count(history_, dumps, settled);
  run_.replicas.divergence.push_back({asked, keys});
  if (cut_done_ && !healed_) differed_ = keys;
  if (!after_heal || run_.replicas.equal_after >= 0 || keys > 0) return;
  run_.replicas.equal_after = time() - fault().to;
  ask_bytes_across([this](std::int64_t bytes) {
    if (bytes >= 0 && bytes_at_heal_ >= 0) run_.replicas.reconcile_bytes = bytes - bytes_at_heal_;
  });
  // A stopped node could not be sampled during the fault.
  const bool counted = plan_.fault != Fault::kPause && plan_.fault != Fault::kKill;
  say((run_.mode() == Mode::kCp && majority_ && plan_.fault != Fault::kBridge
           ? names_of(cut_off(plan_.sides)) + " caught up"
           : "replicas converged") +
      (counted ? ": " + std::to_string(differed_) + " keys updated" : ""));
}

bool ReplicaObserver::advance(Micros now, bool all_sent, bool all_answered) {
  if (load_ended_ < 0 && all_sent && (healed_ || plan_.fault == Fault::kNone)) load_ended_ = now;
  const bool heal_watch = healed_ && run_.replicas.equal_after < 0;
  const Micros interval = heal_watch ? kHealSampleInterval : kSampleInterval;
  if ((load_ended_ < 0 || heal_watch) && sample_poll_.begin(now, interval)) sample(now);
  if (load_ended_ < 0 && needs_status(now) && leader_poll_.begin(now, kSampleInterval / 2))
    ask_leader();
  if (load_ended_ >= 0 && all_answered && faults_.finished()) settle(now);
  return finished_;
}

void ReplicaObserver::follow_fault(Micros now) {
  using enum FaultTimeline::Stage;
  if (plan_.fault == Fault::kNone) return;
  const FaultTimeline::Stage stage = faults_.stage(0);
  if (stage >= kOrdered && !std::exchange(cut_ordered_, true)) {
    run_.replicas.leader_at_cut = std::exchange(leader_, {});
    if (narration_.shared_events)
      narration_.say({now, plan_.fault == Fault::kCut ? "CUT" : "FAULT",
                      fault_text(plan_.fault, plan_.sides)});
  }
  if (stage >= kActive && !std::exchange(cut_done_, true)) announce_fault();
  if (now >= plan_.heal_at - kProbeBeforeHeal && !std::exchange(probed_, true))
    probe_two_values(now);
  if (stage != kHealed || std::exchange(healed_, true)) return;
  sample_poll_.skip_wait();
  if (narration_.shared_events) narration_.say({now, "HEAL", ""});
}

void ReplicaObserver::announce_fault() {
  if (run_.mode() == Mode::kAp) {
    const std::string who = first_side_is_stopped()   ? "the other nodes"
                            : plan_.sides.size() == 2 ? "both sides"
                                                      : "all sides";
    say(who + " keep serving");
  } else if (is_on(cut_off(plan_.sides), run_.replicas.leader_at_cut)) {
    say(run_.replicas.leader_at_cut + " was the leader");
  }
}

void ReplicaObserver::probe_two_values(Micros now) {
  const Micros settled = now - kOnItsWay - plan_.links.longest();
  const Side stopped = first_side_is_stopped() ? plan_.sides[0] : Side();
  dump_all(false, [this, settled, stopped](Dumps dumps) {
    for (const std::uint32_t node : stopped) dumps[node].reset();  // answered after the heal
    run_.replicas.keys_with_two_values = divergence_.count(history_, dumps, settled);
  });
  ask_bytes_across([this](std::int64_t bytes) { bytes_at_heal_ = bytes; });
}

void ReplicaObserver::settle(Micros now) {
  if (finished_) return;
  if (settle_until_ < 0) {
    std::size_t bytes = 0;
    for (const Operation& op : history_) {
      if (op.is_write()) bytes += op.key.size() + op.value.size() + kWriteOverheadBytes;
    }
    settle_until_ =
        now + kConvergeTimeout + plan_.links.transfer_time(static_cast<std::int64_t>(bytes));
  }
  const bool sees_equal = !healed_ || run_.replicas.equal_after >= 0 || now > settle_until_;
  if (!sees_equal || !final_poll_.begin(now, kSampleInterval)) return;
  run_.load_end = load_ended_;
  add_written_keys();
  reader_.finals(std::bind_front(&ReplicaObserver::got_finals, this, now));
}

// settle() asks again until all nodes are equal or the wait ends.
void ReplicaObserver::got_finals(Micros asked, Finals finals) {
  final_poll_.end();
  const bool equal =
      finals.whole && check_convergence(run_.mode(), finals.nodes).verdict == Verdict::kYes;
  if (!equal && asked < settle_until_) return;
  if (!finals.whole) run_.problems.emplace_back("a node did not report its final state");
  run_.replicas.finals = std::move(finals.nodes);
  run_.conflicts = std::move(finals.conflicts);
  finished_ = true;
}

}  // namespace capstan::lab
