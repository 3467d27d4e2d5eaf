// The layout of an AP key (notation: core/util/coding.h). A list is a v count and its entries. A
// position that cannot exceed `last` is stored as v (last - position).
//
//   context  = u64 HLC, list of actors as in ap/wire/packed.cc
//   message  = context, state
//   state    = u8 flags (1 whole, 2 part, 4 string), [flag 2: b first element, b end], [flag 4:
//              cell], head, cells
//   actor    = v position in the list of actors
//   dot      = v sequence, [unless 0: actor]
//   spans    = list of (dot of the last write, position before the first)
//   head     = list of (dot of the last write, u8 flags (1 to 16), cleared, [flag 1: expired],
//              [flag 2: counted], [flag 4: repaired], [flag 8: deleted], [flag 16: converted],
//              [flags 32 and 64, which hold the mark: marked]),
//              list of TTLs
//   TTL      = dot, zigzag v deadline, u8 flags (1 lease, 2 its dot is that of the string, 4 other
//              string, 8 it holds other than the undeleted writes, 16 unverified expiry), [flag 1:
//              zigzag v lease], [flag 4: dot], [flag 8: spans], [flag 16: list of expired dots]
//   upkeep   = u8 flags (1 to 8), [flag 1: list of freed dots], [flag 2: list of reserved dots],
//              [flag 8: spans of the reserved values], [flag 4: lists of the seen, cleared and
//              hidden dots of the snapshot]
//   summary  = u8 flags (1 not all writes are live, 2 tombstones), spans of the writes, [flag 1:
//              live spans], [flag 2: spans]
//   cells    = list of (b element, cell)
//   cell     = u8 flags (1 register, 2 tombstone, 4 value, 8 is its own origin, 16 other origin,
//              32 slots), [flag 1: zigzag v HLC difference, dot], [flag 16: dot], [flag 4: b
//              value], [flag 32: list of slots]
//   slot     = dot of the last increment, begun, u8 flags (1 all removed, 2 partly removed, 4 no
//              integer, 8 totals), [flag 2: removed], [flag 4: u8 kind, kind_at],
//              [flag 8: list of (position, amount)]
//   amount   = v 0 and zigzag v integer, or b decimal text
#include "ap/wire/key_codec.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

#include "ap/wire/packed.h"
#include "ap/wire/packed_parts.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

struct CellFlag {
  static constexpr std::uint8_t kRegister = 1, kTombstone = 2, kValue = 4, kOwnOrigin = 8,
                                kOtherOrigin = 16, kSlots = 32, kAll = 63;
};
struct SlotFlag {
  static constexpr std::uint8_t kAllRemoved = 1, kPartlyRemoved = 2, kKind = 4, kTotals = 8,
                                kAll = 15;
};

struct TtlFlag {
  static constexpr unsigned kLease = 1, kOwnString = 2, kOtherString = 4, kHeld = 8, kExpires = 16,
                            kAll = 31;
};
struct SummaryFlag {
  static constexpr unsigned kLive = 1, kTombstones = 2, kAll = 3;
};
struct UpkeepFlag {
  static constexpr unsigned kFreed = 1, kReserved = 2, kSnapshot = 4, kValues = 8, kAll = 15;
};
struct StateFlag {
  static constexpr std::uint8_t kWhole = 1, kPart = 2, kString = 4, kAll = 7;
};

bool strictly_ascends(const auto& range, const auto& projection) {
  return std::ranges::adjacent_find(range, std::ranges::greater_equal(), projection) == range.end();
}

}  // namespace

KeyContext KeyContext::read(Reader& in) {
  KeyContext context;
  context.stamp = {in.u64()};
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    context.actors.push_back(read_actor(in));
  }
  return context;
}

void KeyContext::write(ByteBuffer& out) const {
  out.fixed(stamp.value);
  out.number(actors.size());
  for (const Actor& one : actors) {
    out.fixed(one.node.value);
    out.number(one.incarnation);
  }
}

void KeyWriter::dot(const Dot& dot) {
  number(dot.sequence.value);
  if (!dot.sequence) return;
  std::size_t at = 0;
  while (at < context_.actors.size() && context_.actors[at] != dot.actor) ++at;
  if (at == context_.actors.size()) context_.actors.push_back(dot.actor);
  number(at);
}

void KeyWriter::vector(const VersionVector& vector) {
  number(vector.entries().size());
  for (const auto& [actor, last] : vector.entries()) dot({actor, last});
}

void KeyWriter::spans(const DotSpans& spans) {
  number(spans.size());
  for (const DotSpan& span : spans) {
    dot({span.actor, span.last});
    number(span.last.value - span.after.value);
  }
}

void KeyWriter::head(const KeyHead& head) {
  number(head.writers().size());
  for (const KeyHead::Writer& one : head.writers()) {
    dot({one.actor, one.last});
    const auto position = [&](Sequence at) { number(one.last.value - at.value); };
    number((one.expired ? 1 : 0) | (one.counted ? 2 : 0) | (one.repaired ? 4 : 0) |
           (one.deleted ? 8 : 0) | (one.converted ? 16 : 0) | std::to_underlying(one.mark) * 32U);
    position(one.cleared);
    for (const Sequence at :
         {one.expired, one.counted, one.repaired, one.deleted, one.converted, one.marked}) {
      if (at) position(at);
    }
  }
  number(head.ttls().size());
  for (const KeyTtl& one : head.ttls()) ttl(one, head);
}

void KeyWriter::ttl(const KeyTtl& ttl, const KeyHead& head) {
  unsigned flags = ttl.lease != 0 ? TtlFlag::kLease : 0;
  if (ttl.string) flags |= ttl.string == ttl.dot ? TtlFlag::kOwnString : TtlFlag::kOtherString;
  if (ttl.held != head.undeleted()) flags |= TtlFlag::kHeld;
  if (ttl.is_unverified_expiry()) flags |= TtlFlag::kExpires;
  dot(ttl.dot);
  number(zigzag(ttl.deadline));
  number(flags);
  if ((flags & TtlFlag::kLease) != 0) number(zigzag(ttl.lease));
  if ((flags & TtlFlag::kOtherString) != 0) dot(ttl.string);
  if ((flags & TtlFlag::kHeld) != 0) spans(ttl.held);
  if ((flags & TtlFlag::kExpires) != 0) vector(ttl.expires);
}

void KeyWriter::upkeep(const KeyUpkeep& upkeep) {
  number((upkeep.freed.empty() ? 0 : UpkeepFlag::kFreed) |
         (upkeep.reserved.empty() ? 0 : UpkeepFlag::kReserved) |
         (upkeep.reserved_values.empty() ? 0 : UpkeepFlag::kValues) |
         (upkeep.snapshot ? UpkeepFlag::kSnapshot : 0));
  if (!upkeep.freed.empty()) vector(upkeep.freed);
  if (!upkeep.reserved.empty()) number(upkeep.reserved.size());
  for (const Dot& edge : upkeep.reserved) dot(edge);
  if (!upkeep.reserved_values.empty()) spans(upkeep.reserved_values);
  if (!upkeep.snapshot) return;
  vector(upkeep.snapshot->seen);
  vector(upkeep.snapshot->cleared);
  vector(upkeep.snapshot->hidden);
}

void KeyWriter::summary(const CellSummary& summary) {
  const bool lists_live = summary.live != summary.writes;
  number((lists_live ? SummaryFlag::kLive : 0) |
         (summary.tombstones.empty() ? 0 : SummaryFlag::kTombstones));
  spans(summary.writes);
  if (lists_live) spans(summary.live);
  if (!summary.tombstones.empty()) spans(summary.tombstones);
}

void KeyWriter::cells(const CellMap& cells) {
  number(cells.size());
  for (const auto& [element, one] : cells) {
    bytes(element);
    cell(one);
  }
}

void KeyWriter::cell(const KeyCell& cell, bool with_value) {
  const KeyRegister& reg = cell.reg;
  std::uint8_t flags = cell.slots.empty() ? 0 : CellFlag::kSlots;
  if (reg.tag.dot) flags |= CellFlag::kRegister;
  if (reg.deletes) flags |= CellFlag::kTombstone;
  if (reg.value && with_value) flags |= CellFlag::kValue;
  if (reg.origin)
    flags |= reg.origin == reg.tag.dot ? CellFlag::kOwnOrigin : CellFlag::kOtherOrigin;
  number(flags);
  if (reg.tag.dot) {
    if (context_.stamp == Stamp()) context_.stamp = reg.tag.stamp;
    number(zigzag(static_cast<std::int64_t>(reg.tag.stamp.value - context_.stamp.value)));
    dot(reg.tag.dot);
  }
  if ((flags & CellFlag::kOtherOrigin) != 0) dot(reg.origin);
  if (reg.value && with_value) bytes(*reg.value);
  if (cell.slots.empty()) return;
  number(cell.slots.size());
  for (const KeySlot& one : cell.slots) slot(one);
}

void KeyWriter::slot(const KeySlot& slot) {
  const auto position = [&](Sequence at) { number(slot.last.value - at.value); };
  dot(slot.dot());
  position(slot.begun);
  std::uint8_t flags = slot.totals.empty() ? 0 : SlotFlag::kTotals;
  if (slot.removed) flags |= slot.is_removed() ? SlotFlag::kAllRemoved : SlotFlag::kPartlyRemoved;
  if (slot.kind_at) flags |= SlotFlag::kKind;
  number(flags);
  if ((flags & SlotFlag::kPartlyRemoved) != 0) position(slot.removed);
  if (slot.kind_at) {
    number(std::to_underlying(slot.kind));
    position(slot.kind_at);
  }
  if (slot.totals.empty()) return;
  number(slot.totals.size());
  for (const auto& [at, sum] : slot.totals) {
    position(at);
    const std::optional<std::int64_t> narrow = sum.narrow();
    bytes(narrow ? "" : sum.text());
    if (narrow) number(zigzag(*narrow));
  }
}

std::uint64_t KeyReader::count() {
  const std::uint64_t entries = number();
  require(entries <= in_.left());
  return in_.ok() ? entries : 0;
}

Sequence KeyReader::sequence() {
  const std::uint64_t value = number();
  require(value <= kSequenceMax);
  return {value};
}

Sequence KeyReader::before(Sequence last) {
  const std::uint64_t distance = number();
  require(distance <= last.value);
  return {last.value - std::min(distance, last.value)};
}

Actor KeyReader::actor() {
  const std::uint64_t at = number();
  require(at < context_.actors.size());
  return in_.ok() ? context_.actors[at] : Actor();
}

Dot KeyReader::dot() {
  const Sequence last = sequence();
  return last ? Dot{actor(), last} : Dot();
}

VersionVector KeyReader::vector() {
  VersionVector all;
  for (std::uint64_t left = count(); left > 0 && in_.ok(); --left) {
    const Dot last = dot();
    require(last && (all.empty() || all.entries().back().first < last.actor));
    all.raise(last.actor, last.sequence);
  }
  return all;
}

DotSpans KeyReader::spans() {
  DotSpans all;
  Dot previous;
  for (std::uint64_t left = count(); left > 0 && in_.ok(); --left) {
    const Dot last = dot();
    const DotSpan span{last.actor, before(last.sequence), last.sequence};
    require(!span.empty() && (!previous || previous < Dot{span.actor, span.after}));
    all.append(span);
    previous = last;
  }
  return all;
}

KeyHead KeyReader::head() {
  KeyHead::Writers writers;
  for (std::uint64_t left = count(); left > 0 && in_.ok(); --left) {
    const auto [actor, last] = dot();
    require(static_cast<bool>(last));
    const std::uint8_t flags = read_flags(in_, 127);
    KeyHead::Writer& one = writers.push_back({actor, last, {}, before(last)});
    if ((flags & 1) != 0) one.expired = before(last);
    if ((flags & 2) != 0) one.counted = before(last);
    if ((flags & 4) != 0) one.repaired = before(last);
    if ((flags & 8) != 0) one.deleted = before(last);
    if ((flags & 16) != 0) one.converted = before(last);
    one.mark = static_cast<KeyMark>(flags / 32);
    if (one.mark != KeyMark::kNone) one.marked = before(last);
    require((one.mark != KeyMark::kNone) == bool(one.marked));
  }
  require(strictly_ascends(writers, &KeyHead::Writer::actor));
  KeyHead head(std::move(writers), {});
  for (std::uint64_t left = count(); left > 0 && in_.ok(); --left) ttl(head);
  return head;
}

void KeyReader::ttl(KeyHead& head) {
  const Dot write = dot();
  require(write && write.sequence <= head.writer(write.actor).last &&
          (head.ttls().empty() || head.ttls().back().dot < write));
  KeyTtl& ttl = head.append_ttl();
  ttl.dot = write;
  ttl.deadline = unzigzag(number());
  const unsigned flags = read_flags(in_, TtlFlag::kAll);
  if ((flags & TtlFlag::kLease) != 0) ttl.lease = unzigzag(number());
  if ((flags & TtlFlag::kOwnString) != 0) ttl.string = ttl.dot;
  if ((flags & TtlFlag::kOtherString) != 0) ttl.string = dot();
  ttl.held = (flags & TtlFlag::kHeld) != 0 ? spans() : head.undeleted();
  if ((flags & TtlFlag::kExpires) != 0) ttl.expires = vector();
}

void KeyReader::upkeep(KeyUpkeep& empty) {
  const unsigned flags = read_flags(in_, UpkeepFlag::kAll);
  if ((flags & UpkeepFlag::kFreed) != 0) empty.freed = vector();
  if ((flags & UpkeepFlag::kReserved) != 0) {
    for (std::uint64_t left = count(); left > 0 && in_.ok(); --left)
      empty.reserved.push_back(dot());
  }
  if ((flags & UpkeepFlag::kValues) != 0) empty.reserved_values = spans();
  if ((flags & UpkeepFlag::kSnapshot) != 0) empty.snapshot = {vector(), vector(), vector()};
}

CellSummary KeyReader::summary() {
  const unsigned flags = read_flags(in_, SummaryFlag::kAll);
  CellSummary summary{spans(), {}, {}};
  summary.live = (flags & SummaryFlag::kLive) != 0 ? spans() : summary.writes;
  if ((flags & SummaryFlag::kTombstones) != 0) summary.tombstones = spans();
  return summary;
}

void KeyReader::cells(KeyState& state) {
  const auto is_listed = [&](const Dot& dot) {
    return dot.sequence <= state.head.writer(dot.actor).last;
  };
  ByteView previous;
  for (std::uint64_t left = count(); left > 0 && in_.ok(); --left) {
    SlicedTask::count_work();
    const ByteView element = bytes();
    require(element.size() <= kRowNameBytesMax && (state.cells.size() == 0 || previous < element));
    KeyCell one = cell();
    require(state.covers(element) && is_listed(one.reg.tag.dot) &&
            std::ranges::all_of(one.slots, is_listed, &KeySlot::dot));
    state.cells.set(element, std::move(one));
    previous = element;
  }
}

void KeyReader::cell(KeyCell& empty) {
  KeyRegister& reg = empty.reg;
  const std::uint8_t flags = read_flags(in_, CellFlag::kAll);
  const auto has = [flags](std::uint8_t flag) { return (flags & flag) != 0; };
  if (has(CellFlag::kRegister)) {
    reg.tag = {{context_.stamp.value + static_cast<std::uint64_t>(unzigzag(number()))}, dot()};
    require(reg.tag.dot && reg.tag.stamp != Stamp() && reg.tag.stamp.value < kStampMax);
    reg.deletes = has(CellFlag::kTombstone);
    if (has(CellFlag::kOwnOrigin)) reg.origin = reg.tag.dot;
    if (has(CellFlag::kOtherOrigin)) reg.origin = dot();
    if (has(CellFlag::kValue)) reg.value.emplace(bytes());
    require(!reg.deletes || !reg.value);
  } else {
    require(flags == CellFlag::kSlots);
  }
  for (std::uint64_t left = has(CellFlag::kSlots) ? count() : 0; left > 0 && in_.ok(); --left) {
    empty.slots.push_back(slot());
  }
  require(!empty.empty() && strictly_ascends(empty.slots, &KeySlot::actor));
}

KeySlot KeyReader::slot() {
  const auto [actor, last] = dot();
  KeySlot slot{actor, before(last), last};
  const std::uint8_t flags = read_flags(in_, SlotFlag::kAll);
  const auto has = [flags](std::uint8_t flag) { return (flags & flag) != 0; };
  if (has(SlotFlag::kAllRemoved)) slot.removed = last;
  if (has(SlotFlag::kPartlyRemoved)) slot.removed = before(last);
  if (has(SlotFlag::kKind)) {
    slot.kind = read_enum(in_, CounterKind::kScore);
    slot.kind_at = before(last);
    require(slot.kind_at && slot.kind != CounterKind::kInteger);
  }
  for (std::uint64_t left = has(SlotFlag::kTotals) ? count() : 0; left > 0 && in_.ok(); --left) {
    slot.totals.push_back({before(last), amount()});
  }
  require(slot.begun && strictly_ascends(slot.totals, &KeySlot::Total::at));
  return slot;
}

Amount KeyReader::amount() {
  constexpr std::size_t kTextBytesMax = 8192;  // the largest long double has 4,933 digits
  const ByteView text = bytes();
  if (text.empty()) return unzigzag(number());
  std::optional<Amount> wide = Amount::parse(text);
  require(wide && text.size() <= kTextBytesMax);
  return std::move(wide).value_or(Amount());
}

void KeyWriter::state(const KeyState& state) {
  const bool has_string = state.part && state.part->string.tag.dot;
  number((state.is_whole ? StateFlag::kWhole : 0U) | (state.part ? StateFlag::kPart : 0U) |
         (has_string ? StateFlag::kString : 0U));
  if (state.part) {
    bytes(state.part->first);
    bytes(state.part->end);
  }
  if (has_string) cell({state.part->string, {}});
  head(state.head);
  cells(state.cells);
}

void KeyWriter::state(const KeyChanges& changes) {
  number(0);
  head(changes.head());
  const std::size_t count_at = body_.reserve_number();
  std::size_t count = 0;
  changes.each([&](ByteView element, const KeyCell& one, bool with_value) {
    bytes(element);
    cell(one, with_value);
    ++count;
  });
  body_.set_number(count_at, count);
}

KeyPart KeyReader::part(bool has_string) {
  KeyPart part{std::string(bytes()), std::string(bytes())};
  if (has_string) part.string = cell().reg;
  require(part.first == kOwnCell ? part.end == kFirstElement && !has_string
                                 : part.end.empty() || part.first < part.end);
  return part;
}

void KeyReader::state(KeyState& empty) {
  const std::uint8_t flags = read_flags(in_, StateFlag::kAll);
  empty.is_whole = (flags & StateFlag::kWhole) != 0;
  if (flags > StateFlag::kWhole) empty.part = part((flags & StateFlag::kString) != 0);
  empty.head = head();
  cells(empty);
}

Result<KeyState> unpack_key(ByteView bytes) {
  Reader message(bytes);
  const KeyContext context = KeyContext::read(message);
  KeyReader in(message.raw(message.left()), context);
  KeyState state;
  in.state(state);
  if (!message.ok() || !in.done()) return fail(ErrorCode::kMalformed, "key state");
  return state;
}

}  // namespace capstan::ap
