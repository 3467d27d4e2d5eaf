#include "lab/search/meetings.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "lab/search/interleavings.h"

namespace capstan::lab {
namespace {

struct SequenceSummary {
  std::string text = {};
  bool has_conflict = false;
};

// What distinguishes the run of two operations from other such runs.
SequenceSummary summary_of(const TrialOperation& first, const TrialOperation& second,
                           const TrialSpace& space) {
  SequenceSummary summary{std::to_string(behaviour_hash(first)) + ' ' +
                          std::to_string(behaviour_hash(second))};
  summary.text += first.user == second.user ? 'u' : '-';
  summary.text += space.node_for(first.user, 0) == space.node_for(second.user, 0) ? 'n' : '-';
  for (const Draw& a : first.draws) {
    for (const Draw& b : second.draws) summary.text += a.value == b.value ? '=' : '-';
  }
  for (const SentRequest& a : first.requests) {
    for (const SentRequest& b : second.requests) {
      const bool conflicts = requests_conflict(a, b);
      summary.has_conflict = summary.has_conflict || conflicts;
      summary.text += conflicts ? 'x' : '-';
    }
  }
  return summary;
}

// Another call of the same type only adds its inputs and its keys to a pair, but not its prelude.
bool adds_partner(const Call& call, const std::vector<Call>& calls) {
  const Call* widest = &call;
  for (const Call& other : calls) {
    const auto size = [](const Call& one) {
      return std::pair(one.keys.size(), std::ranges::count(one.keys, true, &Call::Key::is_written));
    };
    if (other.op.type == call.op.type &&
        (size(other) > size(*widest) || (size(other) == size(*widest) && &other < widest)))
      widest = &other;
  }
  return call.prelude.empty() || widest == &call;
}

std::vector<CallPair> candidates_of(const std::vector<Call>& calls, const TrialSpace& space) {
  std::vector<CallPair> all;
  for (const Call& anchor : calls) {
    std::vector<std::uint32_t> users{(anchor.op.user + 1) % space.users, anchor.op.user};
    // Only another user with the same home runs at the node of a pinned user.
    if (const std::uint32_t user = anchor.op.user;
        !space.moves_users && user + space.nodes < space.users)
      users.push_back(user + space.nodes);
    // The operation that enables a behaviour also races with it, as the last two parts of a whole
    // do.
    if (!anchor.prelude.empty()) {
      CallPair pair{
          {anchor.prelude.begin(), anchor.prelude.end() - 1}, anchor.prelude.back(), anchor.op};
      if (pair.other.user == pair.anchor.user) pair.other.user = users.front();
      all.push_back(std::move(pair));
    }
    for (const Call& other : calls) {
      if (!adds_partner(other, calls)) continue;
      if (space.types[anchor.op.type].is_query && space.types[other.op.type].is_query) continue;
      for (const std::uint32_t user : users)
        std::ranges::move(pair_calls(anchor, other, user, space), std::back_inserter(all));
    }
  }
  return all;
}

}  // namespace

std::vector<Meeting> find_meetings(const std::vector<Call>& calls, const PlanOptions& plan,
                                   const TrialSpace& space, const SearchRunner& run) {
  std::vector<Meeting> meetings;
  std::set<std::string> tried;
  std::set<std::pair<std::string, std::string>> known;
  for (CallPair& pair : candidates_of(calls, space)) {
    const auto in_turn = [&](const ChosenOperation& first, const ChosenOperation& second) {
      std::vector<ChosenOperation> operations = pair.prelude;
      operations.insert(operations.end(), {first, second});
      return sequence_of(operations, plan, space);
    };
    const auto summarize = [&](const SearchTrial& trial) {
      const std::optional<TrialRecord> record = run(trial);
      if (!record || record->operations.size() != pair.prelude.size() + 2) return SequenceSummary();
      return summary_of(record->operations.end()[-2], record->operations.back(), space);
    };
    const SearchTrial forward = in_turn(pair.anchor, pair.other);
    if (!tried.insert(trial_text(forward)).second) continue;
    const SequenceSummary a = summarize(forward), b = summarize(in_turn(pair.other, pair.anchor));
    if (!a.has_conflict && !b.has_conflict) continue;
    if (known.insert(std::minmax(a.text, b.text)).second)
      meetings.push_back({std::move(pair), a.text == b.text});
  }
  return meetings;
}

}  // namespace capstan::lab
