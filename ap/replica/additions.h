// Additions that this node has added to again since, to the same number.
//
// Of what a node adds to a number its cell holds the sum and the newest addition (crdt/counter.h).
// A reset takes away all that its maker had seen, so always the additions up to one, and that one
// is noted where it happens. Any other has the fate of the next:
//
//     +1 ──► +1 ──► +1 in the cell      merged, all three
//     +1 ──► +1 reset, +1 in the cell   the first two superseded
//
// So it is enough to keep how many writes later the next addition came, and a reset costs the same
// however much was added before.
//
// Cost  four bytes for each write of a stretch of 4,096 in which there is one.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "core/storage/table.h"
#include "core/util/types.h"
#include "crdt/dot.h"

namespace capstan::ap {

class Additions {
 public:
  // `next` is the next addition to the same number, of the same actor.
  void insert(const Dot& dot, const Dot& next);
  bool contains(const Dot& dot) const;
  void for_each(const std::function<void(const Dot&)>& visit) const;
  // From the newest to the oldest: lets go of those for which `gone` says so.
  void drop(const std::function<bool(const Dot& dot, const Dot& next)>& gone);
  // Too many: lets go of the oldest of the actor that has most, and names them.
  bool full() const;
  void drop_oldest(const std::function<void(const Dot&)>& visit);

  void load(const Table& table);
  // Puts what has changed into the table, to go with a checkpoint.
  void save(Table& table);

 private:
  using ChunkId = std::pair<Actor, std::uint64_t>;
  using Chunk = std::vector<std::uint32_t>;  // 0: none; else how many writes later the next came
  std::map<ChunkId, Chunk> chunks_;
  std::set<ChunkId> unsaved_;
};

}  // namespace capstan::ap
