#include "core/storage/erased_ranges.h"

#include <algorithm>

namespace capstan {
namespace {

constexpr std::size_t kErasedRangesMax = 16384;

}  // namespace

void ErasedRanges::add(Range range) {
  if (ends_.size() >= kErasedRangesMax) clear();
  auto at = ends_.lower_bound(range.from);
  for (; at != ends_.end() && at->second <= range.to; at = ends_.erase(at)) {
    if (at->second < range.from) range.from = at->second;
    if (at->first > range.to) range.to = at->first;
  }
  ends_.emplace_hint(at, std::move(range.to), std::move(range.from));
}

void ErasedRanges::exclude(ByteView key) {
  const auto at = ends_.upper_bound(key);
  if (at == ends_.end() || at->second > key) return;
  std::string from = std::exchange(at->second, std::string(key) + '\0');
  if (at->second == at->first) ends_.erase(at);
  if (from < key && ends_.size() < kErasedRangesMax) ends_.emplace(key, std::move(from));
}

std::optional<ErasedRanges::Range> ErasedRanges::find(ByteView key) const {
  const auto at = ends_.upper_bound(key);
  if (at == ends_.end() || at->second > key) return std::nullopt;
  return Range{at->second, at->first};
}

std::optional<ErasedRanges::Range> ErasedRanges::find_below(ByteView bound) const {
  const auto at = ends_.lower_bound(bound);
  if (at == ends_.end() || at->second >= bound) return std::nullopt;
  return Range{at->second, at->first};
}

std::optional<ErasedRanges::Range> ErasedRun::begin(ByteView bound, bool backwards) {
  bound_ = bound;
  backwards_ = backwards;
  return backwards ? ranges_.find_below(bound) : ranges_.find(bound);
}

bool ErasedRun::extend(ByteView key) {
  if (length_++ == 0) first_ = key;
  last_ = key;
  if (length_ % kLength == 0) known_ = ranges_.find(key);
  return !known_;
}

void ErasedRun::record() {
  ErasedRanges::Range range{std::string(std::min(first_, last_)),
                            std::string(std::max(first_, last_)) + '\0'};
  if (!bound_.empty()) (backwards_ ? range.to : range.from) = bound_;
  ranges_.add(std::move(range));
}

}  // namespace capstan
