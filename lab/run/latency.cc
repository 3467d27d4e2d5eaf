#include "lab/run/latency.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace capstan::lab {

Latency::Latency(std::vector<Micros> samples) : sorted_(std::move(samples)) {
  std::ranges::sort(sorted_);
}

Micros Latency::at_permille(std::uint32_t permille) const {
  if (sorted_.empty()) return -1;
  const std::size_t rank = (sorted_.size() * permille + 999) / 1000;
  return sorted_[std::clamp<std::size_t>(rank, 1, sorted_.size()) - 1];
}

Micros Latency::mean() const {
  return sorted_.empty() ? -1 : std::reduce(sorted_.begin(), sorted_.end()) / std::ssize(sorted_);
}

void Latency::add(const Latency& other) {
  std::ranges::inplace_merge(
      sorted_, sorted_.insert(sorted_.end(), other.sorted_.begin(), other.sorted_.end()));
}

}  // namespace capstan::lab
