#include "ap/replica/young_changes.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::ap {

bool YoungChanges::add(Bucket bucket, const Dot& dot, ByteView key) {
  constexpr std::uint32_t kSizeMask = 0xffffff;
  CAPSTAN_ASSERT(!key.empty() && key.size() <= kSizeMask);
  Log& log = logs_[dot.actor];
  if (dot.sequence <= log.last) return false;
  log.last = dot.sequence;
  const std::uint64_t first = dot.sequence.value / kChunkDots * kChunkDots;
  if (log.chunks.empty() || log.chunks.back().first != first) {
    log.chunks.emplace_back().first = first;
    bytes_ += sizeof(Chunk);
  }
  Chunk& chunk = log.chunks.back();
  chunk.slots[dot.sequence.value - first] = {static_cast<std::uint32_t>(chunk.keys.size()),
                                             static_cast<std::uint32_t>(key.size()) & kSizeMask,
                                             bucket};
  chunk.keys += key;
  ++chunk.entries;
  ++size_;
  bytes_ += key.size();
  return true;
}

void YoungChanges::erase(Chunk& chunk, Slot& slot) {
  if (slot.size == 0) return;
  slot.size = 0;
  --chunk.entries;
  --size_;
}

bool YoungChanges::remove(const Dot& dot) {
  const auto log = logs_.find(dot.actor);
  if (log == logs_.end()) return false;
  std::deque<Chunk>& chunks = log->second.chunks;
  const std::uint64_t first = dot.sequence.value / kChunkDots * kChunkDots;
  if (chunks.empty() || first < chunks.front().first || first > chunks.back().first) return false;
  const std::uint64_t index = (first - chunks.front().first) / kChunkDots;  // if there is no gap
  Chunk& chunk = index < chunks.size() && chunks[index].first == first
                     ? chunks[index]
                     : *std::ranges::lower_bound(chunks, first, {}, &Chunk::first);
  if (chunk.first != first || chunk.slots[dot.sequence.value - first].size == 0) return false;
  erase(chunk, chunk.slots[dot.sequence.value - first]);
  return true;
}

void YoungChanges::exclude(const Dot& dot) {
  Sequence& last = logs_[dot.actor].last;
  last = std::max(last, dot.sequence);
}

void YoungChanges::pop_front(Log& log) {
  size_ -= log.chunks.front().entries;
  bytes_ -= sizeof(Chunk) + log.chunks.front().keys.size();
  log.chunks.pop_front();
}

void YoungChanges::trim(const VersionVector& stable) {
  for (auto& [actor, log] : logs_) {
    const std::uint64_t upto = stable.of(actor).value;
    while (!log.chunks.empty() && log.chunks.front().first <= upto) {
      Chunk& chunk = log.chunks.front();
      if (upto - chunk.first < kChunkDots - 1) {
        for (std::uint64_t i = 0; chunk.first + i <= upto; ++i) erase(chunk, chunk.slots[i]);
        if (chunk.entries > 0) break;
      }
      pop_front(log);
    }
  }
  std::erase_if(logs_, [&](const auto& at) {
    return at.second.chunks.empty() && at.second.last <= stable.of(at.first);
  });
}

void YoungChanges::evict(std::size_t bytes_max, const Visit& visit) {
  while (bytes_ > bytes_max) {
    auto& [actor, log] = *std::ranges::max_element(
        logs_, {}, [](const auto& entry) { return entry.second.chunks.size(); });
    const Chunk& chunk = log.chunks.front();
    for (std::uint64_t i = 0; i < kChunkDots; ++i) {
      const Slot& slot = chunk.slots[i];
      if (slot.size == 0) continue;
      visit(slot.bucket, {actor, {chunk.first + i}},
            ByteView(chunk.keys).substr(slot.offset, slot.size));
    }
    pop_front(log);
  }
}

std::uint64_t YoungChanges::count_missing(const VersionVector& seen) const {
  std::uint64_t count = 0;
  for (const auto& [actor, log] : logs_) {
    const std::uint64_t upto = seen.of(actor).value;
    for (const Chunk& chunk : log.chunks) {
      if (chunk.first > upto) {
        count += chunk.entries;
        continue;
      }
      for (std::uint64_t i = upto - chunk.first + 1; i < kChunkDots; ++i) {
        count += chunk.slots[i].size != 0 ? 1 : 0;
      }
    }
  }
  return count;
}

}  // namespace capstan::ap
