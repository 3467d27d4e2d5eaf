// Lives that are over, under one name.
//
// Each start begins a new life, and an old one that wrote stays in every version vector:
// who asks whether its writes were seen must be told the truth for good. But what all members hold
// of such lives need not be said with every write. It makes a list, the same at every member, and
// its hash is its name. Beats carry the name; to who has said the same, a beat says it in the place
// of these entries, and once all have, a delta does.
#pragma once

#include <cstdint>
#include <deque>
#include <utility>

#include "core/storage/table.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

class PastLives {
 public:
  // Of the newest list; 0: there is none.
  std::uint64_t name() const { return name_; }
  // Also of the lists before, which messages on their way and the log may name; null: not known.
  const VersionVector* find(std::uint64_t name) const;
  // The list is so from now on. False: it was already.
  bool learn(VersionVector list);

  // The lists that find() knows, with their names. The newest comes last.
  const std::deque<std::pair<std::uint64_t, VersionVector>>& lists() const { return lists_; }

  void save(Table& table) const;
  void load(const Table& table);

 private:
  std::uint64_t name_ = 0;
  std::deque<std::pair<std::uint64_t, VersionVector>> lists_;  // the newest last
};

}  // namespace capstan::ap
