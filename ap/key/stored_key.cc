// The rows of a key (notation and parts: ap/key/key_codec.cc and ap/key/key_pages.cc). The heads
// sort as their keys do, and apart from the pages.
//
//   'k', key                the root page, whose header ends with the head and the upkeep
//   'p', escaped key, page  any other page
//
//   upkeep = list of freed dots, v has a snapshot, [if so: lists of seen, cleared and hidden dots]
#include "ap/key/stored_key.h"

#include <utility>

#include "ap/wire/field_buffer.h"
#include "core/util/check.h"
#include "core/util/concat.h"

namespace capstan::ap {
namespace {

std::string page_prefix(ByteView key) {
  std::string prefix = "p";
  put_name(prefix, key);
  return prefix;
}

}  // namespace

StoredKey::StoredKey(Table& table, Space space, ByteView key, std::size_t page_bytes)
    : table_(table),
      space_(space),
      row_(concat("k", key)),
      cells_(table, {space, page_prefix(key), page_bytes}) {
  table.show(space, row_, [this](ByteView bytes) {
    KeyReader in = cells_.load(bytes);
    head_ = in.head();
    upkeep_ = in.upkeep();
    cells_.set_visible(head_.visible());
    CAPSTAN_ASSERT(in.done());  // the backend has verified the checksum
  });
}

Hash128 StoredKey::digest() const {
  const KeyView view(head_, cells_);
  const CellTally tally = cells_.tally(view.visible());
  if (tally.count == 0) return {};
  const FieldBuffer fields(tally.count, tally.hash, zigzag(view.deadline()), zigzag(view.lease()));
  return xxh3_128(concat(fields.bytes(), row_));
}

void StoredKey::save() {
  CAPSTAN_ASSERT(head_ != KeyHead() || cells_.summary().writes.empty());
  PageBuilder root = std::move(cells_).save(head_.visible());
  root.header().head(head_);
  root.header().upkeep(upkeep_);
  if (head_ != KeyHead()) return table_.put(space_, row_, root.finish());
  table_.erase(space_, row_);
}

}  // namespace capstan::ap
