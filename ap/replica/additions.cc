#include "ap/replica/additions.h"

#include <algorithm>
#include <limits>
#include <string>

#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kChunkWrites = 4096;
constexpr std::size_t kAdditionChunksMax = 512;  // 8 MiB

// Of Space::kMeta: this, actor, u64 chunk; a varint for each write.
constexpr ByteView kAdditionsPrefix = "ap.a", kAdditionsEnd = "ap.b";

std::string row_of(const Actor& actor, std::uint64_t chunk) {
  std::string key(kAdditionsPrefix);
  put_actor(key, actor);
  put_u64_be(key, chunk);
  return key;
}

}  // namespace

void Additions::insert(const Dot& dot, const Dot& next) {
  CAPSTAN_ASSERT(dot.actor == next.actor && dot.sequence < next.sequence);
  const ChunkId id{dot.actor, dot.sequence.value / kChunkWrites};
  Chunk& chunk = chunks_[id];
  if (chunk.empty()) chunk.resize(kChunkWrites);
  constexpr std::uint64_t kFarthest = std::numeric_limits<std::uint32_t>::max();
  const std::uint64_t later = next.sequence.value - dot.sequence.value;
  chunk[dot.sequence.value % kChunkWrites] = static_cast<std::uint32_t>(std::min(later, kFarthest));
  if (unsaved_.empty() || *unsaved_.rbegin() != id) unsaved_.insert(id);
}

bool Additions::contains(const Dot& dot) const {
  const auto at = chunks_.find({dot.actor, dot.sequence.value / kChunkWrites});
  return at != chunks_.end() && at->second[dot.sequence.value % kChunkWrites] != 0;
}

void Additions::for_each(const std::function<void(const Dot&)>& visit) const {
  for (const auto& [id, chunk] : chunks_) {
    for (std::uint64_t i = 0; i < kChunkWrites; ++i) {
      if (chunk[i] != 0) visit({id.first, {id.second * kChunkWrites + i}});
    }
  }
}

void Additions::drop(const std::function<bool(const Dot& dot, const Dot& next)>& gone) {
  for (auto at = chunks_.end(); at != chunks_.begin();) {
    auto& [id, chunk] = *--at;
    bool any = false;
    for (std::uint64_t i = kChunkWrites; i-- > 0;) {
      if (chunk[i] == 0) continue;
      const Dot dot{id.first, {id.second * kChunkWrites + i}};
      if (!gone(dot, {id.first, {dot.sequence.value + chunk[i]}})) {
        any = true;
        continue;
      }
      chunk[i] = 0;
      unsaved_.insert(id);
    }
    if (!any) at = chunks_.erase(at);
  }
}

bool Additions::full() const { return chunks_.size() > kAdditionChunksMax; }

void Additions::drop_oldest(const std::function<void(const Dot&)>& visit) {
  std::map<Actor, std::size_t> sizes;
  for (const auto& [id, unused] : chunks_) ++sizes[id.first];
  const Actor largest =
      std::ranges::max_element(sizes, {}, [](const auto& each) { return each.second; })->first;
  const auto oldest = chunks_.lower_bound({largest, 0});
  for (std::uint64_t i = 0; i < kChunkWrites; ++i) {
    if (oldest->second[i] != 0) visit({largest, {oldest->first.second * kChunkWrites + i}});
  }
  unsaved_.insert(oldest->first);
  chunks_.erase(oldest);
}

void Additions::load(const Table& table) {
  table.scan(Space::kMeta, kAdditionsPrefix, kAdditionsEnd, [&](ByteView key, ByteView value) {
    Reader name(key.substr(kAdditionsPrefix.size()));
    const Actor actor = read_actor(name);
    Chunk& chunk = chunks_[{actor, name.u64_be()}];
    CAPSTAN_ASSERT(name.done());
    Reader in(value);
    for (std::uint64_t i = 0; i < kChunkWrites; ++i) {
      chunk.push_back(static_cast<std::uint32_t>(in.varint()));
    }
    CAPSTAN_ASSERT(in.done());
    return true;
  });
}

void Additions::save(Table& table) {
  for (const ChunkId& id : unsaved_) {
    const auto at = chunks_.find(id);
    if (at == chunks_.end()) {
      table.erase(Space::kMeta, row_of(id.first, id.second));
      continue;
    }
    std::string bytes;
    for (const std::uint32_t later : at->second) put_varint(bytes, later);
    table.put(Space::kMeta, row_of(id.first, id.second), std::move(bytes));
  }
  unsaved_.clear();
}

}  // namespace capstan::ap
