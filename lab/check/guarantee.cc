#include "lab/check/guarantee.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "lab/check/causal.h"
#include "lab/check/positions.h"

namespace capstan::lab {
namespace {

Judged search_linearization(const History& registers, const LinearizableOptions& search) {
  LinearizableResult result = check_linearizable(registers, search);
  return {.verdict = result.verdict, .why = std::move(result.counterexample)};
}

Judged judge_committed_reads(const History& registers) {
  std::map<std::pair<std::string_view, std::string_view>, Micros> first_written;
  for (const Operation& op : registers) {
    if (!op.is_write() || op.outcome == Outcome::kFailed) continue;
    Micros& first = first_written.try_emplace({op.key, op.value}, op.start).first->second;
    first = std::min(first, op.start);
  }
  for (const Operation& op : registers) {
    if (!op.read) continue;
    const auto written = first_written.find({op.key, *op.read});
    if (written != first_written.end() && written->second <= op.end) continue;
    return {Verdict::kNo, {op}, "a read returned a value that no write had stored:"};
  }
  return {};
}

// A value identifies its write only on keys without deletes and repeated values.
Judged judge_causal_values(History registers, bool has_positions) {
  std::set<std::pair<std::string, std::string>> written;
  std::set<std::string> ambiguous;
  for (const Operation& op : registers) {
    if (!op.is_write() || op.outcome == Outcome::kFailed) continue;
    if (op.kind != OpKind::kPut || !written.emplace(op.key, op.value).second)
      ambiguous.insert(op.key);
  }
  std::erase_if(registers, [&](const Operation& op) { return ambiguous.contains(op.key); });
  if (registers.empty() || !causal_check_fits(registers)) {
    if (has_positions) return {};
    return {.verdict = Verdict::kUnknown,
            .why = registers.empty() ? "no key has unique values"
                                     : "the history has too many clients and operations"};
  }
  std::string why = check_causal(registers);
  return {.verdict = why.empty() ? Verdict::kYes : Verdict::kNo, .why = std::move(why)};
}

Judged judge_staleness(History history, std::optional<Micros> bound) {
  if (!bound) return {.verdict = Verdict::kUnknown, .why = "the staleness bound is unknown"};
  for (Operation& op : history) {
    if (!op.is_write()) op.start -= *bound;
  }
  Judged judged = judge_no_stale_read(history);
  if (judged.verdict == Verdict::kYes) return judged;
  judged.guilty.back().start += *bound;
  judged.why = "a read missed a write that was older than the staleness bound:";
  return judged;
}

Judged judge_session_order(const History& history) {
  std::map<std::uint32_t, History> sessions;
  for (const Operation& op : history) sessions[op.client].push_back(op);
  for (const auto& [client, session] : sessions) {
    if (Judged judged = judge_log_order(session); judged.verdict != Verdict::kYes) return judged;
  }
  return {};
}

}  // namespace

std::optional<ComparedLevel> parse_level(std::string_view name) {
  const auto* found = std::ranges::find(kComparedLevels, name);
  if (found == kComparedLevels.end()) return std::nullopt;
  return static_cast<ComparedLevel>(found - kComparedLevels.begin());
}

std::string guarantee_name(ComparedLevel level) {
  return std::array{"linearizable",
                    "linearizable writes, bounded staleness",
                    "linearizable writes, monotonic sessions",
                    "linearizable writes, committed reads",
                    "causally consistent, no stale read",
                    "causally consistent",
                    "causally consistent, bounded staleness",
                    "causally consistent across nodes",
                    "causally consistent"}[std::to_underlying(level)];
}

History register_operations(const History& history) {
  std::set<std::string_view> others;
  for (const Operation& op : history) {
    // Such a history has one type, and may omit the initial values.
    if (op.counts() || op.kind == OpKind::kInsert) return {};
    if (op.kind == OpKind::kUpdate) others.insert(op.key);
  }
  History registers;
  for (const Operation& op : history) {
    if (op.kind != OpKind::kQuery && !others.contains(op.key)) registers.push_back(op);
  }
  return registers;
}

Judged judge_guarantee(ComparedLevel level, const History& history,
                       const LinearizableOptions& search, std::optional<Micros> staleness) {
  History registers = register_operations(history);
  const bool has_positions = std::ranges::any_of(
      history, [](const Operation& op) { return op.acknowledged() && !op.seen.empty(); });
  if (!has_positions && std::ranges::none_of(registers, &Operation::acknowledged)) {
    return {.verdict = Verdict::kUnknown, .why = "no reply could be checked"};
  }
  Judged worst;
  const auto add = [&](Judged one) {
    if (worst.verdict != Verdict::kNo && one.verdict != Verdict::kYes) worst = std::move(one);
  };
  if (level == ComparedLevel::kCp || level == ComparedLevel::kApQuorum)
    add(judge_no_stale_read(history));
  if (level == ComparedLevel::kCpBounded || level == ComparedLevel::kApBounded)
    add(judge_staleness(history, staleness));
  if (level == ComparedLevel::kCpSession) add(judge_session_order(history));
  if (level == ComparedLevel::kCp) {
    add(judge_log_order(history));
    add(search_linearization(registers, search));
  } else if (level <= ComparedLevel::kCpLocal) {
    History writes = history;
    std::erase_if(writes, [](const Operation& op) { return !op.is_write(); });
    add(judge_committed_reads(registers));
    add(judge_log_order(writes));
    add(search_linearization(register_operations(writes), search));
  } else {
    add(judge_causal_positions(history));
    add(judge_causal_values(std::move(registers), has_positions));
  }
  return worst;
}

}  // namespace capstan::lab
