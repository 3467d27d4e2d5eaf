#include "ap/engine/stranded_writes.h"

#include <algorithm>
#include <iterator>

#include "ap/engine/removal_markers.h"
#include "ap/replica/books.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/late_write.h"
#include "ap/replica/moment.h"
#include "core/util/limits.h"
#include "datatypes/counter_text.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {

std::vector<Loss> stranded_writes(const std::string& row, const Cell& stored, Stamp now,
                                  const KnownWrite& is_known) {
  using enum LateWrite::Kind;
  std::vector<Loss> out;
  const std::string key = key_of_row(row);
  if (key.empty() || is_element(key)) return out;  // an internal row
  const auto add = [&](LateWrite::Kind kind, const LwwTag& tag, const std::string& value) {
    const bool known = is_beginning(tag.dot) || is_known(tag.dot, kind == kIncrement);
    if (verdict_on({.kind = kind, .is_known = known, .key_has_moved = true}) !=
        Verdict::kConflict) {
      return false;
    }
    const ByteView cause = kind >= kIncrement ? kMisroutedIncrement : kMisroutedWrite;
    out.push_back(
        {row, {tag, kind == kDelete, value}, {{tag.stamp, {}}, false, std::string(cause)}});
    return true;
  };
  const Cell cell = without_marks(stored);
  if (!cell.live() && !stored.marked && !is_expiry(row) && cell.tag.stamp.value % 2 == 0) {
    // An expiry leaves a mark or an odd timestamp. A client's delete is the last write of its cell.
    Dot last;
    cell.each_dot([&](const Dot& dot) {
      if (!is_known(dot, false)) last = std::max(last, dot);
    });
    if (last) add(kDelete, {last == cell.tag.dot ? cell.tag.stamp : now, last}, "");
  }
  if (content_of(cell)) add(kValue, cell.tag, cell.value);
  for (const CounterSlot& slot : cell.counter.slots()) {
    const bool has_sum = slot.value() != 0;
    if (slot.live() &&
        add(has_sum ? kIncrement : kPresence, {now, slot.dot()},
            data::counter_text("0", slot.value(), slot.kind)) &&
        has_sum && is_known({slot.actor, slot.begun}, true)) {
      out.back().loser.tag.stamp = {};
      out.back().winner.value = kPartlyApplied;
    }
  }
  for (const Sibling& one : cell.siblings.all()) {
    if (!one.value || !is_expiry(row)) continue;
    // A deleted key that is still being removed has a deadline in the past.
    const Moment expiry = decode_moment(*one.value);
    if (expiry.state == Moment::State::kSealed) continue;  // no client has written it
    add(kValue, {now, one.dot}, expiry.ms < kNever ? std::to_string(expiry.ms) : "");
  }
  return out;
}

std::vector<Loss> EndedStoreReader::next(const Table& table) {
  constexpr std::size_t kRowsAtOnce = 2000;
  std::vector<Loss> out;
  std::size_t rows = 0, bytes = 0;
  const bool reads_log = stage_ == Stage::kLog;
  const auto visit = [&](ByteView name, ByteView value) {
    if (++rows > kRowsAtOnce || bytes > kSyncSliceBytes) {
      next_ = name;
      return false;
    }
    bytes += value.size();
    if (!reads_log) {
      read_cell(table, std::string(name), decode_cell(value), out);
    } else if (Loss loss = ConflictLog::decode(value); loss.bodies_kept) {
      out.push_back(std::move(loss));
    }
    return true;
  };
  table.scan(reads_log ? Space::kConflict : Space::kCell, std::exchange(next_, {}), {}, visit);
  if (next_.empty()) {
    const bool reads_cells = reads_log && (options_.has_late_writes || options_.has_markers);
    stage_ = reads_cells ? Stage::kCells : Stage::kDone;
  }
  return out;
}

void EndedStoreReader::read_cell(const Table& table, const std::string& row, const Cell& cell,
                                 std::vector<Loss>& out) const {
  const auto is_known = [this](const Dot& dot, bool = false) { return options_.known.covers(dot); };
  if (options_.has_late_writes) {
    std::ranges::move(stranded_writes(row, cell, options_.now, is_known), std::back_inserter(out));
  }
  if (!options_.has_markers || !cell.counter.live()) return;
  const std::vector<Dot> removals = defeating_removals(table, row);
  const auto winner = std::ranges::find_if(removals, is_known);
  if (winner == removals.end()) return;
  for (const CounterSlot& slot : cell.counter.slots()) {
    if (slot.live() && is_known(slot.dot())) {
      out.push_back(lost_addition(row, slot.dot(), {options_.now, *winner}));
    }
  }
}

}  // namespace capstan::ap
