// Shows the keys of a replica (ap/replica/key_store.h) as a read-only table of rows, for the code
// that moves data between stores or reports it. The table has the cells of ap/replica/cell.h and
// the sizes of the collections. It ignores the clock.
//
//   a visible write    is a register, or the live part of a counter
//   a deleted write    is a tombstone or a reset, under the dot of the key's last delete
//   an expired write   has a mark (ap/replica/expiry_mark.h), unless its expiry has become a
//   delete.
//                      The key's own row has one too.
//   a TTL or a marker  is a sibling of an expiry row (ap/replica/moment.h)
//
// Cost  a scan opens each key in its range once for each kind of row.
#pragma once

#include <memory>
#include <optional>

#include "ap/key/stored_key.h"
#include "ap/replica/cell.h"

namespace capstan::ap {

// nullopt: there is no such row.
std::optional<Cell> row_of(const StoredKey& key, ByteView element, const KeyCell& cell);

class RowView {
 public:
  // `source` must outlive the view.
  explicit RowView(const Table& source);
  ~RowView();
  RowView(const RowView&) = delete;
  RowView& operator=(const RowView&) = delete;

  // The source itself if it stores rows. The result is valid until the source changes.
  const Table& table();

 private:
  class Projection;

  const Table& source_;
  std::unique_ptr<Projection> projection_;
  std::optional<Table> table_;
  std::uint64_t changes_ = 0;  // of the source, when table_ was last emptied
};

}  // namespace capstan::ap
