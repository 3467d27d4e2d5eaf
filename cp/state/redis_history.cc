// The row of Space::kMeta (notation: core/util/coding.h). A range holds the beginnings of keys.
//
//   "cp/redis-history"   u8 1, v released revision, v total bytes, v released bytes,
//                        list(b first, b last, v revision)
#include "cp/state/redis_history.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/fields.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr ByteView kRedisHistoryKey = "cp/redis-history";
constexpr std::uint8_t kRedisHistoryFormat = 1;

ByteView beginning_of(ByteView key) {
  constexpr std::size_t kBeginningBytes = 96;
  return key.substr(0, kBeginningBytes);
}

constexpr auto kAsHistoryRange = [](auto io, auto& range) {
  io.bytes(range.last);
  io.varint(range.revision);
};

}  // namespace

void RedisHistory::load(const Table& table) {
  *this = {};
  const auto row = table.get(Space::kMeta, kRedisHistoryKey);
  if (!row) return;
  Reader in(*row);
  Fields(in).constant(kRedisHistoryFormat);
  released_ = {in.varint()};
  total_bytes_ = in.varint();
  released_bytes_ = in.varint();
  Fields(in).map(ranges_, kAsBytes, kAsHistoryRange);
  CAPSTAN_ASSERT(in.done());
}

void RedisHistory::save(Table& table) {
  if (!std::exchange(is_changed_, false)) return;
  std::string row;
  put_u8(row, kRedisHistoryFormat);
  for (const std::uint64_t number : {released_.value, total_bytes_, released_bytes_}) {
    put_varint(row, number);
  }
  Fields(row).map(ranges_, kAsBytes, kAsHistoryRange);
  table.put(Space::kMeta, kRedisHistoryKey, row);
}

void RedisHistory::add(ByteView key, std::size_t bytes) {
  put_bytes(pending_keys_, beginning_of(key));
  pending_bytes_ += bytes;
}

void RedisHistory::commit(Revision revision) {
  if (pending_keys_.empty()) return;
  for (Reader in(pending_keys_); !in.done();) {
    const ByteView key = in.bytes();
    const auto after = ranges_.upper_bound(key);
    if (after != ranges_.begin() && key <= std::prev(after)->second.last) {
      std::prev(after)->second.revision = revision;
      continue;
    }
    ranges_.emplace_hint(after, key, Range{std::string(key), revision});
    if (ranges_.size() > kRangesMax) merge_ranges();
  }
  total_bytes_ += pending_bytes_;
  is_changed_ = true;
  roll_back();
}

void RedisHistory::roll_back() {
  constexpr std::size_t kKeptBytesMax = 4096;
  pending_keys_.clear();
  if (pending_keys_.capacity() > kKeptBytesMax) pending_keys_.shrink_to_fit();
  pending_bytes_ = 0;
}

// It closes half of the gaps at once, so that a write has a constant cost on average.
void RedisHistory::merge_ranges() {
  struct Gap {
    std::ptrdiff_t common_bytes;
    decltype(ranges_)::iterator after;
  };
  std::vector<Gap> gaps;
  for (auto at = std::next(ranges_.begin()); at != ranges_.end(); ++at) {
    const std::string& before = std::prev(at)->second.last;
    gaps.push_back({std::ranges::mismatch(before, at->first).in1 - before.begin(), at});
  }
  std::ranges::stable_sort(gaps, std::greater(), &Gap::common_bytes);
  gaps.resize(gaps.size() / 2);
  for (const Gap& gap : gaps) {
    Range& before = std::prev(gap.after)->second;
    before.last = std::move(gap.after->second.last);
    before.revision = std::max(before.revision, gap.after->second.revision);
    ranges_.erase(gap.after);
  }
}

void RedisHistory::release(Revision revision, std::uint64_t bytes) {
  CAPSTAN_ASSERT(revision > released_);
  released_ = revision;
  released_bytes_ = std::min(bytes, total_bytes_);
  is_changed_ = true;
}

Revision RedisHistory::begins(const KeyBounds& keys, Revision target) const {
  if (Mutants::on(Mutant::kFreedHistoryRead)) return {};
  const ByteView first = beginning_of(keys.from);
  auto at = ranges_.upper_bound(first);
  if (at != ranges_.begin() && first <= std::prev(at)->second.last) --at;
  Revision latest;
  for (; at != ranges_.end() && latest < target; ++at) {
    if (keys.single ? at->first > first : !keys.to.empty() && at->first >= keys.to) break;
    latest = std::max(latest, at->second.revision);
  }
  return std::min(latest, target);
}

}  // namespace capstan::cp
