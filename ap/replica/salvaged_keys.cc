#include "ap/replica/salvaged_keys.h"

#include <algorithm>

#include "ap/key/stored_key.h"
#include "ap/wire/mutants.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

constexpr char kSalvagedKeyMark = '\x80';  // no cell starts with it

}  // namespace

bool is_salvaged_key(ByteView row) { return row.starts_with(kSalvagedKeyMark); }

KeyState decode_salvaged_key(ByteView row) {
  Result<KeyState> state = unpack_key(row.substr(1));
  CAPSTAN_ASSERT(state);  // the backend has verified the checksum
  return *std::move(state);
}

Revision SalvagedKeys::add_row(ByteView name, ByteView row) {
  if (name.starts_with(kPagePrefix)) {
    const std::string key = Reader(name.substr(kPagePrefix.size())).name();
    each_cell_of_page(row, [&](ByteView element, const KeyCell& cell) {
      if (!cell.is_covered_by(everywhere_)) add_cell(key, element, cell);
      return true;
    });
  }
  if (!name.starts_with(kHeadPrefix)) return {};
  const StoredKey stored(KeyRows(no_pages_), name.substr(kHeadPrefix.size()), row);
  if (!everywhere_.covers(stored.head().seen())) {
    const std::string key(stored.name());
    add(key, {stored.head(), {}});
    stored.cells().each_in_root([&](ByteView element, const KeyCell& cell) {
      add_beside_head(key, element, cell);
      return true;
    });
  }
  return stored.notes().changed;
}

void SalvagedKeys::add(const std::string& key, const KeyState& state) {
  KeyHead& head = keys_[key].head;
  head.join(state.head, head.seen(), state.head.seen());
  for (const auto& [element, cell] : state.cells) add_beside_head(key, element, cell);
}

// A delete in the head needs the totals that it had seen.
void SalvagedKeys::add_beside_head(const std::string& key, ByteView element, const KeyCell& cell) {
  const auto has_total = [](const KeySlot& slot) { return !slot.totals.empty(); };
  if (std::ranges::any_of(cell.slots, has_total) || !cell.is_covered_by(everywhere_))
    add_cell(key, element, cell);
}

// A timestamp correction gives a later write of the same node an earlier timestamp.
void SalvagedKeys::add_cell(const std::string& key, ByteView element, const KeyCell& cell) {
  CellMap& cells = keys_[key].cells;
  KeyCell joined = cells.get(element);
  const Dot ours = joined.reg.tag.dot, theirs = cell.reg.tag.dot;
  const KeyRegister later = ours < theirs ? cell.reg : joined.reg;
  joined.join(cell, {}, {});
  if (ours != theirs && ours.actor.node == theirs.actor.node && !mutants::salvage_by_timestamp) {
    joined.reg = later;
  }
  cells.set(element, std::move(joined));
}

// A head that is lost, or older than its pages, must still list their writes.
void SalvagedKeys::each(const std::function<void(const std::string&, std::string)>& visit) const {
  for (auto [key, state] : keys_) {
    for (const DotSpan& span : state.cells.summary().writes) state.head.include(span);
    visit(key, kSalvagedKeyMark + pack_key(state));
  }
}

}  // namespace capstan::ap
