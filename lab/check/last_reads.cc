#include "lab/check/last_reads.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "lab/check/additions.h"
#include "lab/check/elements.h"

namespace capstan::lab {
namespace {

Judged undecided(std::string why) { return {.verdict = Verdict::kUnknown, .why = std::move(why)}; }
constexpr char kNobodyLooked[] = "no read started after the last write";

bool of_register(const Operation& op) {
  return op.kind == OpKind::kPut || op.kind == OpKind::kDelete;
}

// A register as a value that is put in place of another.
void as_elements(Operation& op) {
  if (op.kind == OpKind::kPut) op.kind = OpKind::kInsert;
  constexpr char kNoComma = '\x1f';  // there is one value, whatever is in it
  std::ranges::replace(op.value, ',', kNoComma);
  if (op.previous) std::ranges::replace(*op.previous, ',', kNoComma);
  if (op.read) std::ranges::replace(*op.read, ',', kNoComma);
}

// The last read of each key at each node that began after all writes, ordered by key.
History last_reads(const History& history) {
  Micros over = INT64_MIN;
  for (const Operation& op : history) {
    if (!op.is_write() || op.outcome == Outcome::kFailed) continue;
    over = std::max(over, op.end == Operation::kNever ? op.start : op.end);
  }
  std::map<std::pair<std::string, std::uint32_t>, const Operation*> last;
  for (const Operation& op : history) {
    if (op.is_write() || !op.acknowledged() || op.start <= over) continue;
    const Operation*& held = last[{op.key, op.node}];
    if (held == nullptr || held->start < op.start) held = &op;
  }
  History out;
  for (const auto& [where, read] : last) out.push_back(*read);
  return out;
}

}  // namespace

void add_last_reads(History& history, std::span<const FinalState> nodes) {
  Micros end = 0;
  std::uint32_t client = 0;
  std::set<std::string> keys;
  for (const Operation& op : history) {
    end = std::max(end, op.end == Operation::kNever ? op.start : op.end);
    client = std::max(client, op.client);
    keys.insert(op.key);
  }
  for (std::uint32_t node = 0; node < nodes.size(); ++node) {
    if (!nodes[node].told) continue;
    ++client;
    Micros at = end;
    for (const std::string& key : keys) {
      const auto stored = nodes[node].dump.find(key);
      Operation& read = history.emplace_back();
      read.client = client;
      read.node = node;
      read.key = key;
      read.start = ++at;
      read.end = ++at;
      read.outcome = Outcome::kOk;
      if (stored != nodes[node].dump.end()) read.read = stored->second.value;
    }
  }
}

Judged judge_convergence(const History& history) {
  const History reads = last_reads(history);
  if (reads.empty()) return undecided(kNobodyLooked);
  Judged judged{.verdict = Verdict::kUnknown, .why = "no key was read at two nodes"};
  std::set<std::string> differ;
  for (std::size_t i = 1; i < reads.size(); ++i) {
    const Operation &one = reads[i - 1], &other = reads[i];
    if (one.key != other.key) continue;
    if (judged.verdict == Verdict::kUnknown) judged = {};
    if (one.read == other.read || !differ.insert(one.key).second) continue;
    if (judged.guilty.empty()) judged.guilty = {one, other};
  }
  if (differ.empty()) return judged;
  judged.verdict = Verdict::kNo;
  judged.why = std::to_string(differ.size()) + " keys diverged; first example:";
  return judged;
}

Judged judge_accounts(const History& history) {
  const History reads = last_reads(history);
  if (reads.empty()) return undecided(kNobodyLooked);
  if (std::ranges::find(history, OpKind::kTake, &Operation::kind) != history.end()) {
    return undecided("the history does not record the initial values of bounded counters");
  }
  const bool registers =
      std::ranges::find(history, OpKind::kPut, &Operation::kind) != history.end();
  std::set<std::string> unclear;  // keys that somebody may have written without telling
  History writes;
  std::size_t unread = 0;  // writes of keys that nobody has looked at
  for (Operation op : history) {
    if (op.outcome == Outcome::kFailed) continue;
    if (std::ranges::find(reads, op.key, &Operation::key) == reads.end()) {
      unread += op.acknowledged() && (op.names_value() || op.counts()) ? 1 : 0;
      continue;
    }
    if (of_register(op) && !op.saw_previous) {
      if (op.acknowledged()) {
        return undecided("a write has no \"previous\" field: " + describe(op));
      }
      unclear.insert(op.key);
    }
    if (registers) as_elements(op);
    writes.push_back(std::move(op));
  }
  FinalState end;
  for (Operation read : reads) {
    if (registers) as_elements(read);
    if (read.read) end.dump.try_emplace(read.key, *read.read);
  }
  Accounts accounts = std::ranges::any_of(history, &Operation::counts)
                          ? settle_additions(Mode::kCp, writes, std::span(&end, 1))
                          : settle_elements(Mode::kCp, writes, std::span(&end, 1));
  const auto open = std::erase_if(accounts.unaccounted_writes,
                                  [&](const Operation& op) { return unclear.contains(op.key); });
  accounts.unaccounted -= open;
  Judged judged{.verdict = accounts.unaccounted > 0 ? Verdict::kNo
                           : open + unread > 0      ? Verdict::kUnknown
                                                    : accounts.verdict};
  judged.why = std::to_string(accounts.acknowledged) +
               " acknowledged writes: " + std::to_string(accounts.survived) + " survived, " +
               std::to_string(accounts.superseded) + " superseded, " +
               std::to_string(accounts.unaccounted) + " lost";
  if (open > 0) judged.why += ", " + std::to_string(open) + " undecided";
  if (unread > 0) judged.why += "; " + std::to_string(unread) + " more unchecked (no final read)";
  if (accounts.unaccounted_writes.empty()) return judged;
  const Operation& gone = accounts.unaccounted_writes.front();
  const auto original = std::ranges::find_if(history, [&](const Operation& op) {
    return op.key == gone.key && op.start == gone.start && op.client == gone.client;
  });
  judged.guilty = {*original, *std::ranges::find(reads, gone.key, &Operation::key)};
  judged.why += "; first lost write:";
  return judged;
}

}  // namespace capstan::lab
