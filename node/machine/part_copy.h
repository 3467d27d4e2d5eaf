// What a node says of a part of a group that is to leave it, behind the fence. Nobody writes there
// any more, but to the rest of the group; so equal version vectors are not to be had, and not
// needed:
//
//   1  how far this node was when it had stopped writing there
//   2  once everybody has said that, and this node holds all of it: a digest of the rows
//
// From then on the rows stay as they are.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ap/engine/engine.h"
#include "core/api/keyspace.h"
#include "cp/engine/engine.h"
#include "crdt/version_vector.h"

namespace capstan::node {

class PartCopy {
 public:
  // Once a turn. nullopt: nothing yet.
  std::optional<CopyReport> advance(const KeyspaceRule& rule, const cp::Engine& log,
                                    const ap::Engine& group, MemberId self);
  // Is it in the middle of the rows?
  bool goes_on() const { return next_ && !next_->empty(); }

 private:
  void read_rows(const KeyspaceRule& rule, const cp::Engine& log, const ap::Engine& group);

  std::optional<VersionVector> stopped_;  // writing there, with this behind it
  std::optional<std::string> next_{""};   // the row to go on with; nullopt: all are read
  std::uint64_t digest_ = 0;
};

}  // namespace capstan::node
