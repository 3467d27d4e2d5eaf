// The layout of cells and conflicts (notation: core/util/coding.h). ap/wire/packed.cc defines the
// shared parts.
//
// The `cell` sub-database maps keys to cells, and `conflict` maps be64 numbers to conflicts. A
// losing cell of the initial snapshot has the sequence 2 + (XXH3-64 of its key >> 12).
//
//   cell     = u8 flags (1 no live data, 2 counter, 4 no register, 8 register is a tombstone beside
//              another part, 16 siblings, 32 written once, 64 the siblings are the marks of
//              ap/replica/expiry_mark.cc), [unless flag 4: u64 HLC, dot],
//              [flag 2: counter], [flag 16: siblings], [unless flag 32: v create revision],
//              v mod revision, [unless flag 32: v version], rest value
//   conflict = u8 values retained, b key, b losing cell, b winning cell,
//              [cluster version 4, if copied: b name of the losing and b of the winning member]
//
// A losing register that had a TTL has one sibling, which holds its deadline.
//
// A digest is the wrapping sum of the XXH3-128 of each live cell. The hash covers the `b` key and
// the live parts: the register's u64 HLC, dot and value, then the counter, then the siblings.
#include "ap/replica/cell.h"

#include <algorithm>

#include "ap/replica/expiry_mark.h"
#include "ap/wire/field_buffer.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "crdt/key/key.h"
#include "datatypes/counter_text.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

// Of a cell's first byte.
constexpr std::uint8_t kNothingThere = 1;
constexpr std::uint8_t kHasCounter = 2;
constexpr std::uint8_t kNoRegister = 4;
constexpr std::uint8_t kRegisterGone = 8;  // beside another part
constexpr std::uint8_t kHasSiblings = 16;
constexpr std::uint8_t kWrittenOnce = 32;  // its version is 1, and it was created by that
constexpr std::uint8_t kMarked = 64;       // from cluster version 4
constexpr std::uint8_t kOtherParts = kHasCounter | kHasSiblings;

void put_tag(std::string& out, const LwwTag& tag) {
  const FieldBuffer fields(Fixed64{tag.stamp.value}, Fixed64{tag.dot.actor.node.value},
                           tag.dot.actor.incarnation, tag.dot.sequence.value);
  out.append(fields.bytes());
}

LwwTag read_tag(Reader& in) {
  LwwTag tag;
  tag.stamp.value = in.u64();
  tag.dot.actor.node.value = in.u64();
  tag.dot.actor.incarnation = static_cast<Incarnation>(in.varint());
  tag.dot.sequence.value = in.varint();
  return tag;
}

}  // namespace

std::string base_of(const Cell& cell) {
  return cell.has_register() && !cell.deletes ? cell.value : "0";
}

std::string text_of(const Cell& cell, ByteView name) {
  if (cell.marked) return text_of(without_marks(cell), name);
  if (cell.siblings.live())
    return *std::ranges::max(cell.siblings.all(), {}, &Sibling::value).value;
  if (!cell.counter.live()) return cell.value;
  if (!cell.has_register() && cell.counter.kind() != CounterKind::kScore) {
    return cell.counter.value().text();
  }
  return data::counter_text(base_of(cell), cell.counter.value(), cell.counter.kind(),
                            is_element(name) && has_order(name));
}

std::string encode_cell(const Cell& cell) {
  std::string out;
  out.reserve(48 + cell.value.size());
  put_cell(out, cell);
  return out;
}

void put_cell(std::string& out, const Cell& cell) {
  std::uint8_t flags = cell.live() ? 0 : kNothingThere;
  if (!cell.counter.empty()) flags |= kHasCounter;
  if (!cell.siblings.empty()) flags |= kHasSiblings;
  if ((flags & kOtherParts) != 0) {
    if (!cell.has_register()) flags |= kNoRegister;
    if (cell.deletes) flags |= kRegisterGone;
  }
  const bool once = cell.version == 1 && cell.create == cell.mod;
  if (once) flags |= kWrittenOnce;
  if (cell.marked) flags |= kMarked;
  put_u8(out, flags);
  if (!(flags & kNoRegister)) put_tag(out, cell.tag);
  if (flags & kHasCounter) put_counter(out, cell.counter);
  if (flags & kHasSiblings) put_siblings(out, cell.siblings);
  if (once) {
    put_varint(out, cell.mod.value);
  } else {
    out.append(FieldBuffer(cell.create.value, cell.mod.value, cell.version).bytes());
  }
  if (!cell.value.empty()) out.append(cell.value);
}

Cell decode_cell(ByteView bytes) {
  Cell cell;
  read_cell(bytes, cell);
  return cell;
}

void read_cell(ByteView bytes, Cell& cell) {
  Reader in(bytes);
  const std::uint8_t flags = in.u8();
  cell.deletes = (flags & (flags & kOtherParts ? kRegisterGone : kNothingThere)) != 0;
  if (!(flags & kNoRegister)) cell.tag = read_tag(in);
  if (flags & kHasCounter) cell.counter = read_counter(in);
  if (flags & kHasSiblings) cell.siblings = read_siblings(in);
  cell.marked = (flags & kMarked) != 0;
  if (cell.marked) cell.hidden = hidden_counts(cell.siblings);
  const bool once = (flags & kWrittenOnce) != 0;
  if (!once) cell.create.value = in.varint();
  cell.mod.value = in.varint();
  if (once) cell.create = cell.mod;
  cell.version = once ? 1 : in.varint();
  if (in.left() > 0) cell.value = std::string(in.raw(in.left()));
  CAPSTAN_ASSERT(in.ok());
}

std::optional<ByteView> register_value(ByteView bytes) {
  Reader in(bytes);
  const std::uint8_t flags = in.u8();
  if ((flags & ~kWrittenOnce) != 0) return std::nullopt;
  read_tag(in);
  for (int revisions = flags == kWrittenOnce ? 1 : 3; revisions > 0; --revisions) in.varint();
  CAPSTAN_ASSERT(in.ok());
  return in.raw(in.left());
}

bool is_tombstone(ByteView encoded_cell) {
  CAPSTAN_ASSERT(!encoded_cell.empty());
  return (static_cast<std::uint8_t>(encoded_cell.front()) & kNothingThere) != 0;
}

bool is_marked(ByteView encoded_cell) {
  CAPSTAN_ASSERT(!encoded_cell.empty());
  return (static_cast<std::uint8_t>(encoded_cell.front()) & kMarked) != 0;
}

std::size_t bytes_of(const KeyState& state) {
  constexpr std::size_t kPartBytes = 16;
  std::size_t bytes = kPartBytes * (state.head.writers().size() + state.head.ttls().size());
  for (const auto& [element, cell] : state.cells) {
    bytes += element.size() + kPartBytes * (1 + cell.slots.size());
    if (cell.reg.value) bytes += cell.reg.value->size();
  }
  return bytes;
}

Bucket bucket_of(ByteView key) { return bucket_of_hash(xxh3(key)); }

Hash128 hash_of(ByteView key, const Cell& cell) {
  if (cell.marked) return hash_of(key, without_marks(cell));
  thread_local std::string canonical;  // twice for each write on each node: its memory is kept
  canonical.clear();
  put_bytes(canonical, key);
  if (cell.has_register() && !cell.deletes) {
    put_tag(canonical, cell.tag);
    canonical.append(cell.value);
  }
  if (!cell.counter.empty() && std::ranges::all_of(cell.counter.slots(), &CounterSlot::live)) {
    put_counter(canonical, cell.counter);
  } else if (cell.counter.live()) {
    Counter live = cell.counter;
    live.drop([](const CounterSlot& slot) { return !slot.live(); });
    put_counter(canonical, live);
  }
  const auto has_value = [](const Sibling& one) { return one.value.has_value(); };
  if (!cell.siblings.empty() && std::ranges::all_of(cell.siblings.all(), has_value)) {
    put_siblings(canonical, cell.siblings);
  } else if (cell.siblings.live()) {
    Siblings live = cell.siblings;
    live.drop([](const Sibling& one) { return !one.value; });
    put_siblings(canonical, live);
  }
  return xxh3_128(canonical);
}

}  // namespace capstan::ap
