// The older entries of the change index (ap/replica/change_index.h), in Space::kOrder. They take no
// memory, so a member can be absent for any number of writes.
//
//   'I'                                  the spans: for each, actor, v after, v last
//   'i', u8 bucket, actor, be64 sequence the entry: u8 is a tombstone, key
//
// Invariant: each actor has at most one span, and an entry is here exactly if a span has its dot. A
// row outside the spans is stable, and waits for trim().
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "ap/wire/message.h"
#include "core/storage/table.h"
#include "crdt/key/dot_spans.h"

namespace capstan::ap {

class StoredChanges {
 public:
  using Visit = std::function<void(Bucket, const Dot&, const std::string& key)>;

  explicit StoredChanges(Table& table) : table_(table) {}
  void load();

  bool empty() const { return spans_.empty(); }
  bool covers(const Dot& dot) const { return !spans_.empty() && spans_.contains(dot); }
  // The caller must then add all its entries that the wider spans cover.
  void widen(const DotSpans& by);
  void add(Bucket bucket, const Dot& dot, ByteView key, bool deletes);
  void remove(Bucket bucket, const Dot& dot);

  // The spans without `seen`.
  DotSpans beyond(const VersionVector& seen) const { return spans_.without(DotSpans(seen)); }
  // Visits the keys of the entries in `dots`, by actor and sequence.
  void scan(Bucket bucket, const DotSpans& dots, const std::function<void(ByteView)>& visit) const;
  // As ChangeIndex::trim().
  bool trim(const VersionVector& stable, std::size_t limit, const Visit& tombstone);

 private:
  void save();

  Table& table_;
  DotSpans spans_;
  std::string next_row_;  // of the pass that erases stable rows; empty: there is none
  bool needs_pass_ = false;
};

}  // namespace capstan::ap
