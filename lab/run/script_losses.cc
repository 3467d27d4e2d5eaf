#include "lab/run/script_losses.h"

#include <algorithm>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "datatypes/expiry.h"
#include "lab/check/positions.h"
#include "lab/run/workload_invariants.h"

namespace capstan::lab {
namespace {

// Finds the writes that may have stored a value. A script can write one value many times.
class ValueSources {
 public:
  explicit ValueSources(const WorkloadRun& run) : run_(run) {
    for (std::size_t i = 0; i < run.history.size(); ++i) {
      const Operation& op = run.history[i];
      if (op.kind == OpKind::kPut && op.outcome != Outcome::kFailed)
        puts_[{op.key, op.value}].push_back(i);
    }
  }

  // The IDs of the unknown writes, and of the latest write that `reader` had seen. A null reader
  // has seen all. The position of an AP write can include later writes, so it may have several
  // sources.
  std::vector<std::string> of(const std::string& key, const std::optional<std::string>& value,
                              const Operation* reader) {
    if (!value) return {};
    const Position seen = reader != nullptr ? parse_position(reader->seen).value() : Position();
    const std::vector<std::size_t>& puts = puts_[{key, *value}];
    std::vector<std::string> ids;
    const auto order = [&](std::size_t index) {
      return std::pair(run_.deployment.mode() == Mode::kCp ? run_.history[index].revision : 0,
                       index);
    };
    std::optional<std::size_t> latest;
    for (const std::size_t index : std::views::reverse(puts)) {
      const Operation& put = run_.history[index];
      if (&put == reader || (reader != nullptr && put.start > reader->end)) continue;
      if (!put.acknowledged() ||
          (reader != nullptr && reader->is_write() && put.end >= reader->start)) {
        ids.push_back(std::to_string(index));
      } else if ((!latest || order(index) > order(*latest)) &&
                 (reader == nullptr || includes_write(seen, put))) {
        latest = index;
      }
    }
    if (latest) ids.push_back(std::to_string(*latest));
    return ids;
  }

 private:
  const WorkloadRun& run_;
  std::map<std::pair<std::string, std::string>, std::vector<std::size_t>> puts_;  // by start
};

}  // namespace

Violations count_script_losses(const WorkloadRun& run) {
  ValueSources sources(run);
  WorkloadRun registers;
  for (const auto& [key, content] : run.final_state) {
    KeyContent& last = registers.final_state[key];
    for (const std::string& value : content.values) last.values = sources.of(key, value, nullptr);
  }
  for (const ExecutedOperation& op : run.operations) {
    std::map<std::string, const Operation*> reads;
    for (const std::size_t index : op.requests) {
      const Operation& request = run.history[index];
      if (request.kind == OpKind::kGet && request.acknowledged()) reads[request.key] = &request;
      if (request.kind != OpKind::kPut || request.outcome == Outcome::kFailed ||
          !run.final_state.contains(request.key))
        continue;
      const Operation* read = std::exchange(reads[request.key], nullptr);
      ExecutedOperation& write = registers.operations.emplace_back(op);
      write.id = std::to_string(index);
      write.planned.key = request.key;
      write.planned.action =
          read != nullptr ? WorkloadAction::kReadModifyWrite : WorkloadAction::kUpdate;
      write.completion = request.acknowledged() ? Completion::kAcknowledged : Completion::kUnknown;
      write.parents = read != nullptr ? sources.of(request.key, read->read, read)
                                      : sources.of(request.key, request.previous, &request);
    }
  }
  Violations lost =
      count_violations(InvariantRule::kNoLostUpdate, {.data = {Dataset()}}, 0, registers);
  std::set<std::string> losers;  // several nodes can log the same one
  for (const Conflict& one : run.conflicts) {
    const bool has_effect =
        one.loser_value != one.winner_value || one.loser_deletes != one.winner_deletes;
    if (has_effect && !is_expiry(one.key) && !run.final_state.contains(one.key))
      losers.insert(one.loser_id);
  }
  lost.operations += losers.size();
  return lost;
}

}  // namespace capstan::lab
