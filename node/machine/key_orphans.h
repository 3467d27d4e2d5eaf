// Finds the orphans of an excluded member, if the log has outlines of keys. It reports what an AP
// merge would change (ap/engine/excluded_key.h), and leaves to an operator what a client may have
// deleted since the switch.
//
// Invariant: the TTL of a key follows its elements, as cp/state/orphan_expiry.h requires.
#pragma once

#include <functional>
#include <string>

#include "ap/engine/excluded_key.h"
#include "node/machine/orphan_step.h"

namespace capstan::node {

class KeyOrphans {
 public:
  struct Sources {
    const cp::Keyspaces& log;
    const KeyspaceRule& rule;
    const Table& store;  // of the excluded member
    const Table& rows;   // the same, through ap/replica/row_view.h
    const ap::ExcludedKey::Context& merge;
    // Whether the key has moved to an inner keyspace. No client has deleted it then.
    std::function<bool(ByteView key)> has_moved;
  };

  // Continues after the previous step. Returns true at the end.
  bool fill(const Sources& from, OrphanStep& step);

 private:
  bool add_key(const Sources& from, const ap::StoredKey& key, OrphanStep& step);

  std::string next_key_, next_element_;
};

}  // namespace capstan::node
