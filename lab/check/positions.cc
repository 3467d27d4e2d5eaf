#include "lab/check/positions.h"

#include <algorithm>
#include <charconv>
#include <unordered_map>
#include <utility>

namespace capstan::lab {
namespace {

Position position_in(std::string_view text) { return parse_position(text).value_or(Position()); }

std::uint64_t sequence_in(const Position& position, std::string_view writer) {
  const auto at = position.find(writer);
  return at == position.end() ? 0 : at->second;
}

std::vector<const Operation*> positioned_by(const History& history, Micros Operation::* time) {
  std::vector<const Operation*> ops;
  for (const Operation& op : history) {
    if (op.acknowledged() && !op.seen.empty()) ops.push_back(&op);
  }
  std::ranges::stable_sort(ops, {}, time);
  return ops;
}

// Calls `ended` for each operation before it calls `started` for any that began after its end.
void in_real_time(const History& history, const auto& ended, const auto& started) {
  const std::vector<const Operation*> by_end = positioned_by(history, &Operation::end);
  auto next = by_end.begin();
  for (const Operation* op : positioned_by(history, &Operation::start)) {
    for (; next != by_end.end() && (*next)->end < op->start; ++next) ended(**next);
    started(*op);
  }
}

// The acknowledged writes. A crash can lose the others after a client has seen them.
class AcknowledgedWrites {
 public:
  void add(const Operation& op) {
    for (const auto& [writer, sequence] : position_in(op.wrote)) all_[writer][sequence] = &op;
  }
  // The last one of each writer that `op` has seen.
  std::vector<const Operation*> frontier(const Operation& op) const {
    std::vector<const Operation*> found;
    for (const auto& [writer, sequence] : position_in(op.seen)) {
      const auto writes = all_.find(writer);
      if (writes == all_.end()) continue;
      const auto next = writes->second.upper_bound(sequence);
      if (next != writes->second.begin()) found.push_back(std::prev(next)->second);
    }
    return found;
  }

 private:
  std::map<std::string_view, std::map<std::uint64_t, const Operation*>> all_;
};

}  // namespace

std::optional<Position> parse_position(std::string_view text) {
  Position position;
  while (!text.empty()) {
    const std::string_view entry = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(entry.size() + 1, text.size()));
    const std::size_t split = entry.rfind('=');
    if (split == std::string_view::npos) return std::nullopt;
    const auto [end, error] =
        std::from_chars(entry.begin() + split + 1, entry.end(), position[entry.substr(0, split)]);
    if (error != std::errc() || end != entry.end()) return std::nullopt;
  }
  return position;
}

bool includes_write(const Position& seen, const Operation& write) {
  return std::ranges::all_of(position_in(write.wrote), [&](const auto& dot) {
    return sequence_in(seen, dot.first) >= dot.second;
  });
}

std::vector<const Operation*> find_missed_writes(const History& history) {
  using LatestWrites = std::map<std::string_view, std::pair<std::uint64_t, const Operation*>>;
  std::map<std::string_view, LatestWrites> keys;
  std::vector<const Operation*> missed(history.size());
  const auto ended = [&](const Operation& op) {
    for (const auto& [writer, sequence] : position_in(op.wrote)) {
      auto& latest = keys[op.key][writer];
      if (sequence > latest.first) latest = {sequence, &op};
    }
  };
  in_real_time(history, ended, [&](const Operation& read) {
    if (read.is_write()) return;
    const Position seen = position_in(read.seen);
    for (auto at = keys.lower_bound(read.key);
         at != keys.end() && (at->first == read.key || at->first < read.value); ++at) {
      for (const auto& [writer, latest] : at->second) {
        if (sequence_in(seen, writer) >= latest.first) continue;
        missed[static_cast<std::size_t>(&read - history.data())] = latest.second;
      }
    }
  });
  return missed;
}

Judged judge_no_stale_read(const History& history) {
  const std::vector<const Operation*> missed = find_missed_writes(history);
  for (std::size_t i = 0; i < history.size(); ++i) {
    if (missed[i] == nullptr) continue;
    return {Verdict::kNo, {*missed[i], history[i]}, "a read missed an acknowledged write:"};
  }
  return {};
}

Judged judge_log_order(const History& history) {
  const auto revision = [](const Operation& op) {
    return sequence_in(position_in(op.seen), kLogWriter);
  };
  const Operation* newest = nullptr;
  Judged judged;
  const auto ended = [&](const Operation& op) {
    if (newest == nullptr || revision(op) > revision(*newest)) newest = &op;
  };
  in_real_time(history, ended, [&](const Operation& op) {
    if (newest == nullptr || !judged.guilty.empty() || revision(op) >= revision(*newest)) return;
    judged = {Verdict::kNo, {*newest, op}, "a later operation saw an older revision:"};
  });
  return judged;
}

Judged judge_causal_positions(const History& history) {
  const std::vector<const Operation*> ops = positioned_by(history, &Operation::start);
  AcknowledgedWrites writes;
  for (const Operation* op : ops) writes.add(*op);
  // The parts of one transaction have one start, and the same causes.
  std::map<std::uint32_t, const Operation*> last;  // by client
  std::unordered_map<const Operation*, std::vector<const Operation*>> causes;
  for (const Operation* op : ops) {
    const Operation* before = std::exchange(last[op->client], op);
    if (before == nullptr) continue;
    causes[op] = before->start == op->start ? causes[before] : writes.frontier(*before);
    if (before->start != op->start && !before->wrote.empty()) causes[op].push_back(before);
  }
  for (const Operation* op : ops) {
    const Position seen = position_in(op->seen);
    for (const Operation* cause : causes[op]) {
      if (includes_write(seen, *cause)) continue;
      return {Verdict::kNo, {*cause, *op}, "a client missed a write that it had made or seen:"};
    }
    for (const Operation* effect : writes.frontier(*op)) {
      for (const Operation* cause : causes[effect]) {
        if (includes_write(seen, *cause)) continue;
        return {Verdict::kNo, {*cause, *effect, *op}, "a client saw a write without its cause:"};
      }
    }
  }
  return {};
}

}  // namespace capstan::lab
