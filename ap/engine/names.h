// Names for people: which member a disk is, and how a dot, a vector and a digest are written.
//
// A node id is drawn by a disk, a member is a place in the list; beats bring the two together, and
// what was learned is kept with the checkpoints, so that a write of a disk that is long gone still
// carries its member's name.
#pragma once

#include <map>
#include <string>

#include "ap/wire/group.h"
#include "ap/wire/loss.h"
#include "core/storage/table.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

class Names {
 public:
  explicit Names(Table& table) : table_(table) {}
  Names(const Names&) = delete;
  Names& operator=(const Names&) = delete;

  void load();
  void save();
  void learn(NodeId node, MemberId member);
  // Removed members keep theirs: their writes are still here.
  void learn(const Group& group);

  // The member's name; 16 hex digits for one that is not in the list.
  std::string member(MemberId id) const;
  // NAME:INCARNATION:SEQUENCE; the node's hex digits where its member is not known.
  std::string id(const Dot& dot) const;
  // "n1:1=17 n2:1=9", by node id: equal vectors have equal texts wherever the names are known.
  std::string text(const VersionVector& vector) const;
  // Stores the known names in an entry, for a reader that may not know them.
  void annotate(Loss& loss) const;
  static std::string hex(std::uint64_t value);

 private:
  std::string node(NodeId id) const;
  Table& table_;
  std::map<NodeId, MemberId> members_;
  std::map<MemberId, std::string> names_;
  bool unsaved_ = false;
};

}  // namespace capstan::ap
