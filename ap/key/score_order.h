// The members of an AP sorted set by score. A sort key is the score in 8 bytes and the member.
//
// A small set is sorted when it is read. A larger one has a counted tree in Space::kTally,
// behind 'z' and the escaped key. The tree is derived data, and follows the stored head.
//
// Invariant: after update(), the tree has exactly the sort keys of the visible members.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ap/key/stored_key.h"
#include "datatypes/counted_tree.h"

namespace capstan::ap {

CountedTree score_tree(ByteView key);
// In ascending order.
std::vector<std::string> sort_keys_of(const KeyPages& cells, const DotSpans& visible);

// Follows the changes of one open key.
class ScoreOrder {
 public:
  struct StoredHead {
    const DotSpans& visible;
    const VersionVector& seen;
  };

  // Call this for each changed cell of a key that has a tree.
  void replaced(const KeyPages::Replaced& old, const DotSpans& stored_visible);
  // Call this once, directly before the key is saved.
  void update(Table& table, StoredKey& key, StoredHead stored);

 private:
  std::map<std::string, std::optional<std::string>, std::less<>> replaced_;  // their old sort keys
};

}  // namespace capstan::ap
