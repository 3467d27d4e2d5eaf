// The outlines of AP keys in a switch to CP mode without some members. An outline is what the other
// members had at the cutover, without values. The Raft log keeps it (cp/state/orphan_store.h), so
// that an excluded member can merge with it later (ap/engine/excluded_key.h).
//
// Invariant: a head or a cell without an outline has no TTL, no expiry and no increment, and the
// excluded members have all its writes.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/table.h"
#include "crdt/key/key.h"

namespace capstan::ap {

struct KeyOutline {
  // What decides which writes of a key are visible.
  struct Root {
    KeyHead head;
    KeyRegister string;
  };
  enum class Kind : char {
    kCutover = 'h',  // the root at the cutover
    kMerged = 'm',   // the root with those of the members that have reported
    kCell = 'c',     // a cell, and the root with which it was last reported
    kTtl = 't',      // the root with which the TTL was last reported
  };

  static std::string name_of(ByteView key, Kind kind, ByteView element = {});
  static KeyOutline decode(ByteView bytes);
  std::string encode() const;

  std::optional<Root> root = {};
  KeyCell cell = {};
  VersionVector saw = {};  // by the members that have reported it
  bool is_empty = false;   // at the cutover, so CP mode did not get the TTL of the head
};

// The log has an outline of this name if its outlines are those of keys, and not of rows.
std::string key_outlines_marker();
bool can_outline_keys(const Table& store);

// The outlines for a row of ap/replica/row_view.h, by name. The excluded members have `held`.
std::vector<std::pair<std::string, std::string>> key_outlines(const Table& store, ByteView row,
                                                              const VersionVector& held);

}  // namespace capstan::ap
