// The layout of a mark (notation: core/util/coding.h). ap/wire/packed.cc defines the shared parts.
//
//   mark = u8 flags (1, 2, 4, 8, 16 unanswered, 32 unsent), v deadline in wall milliseconds,
//          vector of the writes seen (crdt/expiry_context.h),
//          [flag 1: dot of the hidden register], [flag 2: counter of the hidden increments],
//          [flag 4: dot of the restored register], [flag 8: rest value of that register]
#include "ap/replica/expiry_mark.h"

#include <algorithm>
#include <utility>

#include "ap/replica/user_rows.h"
#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

constexpr unsigned kMarkHides = 1, kMarkCounts = 2, kMarkRestores = 4, kMarkValue = 8;
constexpr unsigned kMarkUnanswered = 16, kMarkUnsent = 32;

}  // namespace

std::string encode_mark(const ExpiryMark& mark) {
  std::string out;
  put_u8(out, static_cast<std::uint8_t>(
                  (mark.hides ? kMarkHides : 0) | (mark.counts.empty() ? 0 : kMarkCounts) |
                  (mark.restores ? kMarkRestores : 0) | (mark.value ? kMarkValue : 0) |
                  (mark.unanswered ? kMarkUnanswered : 0) | (mark.unsent ? kMarkUnsent : 0)));
  put_varint(out, static_cast<std::uint64_t>(mark.ms));
  put_vector(out, mark.seen.entries());
  if (mark.hides) put_dot(out, mark.hides);
  if (!mark.counts.empty()) put_counter(out, mark.counts);
  if (mark.restores) put_dot(out, mark.restores);
  if (mark.value) out.append(*mark.value);
  return out;
}

// A mark that does not decode has no effect.
ExpiryMark decode_mark(ByteView bytes) {
  Reader in(bytes);
  ExpiryMark mark;
  const unsigned flags = in.u8();
  mark.unanswered = (flags & kMarkUnanswered) != 0;
  mark.unsent = (flags & kMarkUnsent) != 0;
  mark.ms = static_cast<std::int64_t>(in.varint());
  mark.seen = ExpiryContext(read_vector(in));
  if ((flags & kMarkHides) != 0) mark.hides = read_dot(in);
  if ((flags & kMarkCounts) != 0) mark.counts = read_counter(in);
  if ((flags & kMarkRestores) != 0) mark.restores = read_dot(in);
  if ((flags & kMarkValue) != 0) mark.value.emplace(in.raw(in.left()));
  return in.done() ? mark : ExpiryMark();
}

std::vector<std::pair<Dot, ExpiryMark>> marks_of(const Siblings& siblings) {
  std::vector<std::pair<Dot, ExpiryMark>> marks;
  for (const Sibling& one : siblings.all()) {
    if (one.value) marks.emplace_back(one.dot, decode_mark(*one.value));
  }
  return marks;
}

void replace_mark(Siblings& siblings, const Dot& dot, const ExpiryMark& mark) {
  siblings.drop([&](const Sibling& one) { return one.dot == dot; });
  siblings.take({dot, encode_mark(mark)});
}

bool takes_marks(ByteView row) { return !is_expiry(row) && !is_about_users(row); }

std::string owner_of(ByteView row) {
  if (!is_element(row)) return std::string(row);
  Collection collection = collection_of(row);
  return collection.type == DataType::kLease ? std::string(row) : std::move(collection.key);
}

Counter hidden_counts(const Siblings& siblings) {
  Counter counts;
  for (const auto& [dot, mark] : marks_of(siblings)) counts.merge(mark.counts);
  return counts;
}

bool has_hidden_register(const Cell& cell) {
  return cell.marked && cell.deletes && combined_mark(cell).hides;
}

std::optional<std::string> register_contents(const Cell& cell) {
  if (!cell.has_register()) return std::nullopt;
  if (!cell.deletes) return cell.value;
  for (auto& [dot, mark] : marks_of(cell.siblings)) {
    if (mark.value && mark.restores == cell.tag.dot) return std::move(mark.value);
  }
  return std::nullopt;
}

// The value is stored once: in the register if that is visible, and otherwise in a mark.
void apply_marks(Cell& cell, const Cell* before) {
  std::optional<std::string> value = register_contents(cell);
  if (!value && before != nullptr && before->tag.dot == cell.tag.dot) {
    value = register_contents(*before);
  }
  std::vector<std::pair<Dot, ExpiryMark>> marks = marks_of(cell.siblings);
  const bool hidden = cell.has_register() && std::ranges::any_of(marks, [&](const auto& one) {
                        return one.second.hides == cell.tag.dot;
                      });
  if (hidden) {
    cell.deletes = true;
    cell.value.clear();
  } else if (value) {
    cell.deletes = false;
    cell.value = *std::exchange(value, std::nullopt);
  }
  cell.marked = !marks.empty();
  cell.hidden = {};
  for (auto& [dot, mark] : marks) {
    cell.hidden.merge(mark.counts);
    if (!mark.restores) continue;
    mark.value = mark.restores == cell.tag.dot ? std::exchange(value, std::nullopt) : std::nullopt;
    replace_mark(cell.siblings, dot, mark);
  }
}

ExpiryMark combined_mark(const Cell& cell) {
  ExpiryMark all;
  std::optional<ExpiryContext> seen;
  for (const auto& [dot, mark] : marks_of(cell.siblings)) {
    if (mark.hides == cell.tag.dot) all.hides = mark.hides;
    if (mark.restores == cell.tag.dot) all.restores = mark.restores;
    all.counts.merge(mark.counts);
    all.unanswered |= mark.unanswered;
    all.unsent |= mark.unsent;
    if (!mark.expires()) continue;
    all.ms = seen ? std::min(all.ms, mark.ms) : mark.ms;
    if (!seen) seen = mark.seen;
    seen->meet(mark.seen);
  }
  if (seen) all.seen = *std::move(seen);
  all.counts.drop([&](const CounterSlot& hidden) {
    const CounterSlot* slot = cell.counter.find(hidden.actor);
    return slot == nullptr || slot->begun != hidden.begun || slot->seen >= hidden.last;
  });
  return all;
}

Cell without_marks(Cell cell) {
  if (!cell.marked) return cell;
  cell.counter = cell.visible_counter();
  cell.siblings = {};
  cell.hidden = {};
  cell.marked = false;
  return cell;
}

}  // namespace capstan::ap
