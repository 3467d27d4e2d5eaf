#include "ap/replica/delta_buffer.h"

#include <algorithm>
#include <utility>

#include "ap/wire/packed.h"
#include "core/util/check.h"

namespace capstan::ap {

void DeltaBuffer::add(MemberId from, Delta delta) {
  CAPSTAN_ASSERT(waiting_.empty() == (bytes_ == 0));
  if (!delta.packed) delta.packed = shared_bytes(pack_delta(delta));
  if (bytes_ + cost(delta) > kBytesMax) return;
  const auto [at, fresh] = waiting_[delta.origin].try_emplace(delta.first);
  if (!fresh) return;
  bytes_ += cost(delta);
  at->second = {std::move(delta), from, ticks_};
}

void DeltaBuffer::drop_if(const std::function<bool(MemberId, const Actor&)>& unwanted) {
  for (auto& [origin, queue] : waiting_) {
    std::erase_if(queue, [&](const auto& at) {
      if (!unwanted(at.second.from, at.second.delta.origin)) return false;
      bytes_ -= cost(at.second.delta);
      return true;
    });
  }
  std::erase_if(waiting_, [](const auto& at) { return at.second.empty(); });
}

std::vector<MemberId> DeltaBuffer::overdue_senders(const IsExpected& is_expected) const {
  constexpr std::uint64_t kWaitTicksMax = 3;
  std::vector<MemberId> senders;
  for (const auto& [origin, queue] : waiting_) {
    const Entry& first = queue.begin()->second;
    if (ticks_ - first.tick <= kWaitTicksMax) continue;
    VersionVector needed = first.delta.deps;
    needed.raise(origin, {first.delta.first.value - 1});
    if (!is_expected(needed, ticks_ - first.tick)) senders.push_back(first.from);
  }
  return senders;
}

DeltaBuffer::Reach DeltaBuffer::reach(const Actor& origin, Sequence held) const {
  const auto queue = waiting_.find(origin);
  if (queue == waiting_.end()) return {held};
  for (const auto& [first, entry] : queue->second) {
    if (first > next(held)) return {held, true};
    held = std::max(held, entry.delta.last);
  }
  return {held};
}

}  // namespace capstan::ap
