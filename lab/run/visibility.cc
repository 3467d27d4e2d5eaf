#include "lab/run/visibility.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace capstan::lab {
namespace {

// Truncates to one significant digit, and to a multiple of 100 us.
VisibilityBucket bucket_around(Micros age) {
  Micros width = 100;
  while (age / 10 >= width) width *= 10;
  const Micros from = age / width * width;
  return {.from = from, .to = from + width};
}

}  // namespace

Visibility measure_visibility(const History& history, const std::vector<bool>& stale,
                              const std::function<bool(const Operation&)>& included) {
  using Acknowledgement = std::pair<Micros, std::uint32_t>;  // time and node
  std::unordered_map<std::string_view, std::vector<Acknowledgement>> writes;
  for (const Operation& op : history) {
    if (op.is_write() && op.acknowledged()) writes[op.key].emplace_back(op.end, op.node);
  }
  for (auto& [key, times] : writes) std::ranges::sort(times);

  Visibility result;
  std::map<Micros, VisibilityBucket> buckets;
  for (std::size_t i = 0; i < history.size(); ++i) {
    const Operation& read = history[i];
    if (read.is_write() || !read.acknowledged() || !included(read)) continue;
    const std::vector<Acknowledgement>& times = writes[read.key];
    const auto next = std::ranges::lower_bound(times, Acknowledgement{read.start, 0});
    if (next == times.begin() || std::prev(next)->second == read.node) continue;
    const Micros age = read.start - std::prev(next)->first;
    const VisibilityBucket empty = bucket_around(age);
    VisibilityBucket& bucket = buckets.try_emplace(empty.from, empty).first->second;
    ++bucket.reads;
    if (!stale[i]) continue;
    ++bucket.stale;
    result.stale_until = std::max(result.stale_until, age);
  }
  for (const auto& [from, bucket] : buckets) result.buckets.push_back(bucket);
  return result;
}

}  // namespace capstan::lab
