#include "core/storage/space_cursor.h"

#include <algorithm>

namespace capstan::lmdb {

SpaceCursor::SpaceCursor(const TxnReader& reader, Space space, Sources sources)
    : layout_(reader.layout()) {
  for (const RunInfo& run : reader.manifest().of(space)) {
    sources_.push_back(
        {std::make_unique<RunCursor>(reader.run(space, run.id)), {reader, space, run.id}});
  }
  if (sources == Sources::kRuns) return;
  sources_.push_back({std::make_unique<TreeCursor>(reader.txn(), reader.tree(space)),
                      {reader, space, RunInfo::kTree}});
}

int SpaceCursor::seek(Way way, ByteView bound) {
  way_ = way;
  reads_ahead_ = way == Way::kUp && layout_.exceeds_memory;
  queue_.clear();
  for (Source& source : sources_) {
    source.ahead.restart();
    const int moved = read_ahead(source, source.cursor->seek(way, bound));
    if (const int code = enqueue(source, moved); code != 0) return code;
  }
  return show();
}

int SpaceCursor::next() {
  if (queue_.empty()) return MDB_NOTFOUND;
  do {
    Source& source = *queue_.back();
    const int moved = read_ahead(source, source.cursor->next());
    // Adjacent keys often have the same source. If it stays first, no other has the previous key.
    if (moved == 0 && (queue_.size() == 1 || comes_later(queue_.end()[-2], &source))) break;
    queue_.pop_back();
    if (const int code = enqueue(source, moved); code != 0) return code;
  } while (!queue_.empty() && queue_.back()->cursor->key() == key());
  return show();
}

bool SpaceCursor::comes_later(const Source* a, const Source* b) const {
  const int order = a->cursor->key().compare(b->cursor->key());
  return order == 0 ? a > b : (order > 0) == (way_ == Way::kUp);
}

int SpaceCursor::read_ahead(Source& source, int code) const {
  const RecordCursor& cursor = *source.cursor;
  if (reads_ahead_ && code == 0) {
    source.ahead.advance(cursor.key(), cursor.key().size() + cursor.record().size());
  }
  return code;
}

int SpaceCursor::enqueue(Source& source, int code) {
  if (code != 0) return code == MDB_NOTFOUND ? 0 : code;
  const auto order = [this](const Source* a, const Source* b) { return comes_later(a, b); };
  queue_.insert(std::ranges::lower_bound(queue_, &source, order), &source);
  return 0;
}

int SpaceCursor::show() {
  if (queue_.empty()) return MDB_NOTFOUND;
  const RecordCursor& first = *queue_.back()->cursor;
  set(first.key(), first.record(), first.at_tombstone());
  return 0;
}

}  // namespace capstan::lmdb
