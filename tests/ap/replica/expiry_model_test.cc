// Explores every interleaving of a small model of expiry, with the rules of
// ap/replica/expiry_mark.h.
//
// One key starts on all replicas with a register, a counter of 1 and the deadline 1. A replica can
// renew it, increment it, expire it, finalize a stable mark, or merge the state of another replica.
// The clock advances at any point. Whenever all replicas are equal, these rules must hold:
//
//   renewal   the contents that a renewal has seen are there until its deadline
//   window    contents are gone after the last deadline that was set for them
//   values    equal version vectors mean equal contents, and a hidden value is freed
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <ranges>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "ap/legacy/mark_rules.h"
#include "ap/replica/moment.h"
#include "ap/wire/packed.h"
#include "core/util/hash.h"
#include "tests/support/asked.h"

namespace capstan::ap::test {
namespace {

using namespace legacy;  // NOLINT(google-build-using-namespace)

struct ExpiryModelRules {
  std::size_t replicas = 3;
  int renewals = 1, increments = 0;
  std::int64_t last_time = 1;
  bool overrules = true;  // false: the rule under test is off
};

class ExpiryModel {
 public:
  explicit ExpiryModel(const ExpiryModelRules& rules) : rules_(rules), nodes_(rules.replicas) {
    Node& first = nodes_[0];
    first.key.tag = {{2}, next_dot(0)};
    first.key.value = "100";
    first.key.counter.add(next_dot(0), 1);
    set_deadline(0, 1);
    std::ranges::fill(nodes_, Node(first));
  }

  // Visits each state that one step leads to.
  template <class Visit>
  void each_successor(const Visit& visit) const {
    const auto attempt = [&](const std::string& name, const auto& step) {
      ExpiryModel next = *this;
      next.steps_ += name + "; ";
      if (step(next)) visit(std::move(next));
    };
    attempt("tick", [](ExpiryModel& m) { return ++m.now_ <= m.rules_.last_time; });
    for (std::size_t a = 0; a < nodes_.size(); ++a) {
      const std::string at = std::to_string(a);
      attempt(at + " renews", [a](ExpiryModel& m) { return m.renew(a); });
      attempt(at + " increments", [a](ExpiryModel& m) { return m.increment(a); });
      attempt(at + " expires", [a](ExpiryModel& m) { return m.expire(a); });
      attempt(at + " finalizes", [a](ExpiryModel& m) { return m.finalize(a); });
      for (std::size_t b = 0; b < nodes_.size(); ++b) {
        if (!nodes_[a].seen.covers(nodes_[b].seen)) {
          attempt(at + " merges " + std::to_string(b),
                  [a, b](ExpiryModel& m) { return m.merge(a, b); });
        }
      }
    }
  }

  // Returns the broken rule, or nothing.
  std::string check() const {
    for (const Node& a : nodes_) {
      if (has_hidden_register(a.key) && !a.key.value.empty()) return "values";
      for (const Node& b : nodes_) {
        if (a.seen == b.seen && contents(a) != contents(b)) return "values";
      }
    }
    if (!is_converged()) return "";
    const bool has_old = has_initial_contents(nodes_[0]);
    if (now_ < renewed_until_ && !has_old) return "renewal";
    return now_ >= continued_until_ && has_old && !has_expired(nodes_[0]) ? "window" : "";
  }

  const std::string& steps() const { return steps_; }
  bool is_converged() const {
    return std::ranges::all_of(nodes_, [&](const Node& one) { return one.seen == nodes_[0].seen; });
  }

  std::uint64_t fingerprint() const {
    std::string bytes;
    for (const std::int64_t number : {now_, renewed_until_, continued_until_,
                                      std::int64_t{rules_.renewals * 16 + rules_.increments}}) {
      put_varint(bytes, static_cast<std::uint64_t>(number));
    }
    for (const Node& node : nodes_) {
      put_vector(bytes, node.seen);
      put_cell(bytes, node.key);
      put_cell(bytes, node.times);
    }
    return xxh3(bytes);
  }

 private:
  struct Node {
    VersionVector seen;
    Cell key, times;
  };

  Dot next_dot(std::size_t at) {
    const Actor actor{{2 * at + 1}, 1};
    const Dot dot{actor, next(nodes_[at].seen.of(actor))};
    nodes_[at].seen.raise(actor, dot.sequence);
    return dot;
  }

  static std::string contents(const Node& node) { return node.key.live() ? text_of(node.key) : ""; }
  // Increments are 2, so only the initial contents give an odd sum above 100.
  static bool has_initial_contents(const Node& node) {
    const int sum = node.key.live() ? std::stoi(text_of(node.key)) : 0;
    return sum > 100 && sum % 2 == 1;
  }
  static std::optional<Moment> deadline(const Node& node) {
    return latest_moment(node.times, timed_content(node.key, node.times));
  }
  bool has_expired(const Node& node) const {
    const std::optional<Moment> time = deadline(node);
    return time && time->ms <= now_;
  }

  void set_deadline(std::size_t at, std::int64_t ms) {
    Node& node = nodes_[at];
    const Moment time{.ms = ms,
                      .content = timed_content(node.key, node.times),
                      .seen = ExpiryContext(node.seen),
                      .totals = node.key.counter,
                      .continues = overruled_mark(node.times, node.key).has_value()};
    node.times.siblings.assign(next_dot(at), encode_moment(time));
    if (has_initial_contents(node)) renewed_until_ = std::max(renewed_until_, ms);
    // A replica can also renew contents that are on their way to it.
    if (has_initial_contents(node) || time.continues) {
      continued_until_ = std::max(continued_until_, ms);
    }
  }

  void write_mark(std::size_t at, const ExpiryMark& mark) {
    Cell& key = nodes_[at].key;
    const Cell before = key;
    key.siblings.assign(next_dot(at), written_mark(key, mark));
    apply_marks(key, &before);
  }

  bool renew(std::size_t at) {
    if (rules_.renewals-- == 0 || has_expired(nodes_[at]) || !nodes_[at].key.live()) return false;
    set_deadline(at, now_ + 2);
    return true;
  }

  bool increment(std::size_t at) {
    if (rules_.increments-- == 0) return false;
    expire(at);
    nodes_[at].key.counter.add(next_dot(at), 2);
    return true;
  }

  bool expire(std::size_t at) {
    Node& node = nodes_[at];
    if (!has_expired(node)) return false;
    const ExpiryMark mark{.ms = deadline(node).value_or(Moment()).ms,
                          .seen = ExpiryContext(node.seen),
                          .unanswered = true};
    write_mark(at, extended_mark(node.key, visible_part(node.key), mark));
    node.times.siblings.assign(next_dot(at), std::nullopt);
    return true;
  }

  // A mark is stable if every replica has it, and this one has all that they have.
  bool finalize(std::size_t at) {
    Node& node = nodes_[at];
    const auto is_stable = [&](const Node& other) {
      return node.seen.covers(other.seen) &&
             std::ranges::all_of(node.key.siblings.all(),
                                 [&](const Sibling& one) { return other.seen.covers(one.dot); });
    };
    if (at != 0 || !node.key.marked || !std::ranges::all_of(nodes_, is_stable)) return false;
    const ExpiryMark mark = combined_mark(node.key);
    if (mark.hides) node.key.tag = {node.key.tag.stamp.just_after(), next_dot(at)};
    node.key.counter.merge(mark.counts);
    write_mark(at, {});
    return true;
  }

  static void merge_into(Cell& local, const VersionVector& ours, Cell incoming,
                         const VersionVector& theirs) {
    const auto we_saw = [&](const Dot& dot) { return ours.covers(dot); };
    const auto they_saw = [&](const Dot& dot) { return theirs.covers(dot); };
    const bool brings_value = local.deletes && !incoming.deletes && local.tag == incoming.tag;
    if (we_saw(incoming.tag.dot) && !brings_value) incoming.tag = {};
    CellMerge merged = merge_cell(local, incoming, we_saw, they_saw, {});
    if (brings_value) merged.outcome = RegisterMerge::kSuperseded;
    local = std::move(merged).result(local, std::move(incoming));
  }

  bool merge(std::size_t at, std::size_t from) {
    Node& node = nodes_[at];
    const Node& peer = nodes_[from];
    Cell incoming = peer.key;
    const RowRole role =
        overruled_mark(node.times, node.key) ? RowRole::kAwaitedKey : RowRole::kKey;
    for (const Sibling& one : peer.key.siblings.all()) {
      if (!one.value || node.seen.covers(one.dot) || !rules_.overrules) continue;
      ExpiryMark mark = decode_mark(*one.value);
      overrule(mark, renewals_of(node.times, node.key), node.key, role);
      replace_mark(incoming.siblings, one.dot, mark);
    }
    const Cell before = node.key;
    merge_into(node.key, node.seen, std::move(incoming), peer.seen);
    apply_marks(node.key, &before);
    merge_into(node.times, node.seen, peer.times, peer.seen);
    node.seen.join(peer.seen);
    if (const ExpiryMark mark = combined_mark(node.key); mark.unsent) write_mark(at, mark);
    return true;
  }

  ExpiryModelRules rules_;
  std::vector<Node> nodes_;
  std::string steps_;
  std::int64_t now_ = 0, renewed_until_ = 0, continued_until_ = 0;
};

struct ExpirySearch {
  std::string broken, steps;
  std::size_t states = 0, converged = 0;
};

ExpirySearch explore_expiry(const ExpiryModelRules& rules) {
  ExpirySearch search;
  std::unordered_set<std::uint64_t> visited;
  std::deque<ExpiryModel> open{ExpiryModel(rules)};
  while (!open.empty() && search.broken.empty()) {
    const ExpiryModel state = std::move(open.front());
    open.pop_front();
    ++search.states;
    search.converged += state.is_converged() ? 1 : 0;
    search.broken = state.check();
    search.steps = state.steps();
    state.each_successor([&](ExpiryModel&& next) {
      if (visited.insert(next.fingerprint()).second) open.push_back(std::move(next));
    });
  }
  return search;
}

}  // namespace

TEST_CASE("expiry model: no interleaving destroys a renewal or revives a window") {
  const std::vector<ExpiryModelRules> by_size = {
      {.replicas = 3, .renewals = 2, .increments = 0, .last_time = 1},
      {.replicas = 2, .renewals = 2, .increments = 1, .last_time = 3},
      {.replicas = 3, .renewals = 1, .increments = 1, .last_time = 1},
      {.replicas = 3, .renewals = 1, .increments = 0, .last_time = 2},
  };
  for (const ExpiryModelRules& rules : by_size | std::views::take(capstan::test::share_of(10))) {
    CAPTURE(rules.replicas);
    const ExpirySearch search = explore_expiry(rules);
    MESSAGE(search.states, " states, ", search.converged, " of them converged");
    CAPTURE(search.steps);
    CHECK(search.broken == "");
    CHECK(search.converged > 10);
  }
}

TEST_CASE("expiry model: a renewal is lost if its writer accepts every mark") {
  CHECK(explore_expiry({.replicas = 2, .overrules = false}).broken == "renewal");
}

}  // namespace capstan::ap::test
