#include "lab/search/interleavings.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {
namespace {

struct ScheduledRun {
  Schedule schedule = {};
  std::uint32_t first_count = 0, second_count = 0;                      // of requests
  std::vector<std::pair<std::uint32_t, std::uint32_t>> conflicts = {};  // see Schedule::precedes()

  bool stands_for(const Schedule& other) const {
    return schedule.first_stop != 0 && std::ranges::all_of(conflicts, [&](const auto& pair) {
             return schedule.precedes(pair.first, pair.second) ==
                    other.precedes(pair.first, pair.second);
           });
  }
};

ScheduledRun summarize(const Schedule& schedule, const RequestsOfPair& requests) {
  ScheduledRun run{schedule, static_cast<std::uint32_t>(requests.first.size()),
                   static_cast<std::uint32_t>(requests.second.size())};
  for (std::uint32_t a = 0; a < run.first_count; ++a) {
    for (std::uint32_t b = 0; b < run.second_count; ++b) {
      if (requests_conflict(requests.first[a], requests.second[b]))
        run.conflicts.emplace_back(a + 1, b + 1);
    }
  }
  return run;
}

}  // namespace

bool requests_conflict(const SentRequest& a, const SentRequest& b) {
  return std::ranges::find_first_of(a.accesses, b.accesses, &KeyAccess::conflicts_with) !=
         a.accesses.end();
}

std::uint64_t for_each_schedule(
    Reduction reduction, const std::function<std::optional<RequestsOfPair>(const Schedule&)>& run) {
  std::vector<ScheduledRun> runs;
  std::uint64_t skipped = 0;
  const auto visit = [&](const Schedule& schedule) -> std::optional<ScheduledRun> {
    for (const ScheduledRun& earlier : runs) {
      if (reduction == Reduction::kNone || !earlier.stands_for(schedule)) continue;
      ++skipped;
      return earlier;
    }
    const std::optional<RequestsOfPair> requests = run(schedule);
    if (!requests) return std::nullopt;
    return runs.emplace_back(summarize(schedule, *requests));
  };
  const std::optional<ScheduledRun> sequential = visit({});
  for (std::uint32_t first = 1; sequential && first < sequential->first_count; ++first) {
    const std::optional<ScheduledRun> nested = visit({first});
    if (!nested) break;
    for (std::uint32_t second = 1; second < nested->second_count; ++second) {
      if (!visit({first, second})) return skipped;
    }
  }
  return skipped;
}

}  // namespace capstan::lab
