#include "lab/run/arena.h"

#include <algorithm>
#include <set>
#include <utility>

namespace capstan::lab {
namespace {

constexpr Micros kSampleInterval = 250 * kMillisecond;
constexpr Micros kHealSampleInterval = 20 * kMillisecond;
constexpr Micros kOnItsWay = 100 * kMillisecond;  // a younger value may still be travelling
constexpr Micros kConvergeTimeout = 8 * kSecond;  // after the last answer
constexpr Micros kProbeBeforeHeal = 150 * kMillisecond;

bool is_on(const Side& side, const std::string& name) {
  return std::ranges::any_of(side, [&](std::uint32_t node) { return node_name(node) == name; });
}

}  // namespace

// Each node adds its own share of the bounded counters.
bool Arena::prepare() {
  if (plan_.type != ValueType::kBounded) return true;
  if (clients_) return stocked_ == nodes_.size();
  clients_ = nodes_.clients(0);
  std::set<std::string> keys;
  for (const PlannedOperation& op : load_) keys.insert(op.key);
  DataCommands shares;
  for (const std::string& key : keys)
    shares.push_back({"bounded.add", key, std::to_string(stock_at_each_node(plan_))});
  for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
    clients_->run(node, shares, false, 15 * kSecond,
                  [this](const auto& replies) { stocked_ += replies ? 1 : 0; });
  }
  return false;
}

void Arena::start(Micros origin, const FaultTimeline& faults) {
  origin_ = origin;
  faults_ = &faults;
  run_.mode = nodes_.mode();
  run_.round_trip = plan_.links.longest();
  run_.cut_at = run_.heal_at = plan_.load_end;
  if (narrates_) {
    say_({0, "load:",
          std::to_string(plan_.writes_per_second) + " writes/s and " +
              std::to_string(2 * plan_.writes_per_second) + " reads/s per node, " +
              std::to_string(plan_.keys) + " keys"});
  }
  clients_ = nodes_.clients(origin);
  clients_->expect(plan_.type, run_.mode);
  clients_->on_answer = [this](const Operation& op) { note(op); };
}

// Tells the story of the CP side from what its clients are answered.
void Arena::note(const Operation& op) {
  if (run_.mode != Mode::kCp || !cut_done_ || !op.is_write()) return;
  if (healed_ || op.reason == Reason::kInvalid) return;  // sold out
  const std::size_t at = side_of(sides_, op.node);
  const Side& side = sides_[at];
  if (at != majority_ && op.outcome == Outcome::kFailed && !said_refusal_[at]) {
    said_refusal_[at] = true;
    say_({time(), name(),
          names_of(side) + (side.size() == 1 ? " refuses writes (" : " refuse writes (") +
              std::string(capstan::to_text(op.reason)) + ")"});
  }
  if (at == majority_ && op.acknowledged() && op.start > run_.cut_at + kOnItsWay &&
      !said_accepting_ && is_on(side, leader_)) {
    said_accepting_ = true;
    say_({time(), name(),
          leader_ + " leads " + names_of(side) + ", term " + std::to_string(term_) +
              "; the majority side accepts writes"});
  }
}

void Arena::ask_leader() {
  // Of the side that has a leader while the cut lasts, if one has.
  nodes_.status(sides_[majority_.value_or(0)].front(), [this](Result<StatusResult> status) {
    if (!status) return;
    leader_ = status->leader_name;
    term_ = status->term;
    run_.durability = std::string(capstan::to_text(status->durability));
  });
}

// Bytes of frames between the first side and the other. A node counts its bytes to and from all
// peers alike, so this is told only where the first side is a single node.
void Arena::ask_bytes_across(std::function<void(std::int64_t)> done) {
  if (sides_.size() == 2 && sides_[0].size() == 1) {
    nodes_.peer_bytes(sides_[0].front(), std::move(done));
  } else {
    done(-1);
  }
}

void Arena::dump_all(bool stale, std::function<void(std::vector<std::unique_ptr<Dump>>)> done) {
  const auto answer = gather_answers<std::unique_ptr<Dump>>(nodes_.size(), std::move(done));
  for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
    clients_->dump(node, stale, std::bind_front(answer, node));
  }
}

void Arena::sample(Micros now) {
  sampling_ = true;
  dump_all(true, [this, now](std::vector<std::unique_ptr<Dump>> dumps) {
    sampling_ = false;
    if (std::ranges::all_of(dumps, [](const auto& dump) { return dump != nullptr; })) {
      sampled(now, dumps);
    }
  });
}

void Arena::sampled(Micros asked, const std::vector<std::unique_ptr<Dump>>& dumps) {
  const bool after_heal = healed_ && asked >= run_.heal_at;
  const Micros settled = after_heal ? run_.heal_at : asked - kOnItsWay - run_.round_trip;
  const std::uint64_t keys = divergence_.count(clients_->history(), dumps, settled);
  run_.divergence.push_back({asked, keys});
  if (cut_done_ && !healed_) differed_ = keys;
  if (!after_heal || run_.equal_after >= 0 || keys > 0) return;
  run_.equal_after = time() - run_.heal_at;
  ask_bytes_across([this](std::int64_t bytes) {
    if (bytes >= 0 && bytes_at_heal_ >= 0) run_.reconcile_bytes = bytes - bytes_at_heal_;
  });
  // Who stood still could not be compared meanwhile.
  const bool counted = plan_.fault != Fault::kPause && plan_.fault != Fault::kKill;
  say_({time(), name(),
        (run_.mode == Mode::kCp && majority_ && plan_.fault != Fault::kBridge
             ? names_of(cut_off(sides_)) + " caught up"
             : "replicas converged") +
            (counted ? ": " + std::to_string(differed_) + " keys updated" : "")});
}

bool Arena::advance(Micros now) {
  const bool has_fault = plan_.fault != Fault::kNone;
  if (has_fault) follow_fault(now);
  for (; sent_ < load_.size() && load_[sent_].at <= now; ++sent_) {
    run_.send_delays.push_back(time() - load_[sent_].at);
    clients_->begin(load_[sent_]);
  }
  if (load_ended_ < 0 && sent_ == load_.size() && (healed_ || !has_fault)) load_ended_ = now;
  const bool heal_watch = healed_ && run_.equal_after < 0;
  if (!sampling_ && now >= next_sample_ && (load_ended_ < 0 || heal_watch)) {
    next_sample_ = now + (heal_watch ? kHealSampleInterval : kSampleInterval);
    sample(now);
  }
  if (now >= next_leader_ && load_ended_ < 0) {
    next_leader_ = now + kSampleInterval / 2;
    ask_leader();
  }
  if (load_ended_ >= 0) settle(now);
  return finished_;
}

void Arena::follow_fault(Micros now) {
  using enum FaultTimeline::Stage;
  const FaultTimeline::Stage stage = faults_->stage(0);
  if (stage >= kOrdered && !std::exchange(cut_ordered_, true)) {
    run_.leader_at_cut = std::exchange(leader_, {});
    if (narrates_)
      say_({now, plan_.fault == Fault::kCut ? "CUT" : "FAULT", fault_text(plan_.fault, sides_)});
  }
  if (stage >= kActive && !std::exchange(cut_done_, true)) announce_fault();
  if (now >= plan_.heal_at - kProbeBeforeHeal && !std::exchange(probed_, true))
    probe_two_values(now);
  if (stage != kHealed || std::exchange(healed_, true)) return;
  run_.heal_at = next_sample_ = faults_->windows()[0].to;
  if (narrates_) say_({now, "HEAL", ""});
}

void Arena::announce_fault() {
  run_.cut_at = faults_->windows()[0].from;
  if (run_.mode == Mode::kAp) {
    const std::string who = stands_still()       ? "the other nodes"
                            : sides_.size() == 2 ? "both sides"
                                                 : "all sides";
    say_({time(), name(), who + " keep serving"});
  } else if (is_on(cut_off(sides_), run_.leader_at_cut)) {
    say_({time(), name(), run_.leader_at_cut + " was the leader"});
  }
}

void Arena::probe_two_values(Micros now) {
  const Micros settled = now - kOnItsWay - run_.round_trip;
  const Side stopped = stands_still() ? sides_[0] : Side();
  dump_all(false, [this, settled, stopped](std::vector<std::unique_ptr<Dump>> dumps) {
    for (const std::uint32_t node : stopped) dumps[node].reset();  // answered after the heal
    run_.keys_with_two_values = divergence_.count(clients_->history(), dumps, settled);
  });
  ask_bytes_across([this](std::int64_t bytes) { bytes_at_heal_ = bytes; });
}

void Arena::settle(Micros now) {
  if (finished_ || asking_finals_ || clients_->open() > 0) return;
  if (settle_until_ < 0) settle_until_ = now + kConvergeTimeout;
  const bool sees_equal = !healed_ || run_.equal_after >= 0 || now > settle_until_;
  if (!sees_equal) return;
  run_.load_end = load_ended_;
  asking_finals_ = true;
  ask_finals(nodes_, *clients_, std::bind_front(&Arena::got_finals, this));
}

// settle() asks again until all nodes are equal or the wait ends.
void Arena::got_finals(Finals finals) {
  asking_finals_ = false;
  const bool equal =
      finals.whole && check_convergence(run_.mode, finals.nodes).verdict == Verdict::kYes;
  if (!equal && time() < settle_until_) return;
  if (!finals.whole) run_.problems.emplace_back("a node did not report its final state");
  run_.finals = std::move(finals.nodes);
  run_.conflicts = std::move(finals.conflicts);
  finished_ = true;
}

}  // namespace capstan::lab
