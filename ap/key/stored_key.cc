// The head row of a key is its root page (notation and parts: ap/wire/key_codec.cc and
// ap/key/key_pages.cc). The header of that page ends with the head, the upkeep and the notes.
//
//   notes  = v flags (1 score tree, 2 awaits a time, 4 awaits a write, 8 hidden values,
//            16 awaits the first member, 32 old rows, 64 string, 128 scheduled, 256 awaits an
//            original, 512 awaits a sync), v revision of the last change, [flag 64: v that minus
//            the mod revision, v that minus the create revision, v version], [flag 128: zigzag v
//            first deadline minus the scheduled time], u8 has dropped parts
#include "ap/key/stored_key.h"

#include <array>
#include <utility>

#include "ap/wire/field_buffer.h"
#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "core/util/concat.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kNotesString = 64, kNotesScheduled = 128, kNotesAwaitsOriginal = 256,
                        kNotesAwaitsSync = 512;
constexpr std::array kNotesFlags{&KeyNotes::has_score_tree,      &KeyNotes::awaits_time,
                                 &KeyNotes::awaits_write,        &KeyNotes::has_hidden_values,
                                 &KeyNotes::awaits_first_member, &KeyNotes::has_old_rows};

// The difference wraps around.
std::uint64_t first_deadline(const KeyHead& head) {
  return head.ttls().empty() ? 0 : static_cast<std::uint64_t>(head.ttls().front().deadline);
}

}  // namespace

bool row_has_dropped_parts(ByteView head_row) { return header_of_page(head_row).back() != 0; }

Hash128 digest_of_row(ByteView name, ByteView row) {
  if (!name.starts_with(kHeadPrefix)) return {};
  thread_local const MemoryBase nothing;
  thread_local const Table no_pages(nothing);
  const StoredKey key(KeyRows(no_pages), name.substr(kHeadPrefix.size()), row);
  return key.notes().has_old_rows ? Hash128() : key.digest();
}

StoredKey::StoredKey(KeyRows rows, ByteView key, std::size_t page_bytes)
    : rows_(std::move(rows)), row_(concat(kHeadPrefix, key)), cells_({rows_, name(), page_bytes}) {
  rows_.show(row_, [this](ByteView bytes) { load(bytes); });
}

StoredKey::StoredKey(KeyRows rows, ByteView key, ByteView head_row)
    : rows_(std::move(rows)), row_(concat(kHeadPrefix, key)), cells_({rows_, name(), kPageBytes}) {
  load(head_row);
}

void StoredKey::load(ByteView head_row) {
  const PageView root(head_row);
  KeyReader in = cells_.load(root);
  head_ = in.head();
  in.upkeep(upkeep_);
  const std::uint64_t flags = in.number();
  for (std::size_t bit = 0; flags % kNotesString >> bit != 0; ++bit) {
    notes_.*kNotesFlags[bit] = (flags >> bit & 1) != 0;
  }
  notes_.awaits_original = (flags & kNotesAwaitsOriginal) != 0;
  notes_.awaits_sync = (flags & kNotesAwaitsSync) != 0;
  notes_.changed = {in.number()};
  if ((flags & kNotesString) != 0) {
    notes_.mod = {notes_.changed.value - in.number()};
    notes_.create = {notes_.changed.value - in.number()};
    notes_.version = in.number();
  }
  if ((flags & kNotesScheduled) != 0) {
    notes_.scheduled = static_cast<std::int64_t>(first_deadline(head_) -
                                                 static_cast<std::uint64_t>(unzigzag(in.number())));
  }
  in.number();
  cells_.set_visible(head_.visible());
  CAPSTAN_ASSERT(in.done());  // the backend has verified the checksum
}

Hash128 StoredKey::digest(const CellTally& visible) const {
  if (visible.count == 0) return {};
  std::uint64_t hash = visible.hash;
  for (const KeyTtl& ttl : head_.ttls()) {
    const FieldBuffer fields(Fixed64{ttl.dot.actor.node.value}, Fixed64{ttl.dot.actor.incarnation},
                             Fixed64{ttl.dot.sequence.value}, Fixed64{zigzag(ttl.deadline)},
                             Fixed64{zigzag(ttl.lease)});
    hash = xxh3(fields.bytes(), hash);
  }
  return xxh3_128(FieldBuffer(Fixed64{hash}, Fixed64{name_hash()}, visible.count).bytes());
}

void StoredKey::save() {
  CAPSTAN_ASSERT(!is_empty() || cells_.summary().writes.empty());
  PageBuilder root = std::move(cells_).save(head_.visible());
  if (is_empty()) return rows_.erase(row_);
  KeyWriter out = root.header();
  out.head(head_);
  out.upkeep(upkeep_);
  std::uint64_t flags = notes_.version > 0 ? kNotesString : 0;
  if (notes_.scheduled != KeyTtl::kNoDeadline) flags |= kNotesScheduled;
  if (notes_.awaits_original) flags |= kNotesAwaitsOriginal;
  if (notes_.awaits_sync) flags |= kNotesAwaitsSync;
  for (std::size_t bit = 0; bit < kNotesFlags.size(); ++bit) {
    if (notes_.*kNotesFlags[bit]) flags |= std::uint64_t{1} << bit;
  }
  out.number(flags);
  out.number(notes_.changed.value);
  if (notes_.version > 0) {
    out.number(notes_.changed.value - notes_.mod.value);
    out.number(notes_.changed.value - notes_.create.value);
    out.number(notes_.version);
  }
  if ((flags & kNotesScheduled) != 0) {
    const std::uint64_t lead = first_deadline(head_) - static_cast<std::uint64_t>(notes_.scheduled);
    out.number(zigzag(static_cast<std::int64_t>(lead)));
  }
  out.number(has_dropped_parts(head_, upkeep_) ? 1 : 0);
  rows_.put(row_, root.finish());
}

}  // namespace capstan::ap
