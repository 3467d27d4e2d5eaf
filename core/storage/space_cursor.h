// Presents the sorted runs and the tree of one space as one sequence of stored records.
//
// Each key appears once, with its newest record, which can be a tombstone. The transaction must not
// write while the cursor is in use. A cursor can seek again, which is cheaper than opening another.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "core/storage/lmdb_reader.h"

namespace capstan::lmdb {

class SpaceCursor final : public RecordCursor {
 public:
  enum class Sources : bool { kAll, kRuns };

  // `reader` must outlive the cursor, and must not move.
  SpaceCursor(const TxnReader& reader, Space space, Sources sources = Sources::kAll);

  int seek(Way way, ByteView bound) override;
  int next() override;

 private:
  struct Source {
    std::unique_ptr<RecordCursor> cursor;
    ReadAhead ahead;
  };

  bool comes_later(const Source* a, const Source* b) const;
  // These two take the result of a movement of the source. read_ahead() returns it.
  int read_ahead(Source& source, int code) const;
  int enqueue(Source& source, int code);
  int show();

  const Layout& layout_;
  std::vector<Source> sources_;  // newest first
  std::vector<Source*> queue_;   // the sources that have a record; the next one is last
  Way way_ = Way::kUp;
  bool reads_ahead_ = false;
};

}  // namespace capstan::lmdb
