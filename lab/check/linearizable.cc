#include "lab/check/linearizable.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "core/util/hash.h"
#include "core/util/random.h"

namespace capstan::lab {
namespace {

using ValueIndex = std::uint32_t;
constexpr ValueIndex kAbsent = 0;

// One operation as a step on a register: it may demand a value, and may leave another.
struct Step {
  const Operation* op = nullptr;
  bool demands = false, writes = false;
  ValueIndex demanded = kAbsent, written = kAbsent;
  bool must_happen = true;  // false: outcome unknown
  bool rejects = false;     // a failed comparison: any value but `demanded` fits
  bool awaits() const { return demands && must_happen; }
};

// The operations of one key that say something, as steps.
class KeySteps {
 public:
  explicit KeySteps(const std::vector<const Operation*>& ops) {
    for (const Operation* op : ops) note_observed(*op);
    for (const Operation* op : ops) {
      if (op->outcome == Outcome::kFailed) continue;
      if (op->acknowledged()) {
        add_known(*op);
      } else if (op->is_write() && matters(*op)) {
        add_unknown(*op);
      }
    }
  }

  const std::vector<Step>& steps() const { return steps_; }
  const std::string& name_of(ValueIndex value) const { return names_[value]; }
  std::size_t values() const { return names_.size(); }

 private:
  void note_observed(const Operation& op) {
    if (op.kind == OpKind::kCas && op.outcome != Outcome::kFailed) {
      any_value_observed_ = any_value_observed_ || !op.swapped;
      observed_.insert(index_of(op.expected));
      if (!op.expected) absent_seen_until_ = Operation::kNever;
    }
    if (!op.acknowledged()) return;
    const bool observes = op.kind == OpKind::kGet || op.saw_previous;
    if (!observes) return;
    const std::optional<std::string>& seen = op.kind == OpKind::kGet ? op.read : op.previous;
    const ValueIndex value = index_of(seen);
    if (value == kAbsent) {
      absent_seen_until_ = std::max(absent_seen_until_, op.end);
    } else {
      observed_.insert(value);
    }
  }

  // An unknown write nobody saw the effect of can be left out: any order that holds it still holds
  // without it.
  bool matters(const Operation& op) {
    if (any_value_observed_) return true;
    if (op.kind == OpKind::kDelete) return absent_seen_until_ >= op.start;
    return observed_.contains(index_of(op.value));
  }

  void add_known(const Operation& op) {
    Step step{.op = &op};
    if (op.kind == OpKind::kGet) {
      step.demands = true;
      step.demanded = index_of(op.read);
    } else if (op.kind == OpKind::kCas) {
      step.demands = step.writes = op.swapped;
      step.rejects = !op.swapped;
      step.demanded = index_of(op.expected);
      step.written = index_of(op.value);
    } else {
      step.writes = true;
      step.written = op.kind == OpKind::kPut ? index_of(op.value) : kAbsent;
      step.demands = op.saw_previous;
      if (op.saw_previous) step.demanded = index_of(op.previous);
    }
    steps_.push_back(step);
  }

  void add_unknown(const Operation& op) {
    steps_.push_back({.op = &op,
                      .demands = op.kind == OpKind::kCas,
                      .writes = true,
                      .demanded = index_of(op.expected),
                      .written = op.kind == OpKind::kDelete ? kAbsent : index_of(op.value),
                      .must_happen = false});
  }

  ValueIndex index_of(const std::optional<std::string>& value) {
    if (!value) return kAbsent;
    const auto [at, added] = indexes_.try_emplace(*value, static_cast<ValueIndex>(names_.size()));
    if (added) names_.push_back(*value);
    return at->second;
  }

  std::vector<Step> steps_;
  std::unordered_map<std::string, ValueIndex> indexes_;
  std::vector<std::string> names_{"(absent)"};
  std::unordered_set<ValueIndex> observed_;
  Micros absent_seen_until_ = INT64_MIN;
  bool any_value_observed_ = false;
};

// Depth-first search over the orders of one key's steps.
//
// Events (a step's call, and its return if it must happen) stand in a doubly linked list in order
// of time. Walking from the head, every call met before the first return may go next. Placing a
// step takes its events out of the list; a return met at the walk means that this step had to be
// placed before and was not: go back.
class Search {
 public:
  Search(const std::vector<Step>& steps, std::size_t values, std::uint64_t steps_max)
      : steps_(steps), steps_left_(steps_max), writers_(values), demanders_(values) {
    for (const Step& step : steps) {
      if (step.writes) ++writers_[step.written];
      if (step.awaits()) ++demanders_[step.demanded];
    }
    Rng rng{0x6c696e};
    marks_.reserve(steps.size());
    for (std::size_t i = 0; i < steps.size(); ++i) marks_.push_back({rng.next(), rng.next()});
    link_events();
  }

  Verdict run(const std::function<bool()>& continues);

  std::uint64_t used(std::uint64_t steps_max) const { return steps_max - steps_left_; }
  std::size_t stuck() const { return stuck_; }
  ValueIndex stuck_value() const { return stuck_value_; }
  std::size_t deepest() const { return deepest_; }

 private:
  struct Event {
    std::size_t step = 0;
    bool is_return = false;
    std::size_t before = 0, after = 0;
    std::size_t partner = 0;  // of a call: its return, or 0
  };
  struct Placed {
    std::size_t event;
    ValueIndex value_before;
    bool forced;
  };
  struct SeenHash {
    std::size_t operator()(const Hash128& h) const { return static_cast<std::size_t>(h.low); }
  };

  void link_events();
  void take_out(std::size_t event) {
    events_[events_[event].before].after = events_[event].after;
    events_[events_[event].after].before = events_[event].before;
  }
  void put_back(std::size_t event) {
    events_[events_[event].before].after = event;
    events_[events_[event].after].before = event;
  }
  bool try_place(std::size_t event);
  // A value written once never comes back: replacing it while someone still has to see it leads
  // nowhere. Found here, and not when that someone's time is over, it saves most of the search.
  bool still_awaited(const Step& replacing) const {
    if (value_ == kAbsent || writers_[value_] > 1) return false;
    const bool itself = replacing.awaits() && replacing.demanded == value_;
    return demanders_[value_] > (itself ? 1u : 0u);
  }
  // An unknown write is only needed directly before a step that observes its effect. Unknown writes
  // with the same effect are interchangeable, so they are placed in the order of their starts.
  bool is_redundant(std::size_t index) const {
    const Step& step = steps_[index];
    if (!step.demands && !step.rejects && !placed_.empty() &&
        !steps_[events_[placed_.back().event].step].must_happen) {
      return true;
    }
    if (step.must_happen) return false;
    return step.written == value_ || (twins_[index] != kNone && !is_placed_[twins_[index]]);
  }
  // Undoes placements up to the last one that had an alternative; false when there is none.
  bool go_back(std::size_t& cursor);
  void note_stuck(std::size_t step) {
    if (stuck_ != kNone && placed_.size() <= deepest_) return;
    deepest_ = placed_.size();
    stuck_ = step;
    stuck_value_ = value_;
  }
  Hash128 state_key(const Step& last) const {
    const std::uint64_t salt = (2ull * value_ + (last.must_happen ? 1 : 2)) * 0x9e3779b97f4a7c15ull;
    return {set_.low ^ salt, set_.high + salt};
  }

  static constexpr std::size_t kNone = SIZE_MAX;
  static constexpr std::size_t kHead = 0;  // events_[0] is the list's sentinel
  const std::vector<Step>& steps_;
  std::uint64_t steps_left_;
  std::vector<Hash128> marks_;  // one random word a step: the placed set is their XOR
  std::vector<Event> events_;
  std::vector<Placed> placed_;
  std::vector<bool> is_placed_;     // by step
  std::vector<std::size_t> twins_;  // by step: the previous unknown write with the same effect
  std::unordered_set<Hash128, SeenHash> seen_;
  Hash128 set_;
  ValueIndex value_ = kAbsent;
  std::size_t returns_left_ = 0;
  std::vector<std::uint32_t> writers_;    // by value
  std::vector<std::uint32_t> demanders_;  // by value: steps not placed yet that must see it
  std::size_t stuck_ = kNone, deepest_ = 0;
  ValueIndex stuck_value_ = kAbsent;
};

void Search::link_events() {
  struct Moment {
    Micros time;
    bool is_return;
    std::size_t step;
  };
  std::vector<Moment> moments;
  for (std::size_t i = 0; i < steps_.size(); ++i) {
    moments.push_back({steps_[i].op->start, false, i});
    if (steps_[i].must_happen) moments.push_back({steps_[i].op->end, true, i});
  }
  // At the same microsecond calls come first: what may have overlapped is taken to overlap.
  std::stable_sort(moments.begin(), moments.end(), [](const Moment& a, const Moment& b) {
    return std::pair(a.time, a.is_return) < std::pair(b.time, b.is_return);
  });
  events_.resize(moments.size() + 1);
  std::vector<std::size_t> calls(steps_.size(), 0);
  std::map<std::tuple<bool, ValueIndex, ValueIndex>, std::size_t> last_unknown;
  twins_.assign(steps_.size(), kNone);
  is_placed_.assign(steps_.size(), false);
  for (std::size_t i = 0; i < moments.size(); ++i) {
    const std::size_t at = i + 1;
    events_[at] = {.step = moments[i].step, .is_return = moments[i].is_return};
    if (moments[i].is_return) {
      events_[calls[moments[i].step]].partner = at;
      ++returns_left_;
    } else {
      calls[moments[i].step] = at;
      const Step& step = steps_[moments[i].step];
      if (step.must_happen) continue;
      const auto last =
          last_unknown.try_emplace({step.demands, step.demanded, step.written}, kNone);
      twins_[moments[i].step] = std::exchange(last.first->second, moments[i].step);
    }
  }
  for (std::size_t i = 0; i < events_.size(); ++i) {
    events_[i].before = i == 0 ? events_.size() - 1 : i - 1;
    events_[i].after = i + 1 == events_.size() ? 0 : i + 1;
  }
}

bool Search::try_place(std::size_t event) {
  const std::size_t index = events_[event].step;
  const Step& step = steps_[index];
  if (step.demands && step.demanded != value_) return false;
  if (step.rejects && step.demanded == value_) return false;
  if (is_redundant(index)) return false;
  if (step.writes && still_awaited(step)) return false;
  const ValueIndex before = value_;
  set_.low ^= marks_[index].low;
  set_.high ^= marks_[index].high;
  if (step.writes) value_ = step.written;
  if (!seen_.insert(state_key(step)).second) {
    set_.low ^= marks_[index].low;
    set_.high ^= marks_[index].high;
    value_ = before;
    return false;
  }
  // A read that fits now may always go now: it changes nothing and constrains nothing behind it.
  placed_.push_back({event, before, !step.writes});
  is_placed_[index] = true;
  if (step.awaits()) --demanders_[step.demanded];
  take_out(event);
  if (events_[event].partner != 0) {
    take_out(events_[event].partner);
    --returns_left_;
  }
  return true;
}

bool Search::go_back(std::size_t& cursor) {
  while (!placed_.empty()) {
    const Placed last = placed_.back();
    placed_.pop_back();
    const Event& event = events_[last.event];
    if (event.partner != 0) {
      put_back(event.partner);
      ++returns_left_;
    }
    put_back(last.event);
    is_placed_[event.step] = false;
    set_.low ^= marks_[event.step].low;
    set_.high ^= marks_[event.step].high;
    value_ = last.value_before;
    const Step& step = steps_[event.step];
    if (step.awaits()) ++demanders_[step.demanded];
    if (last.forced) continue;
    cursor = event.after;
    return true;
  }
  return false;
}

Verdict Search::run(const std::function<bool()>& continues) {
  constexpr std::size_t kStepsPerPoll = 1 << 16, kMemoMax = 8'000'000;
  std::size_t cursor = events_[kHead].after;
  for (std::uint64_t step = 1; returns_left_ > 0; ++step) {
    if (step % kStepsPerPoll == 0 && !continues()) return Verdict::kUnknown;
    if (seen_.size() > kMemoMax) seen_.clear();
    if (steps_left_ == 0) return Verdict::kUnknown;
    --steps_left_;
    if (cursor == kHead || events_[cursor].is_return) {
      if (cursor != kHead) note_stuck(events_[cursor].step);
      if (!go_back(cursor)) return Verdict::kNo;
    } else if (try_place(cursor)) {
      cursor = events_[kHead].after;
    } else {
      cursor = events_[cursor].after;
    }
  }
  return Verdict::kYes;
}

// Finds a step that observes a value which no write had begun to store, or which a later write had
// certainly replaced. Returns it behind those writes, or nothing.
History find_impossible_read(const KeySteps& key) {
  struct Writers {
    Micros first_start = Operation::kNever, last_end = INT64_MIN;
    const Operation* last = nullptr;
  };
  std::vector<Writers> by_value(key.values());
  by_value[kAbsent].first_start = INT64_MIN;
  std::multimap<Micros, const Operation*> newest;  // by start, of the writes that ended by a time
  for (const Step& step : key.steps()) {
    if (!step.writes) continue;
    Writers& writers = by_value[step.written];
    writers.first_start = std::min(writers.first_start, step.op->start);
    const Micros end = step.must_happen ? step.op->end : Operation::kNever;
    if (end > writers.last_end) writers = {writers.first_start, end, step.op};
    newest.emplace(end, step.op);
  }
  for (const Operation* latest = nullptr; auto& [end, op] : newest) {
    op = latest = latest == nullptr || op->start > latest->start ? op : latest;
  }
  for (const Step& step : key.steps()) {
    if (!step.awaits()) continue;
    const Writers& writers = by_value[step.demanded];
    if (writers.first_start > step.op->end) return {*step.op};
    const auto after = newest.lower_bound(step.op->start);
    if (after == newest.begin() || std::prev(after)->second->start <= writers.last_end) continue;
    History found{*std::prev(after)->second, *step.op};
    if (writers.last != nullptr) found.insert(found.begin(), *writers.last);
    return found;
  }
  return {};
}

// The story around the operation that fits nowhere: what it saw, what it should have seen, who
// wrote both, and the operations near it in time.
std::string tell(const std::string& key, const std::vector<const Operation*>& ops,
                 const KeySteps& key_steps, const Search& search) {
  Micros origin = INT64_MAX;
  for (const Operation* op : ops) origin = std::min(origin, op->start);
  const Step* misfit = &key_steps.steps()[search.stuck()];
  ValueIndex should_have_seen = search.stuck_value();
  if (misfit->writes && (!misfit->demands || misfit->demanded == search.stuck_value())) {
    // A write that had to come now, but for one that still wants to see what it replaces: the
    // latter is the one to show.
    should_have_seen = misfit->written;
    const Step* write = misfit;
    for (const Step& step : key_steps.steps()) {
      const bool awaits = &step != write && step.demands && step.demanded == search.stuck_value();
      if (awaits && (misfit == write || step.op->start > misfit->op->start)) misfit = &step;
    }
  }
  std::string text = "key " + key + ": no order of its " +
                     std::to_string(key_steps.steps().size()) + " operations is linearizable\n";
  text += "  cannot be linearized:    " + describe(*misfit->op, origin) + '\n';
  const auto writer = [&](ValueIndex value) -> std::string {
    if (value == kAbsent) return "(absent)";
    for (const Operation* op : ops) {
      if ((op->kind == OpKind::kPut || op->kind == OpKind::kCas) &&
          op->value == key_steps.name_of(value)) {
        return describe(*op, origin);
      }
    }
    return key_steps.name_of(value) + ", which no recorded operation wrote";
  };
  if (misfit->demands) text += "  observed:                " + writer(misfit->demanded) + '\n';
  text += "  expected:                " + writer(should_have_seen) +
          " (after the longest valid prefix, " + std::to_string(search.deepest()) +
          " operations)\n";
  std::vector<const Operation*> near;
  for (const Operation* op : ops) {
    if (op != misfit->op && op->outcome != Outcome::kFailed && op->start <= misfit->op->end) {
      near.push_back(op);
    }
  }
  std::ranges::sort(near, {}, [](const Operation* op) { return op->start; });
  if (near.size() > 6) near.erase(near.begin(), near.end() - 6);
  for (const Operation* op : near)
    text += "  earlier or concurrent:   " + describe(*op, origin) + '\n';
  return text;
}

}  // namespace

LinearizableResult check_linearizable(const History& history, const LinearizableOptions& options) {
  std::map<std::string, std::vector<const Operation*>> by_key;
  for (const Operation& op : history) by_key[op.key].push_back(&op);

  LinearizableResult result;
  result.keys = by_key.size();
  for (const auto& [key, ops] : by_key) {
    const KeySteps key_steps(ops);
    result.operations += key_steps.steps().size();
    // After an impossible read, a short search only looks for a better explanation.
    History impossible = find_impossible_read(key_steps);
    const std::uint64_t steps_max = impossible.empty() ? options.steps_max : 100 * ops.size();
    Search search(key_steps.steps(), key_steps.values(), steps_max);
    const Verdict verdict = search.run(
        [&] { return !options.continues || options.continues(key, search.used(steps_max)); });
    result.steps += search.used(steps_max);
    CAPSTAN_ASSERT(impossible.empty() || verdict != Verdict::kYes);
    if (!impossible.empty() && verdict == Verdict::kUnknown && result.verdict != Verdict::kNo) {
      result.verdict = Verdict::kNo;
      result.key = key;
      result.counterexample = "key " + key + ": no write explains what the last operation saw\n";
      for (const Operation& op : impossible) result.counterexample += "  " + describe(op) + '\n';
      result.impossible_read = std::move(impossible);
    }
    if (verdict == Verdict::kYes || result.verdict == Verdict::kNo) continue;
    if (verdict == Verdict::kUnknown && result.verdict == Verdict::kUnknown) continue;
    result.verdict = verdict;
    result.key = key;
    result.counterexample = verdict == Verdict::kNo
                                ? tell(key, ops, key_steps, search)
                                : "key " + key + ": undecided after " +
                                      std::to_string(search.used(steps_max)) + " steps over " +
                                      std::to_string(key_steps.steps().size()) + " operations\n";
  }
  return result;
}

}  // namespace capstan::lab
