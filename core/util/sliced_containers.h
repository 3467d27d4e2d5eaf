// Operations on large vectors and strings that report their work to the running job
// (core/util/sliced_task.h). Their results do not depend on where the slices end, or on whether a
// job runs.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "core/util/sliced_task.h"

namespace capstan {

// Encoding or copying so many bytes is one unit of work.
inline constexpr std::size_t kBytesPerWork = 64;

// Collects a vector of unknown length. A vector that grows moves all its elements in one step, and
// the visitor of a scan cannot be suspended. Only take() may suspend the job.
template <class T>
class VectorBuilder {
 public:
  template <class... Item>
  T& emplace_back(Item&&... item) {
    if (last_.size() == kChunkItems) [[unlikely]] {
      full_.emplace_back().swap(last_);
      last_.reserve(kChunkItems);
    }
    return last_.emplace_back(std::forward<Item>(item)...);
  }
  T& push_back(T&& item) { return emplace_back(std::move(item)); }
  std::size_t size() const { return full_.size() * kChunkItems + last_.size(); }
  std::vector<T> take() { return full_.empty() ? std::move(last_) : join(); }

 private:
  static constexpr std::size_t kChunkItems = SlicedTask::kSliceWork;

  [[gnu::noinline]] std::vector<T> join() {
    std::vector<T> all;
    all.reserve(size());
    full_.emplace_back().swap(last_);
    for (std::vector<T>& chunk : std::exchange(full_, {})) {
      for (T& item : std::exchange(chunk, {})) all.push_back(std::move(item));
      SlicedTask::count_work(kChunkItems);
    }
    return all;
  }

  std::vector<std::vector<T>> full_;
  std::vector<T> last_;
};

// Sorts positions first, because std::stable_sort moves long runs of items without a comparison.
template <class T, class Less>
[[gnu::noinline]] void stable_sort_in_slices(std::vector<T>& items, Less less) {
  constexpr std::size_t kComparisonsPerWork = 8;
  std::vector<std::size_t> source(items.size());
  for (std::size_t i = 0; i < source.size(); ++i) source[i] = i;
  std::size_t comparisons = 0;
  std::ranges::stable_sort(source, [&](std::size_t a, std::size_t b) {
    if (++comparisons % kComparisonsPerWork == 0) SlicedTask::count_work();
    return less(items[a], items[b]);
  });
  for (std::size_t start = 0; start < items.size(); ++start) {
    if (source[start] == start) continue;
    T first = std::move(items[start]);
    std::size_t at = start;
    for (; source[at] != start; at = std::exchange(source[at], at)) {
      items[at] = std::move(items[source[at]]);
      SlicedTask::count_work();
    }
    items[at] = std::move(first);
    source[at] = at;
  }
}

// Makes room to append `more` bytes.
inline void grow_in_slices(std::string& text, std::size_t more) {
  constexpr std::size_t kSliceBytes = SlicedTask::kSliceWork * kBytesPerWork;
  if (text.size() + more <= text.capacity()) return;
  std::string larger;
  larger.reserve(std::max(text.size() + more, text.capacity() / 2 * 3));
  while (text.size() - larger.size() > kSliceBytes) {
    larger.append(text, larger.size(), kSliceBytes);
    SlicedTask::count_work(SlicedTask::kSliceWork);
  }
  text.swap(larger.append(text, larger.size()));
}

}  // namespace capstan
