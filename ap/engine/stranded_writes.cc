#include "ap/engine/stranded_writes.h"

#include <algorithm>
#include <cstdlib>

#include "ap/engine/removal_markers.h"
#include "ap/replica/books.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/late_write.h"
#include "ap/replica/moment.h"
#include "ap/replica/unstamped_deletes.h"
#include "ap/wire/packed.h"
#include "core/util/limits.h"
#include "crdt/sequence.h"
#include "datatypes/counter_text.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

// The end of the list that the element, or the one that it hangs from, has extended. Null unless
// that insert was a late write of the same node as `write`.
std::optional<sequence::End> late_end_of(ByteView row, const Dot& write,
                                         const StrandedWrites::KnownWrite& is_known) {
  const auto steps = sequence::detail::steps_of(row.substr(collection_prefix(row).size()));
  if (steps.empty()) return std::nullopt;
  const std::int64_t counter = steps.front().counter;
  Reader writer(steps.front().writer);
  const Dot insert{read_actor(writer), {static_cast<std::uint64_t>(std::abs(counter))}};
  if (!writer.done() || insert.actor.node != write.actor.node || write < insert ||
      is_known(insert, false)) {
    return std::nullopt;
  }
  return counter < 0 ? sequence::End::kHead : sequence::End::kTail;
}

// Visits the live rows of the key's value, until `visit` returns false.
void each_live_row(const RowScan& scan, const std::string& key,
                   const std::function<bool(ByteView, const Cell&)>& visit) {
  bool continues = true;
  scan(Space::kCell, key, [&](ByteView name, ByteView bytes) {
    if (name == key && !is_tombstone(bytes)) continues = visit(name, decode_cell(bytes));
    return false;
  });
  std::string prefix = collection_name(key, DataType::kHash);
  prefix.pop_back();
  scan(Space::kCell, prefix, [&](ByteView name, ByteView bytes) {
    if (!continues || !name.starts_with(prefix)) return false;
    return is_tombstone(bytes) || name == generation_name(key) || visit(name, decode_cell(bytes));
  });
}

// Whether a late write has started the collection again. Otherwise its TTL has ended with it.
bool has_only_late_elements(const RowScan& scan, const std::string& key,
                            const StrandedWrites::KnownWrite& is_known) {
  bool is_late = false;
  each_live_row(scan, key, [&](ByteView name, const Cell& cell) {
    is_late = false;
    cell.each_dot([&](const Dot& dot) { is_late |= is_element(name) && !is_known(dot, false); });
    return is_late;
  });
  return is_late;
}

bool takes_increments(ByteView row, const std::string& value) {
  const DataType type = is_element(row) ? collection_of(row).type : DataType::kHash;
  return type == DataType::kSortedSet ||
         (type == DataType::kHash && data::exact_value(value, CounterKind::kFloat));
}

}  // namespace

bool has_restarted(const Cell& cell, const Dot& write) {
  const CounterSlot* slot = cell.counter.find(write.actor);
  const bool counts_it = slot != nullptr && slot->begun <= write.sequence &&
                         slot->seen < write.sequence && write.sequence <= slot->last;
  return cell.counter.live() && !content_of(cell) && !counts_it;
}

std::vector<Loss> StrandedWrites::renewed_contents(const std::string& key, const Cell& expiry,
                                                   const KnownWrite& is_known,
                                                   const RowScan& scan) const {
  std::vector<Loss> out;
  NodeId writer;
  std::int64_t deadline = 0;
  for (const Sibling& one : expiry.siblings.all()) {
    if (!one.value || is_known(one.dot, false)) continue;
    const Moment time = decode_moment(*one.value);
    if (!time.open() || time.ms > kNever || time.ms <= deadline) continue;
    writer = one.dot.actor.node;
    deadline = time.ms;
  }
  if (!writer) return out;
  const auto add = [&](ByteView row, std::string value) {
    const Dot id{{writer, 0}, Books::sequence_of_row(row)};
    out.push_back({std::string(row),
                   {{now_, id}, false, std::move(value)},
                   {{now_, {}}, false, std::string(kMissedRenewal)}});
  };
  each_live_row(scan, key, [&](ByteView row, const Cell& stored) {
    Cell cell = without_marks(stored);
    const bool is_counter = cell.counter.live();
    cell.counter.drop([&](const CounterSlot& slot) { return !is_known(slot.dot(), true); });
    const Dot& write = cell.tag.dot;
    if (!cell.live() || (!is_beginning(write) && !is_known(write, false))) return true;
    add(row, text_of(cell, row));
    if (!takes_increments(row, out.back().loser.value)) return true;
    Loss::Side& cause = out.back().winner;
    if (is_counter) cause.value = kRenewedAmount;
    cause.tag.dot = write;
    for (const CounterSlot& slot : cell.counter.slots()) {
      if (slot.live() && !content_of(cell)) cause.tag.dot = slot.dot();
    }
    return true;
  });
  if (out.empty()) return {};
  add(expiry_name(key), deadline < kNever ? std::to_string(deadline) : "");
  return out;
}

// Positions mean nothing to the new owner of a list, so only a push can be repeated there.
bool StrandedWrites::edits_older_list(const std::string& row, const Dot& write,
                                      const KnownWrite& is_known, const RowScan& scan) {
  if (!scan || !is_element(row) || collection_of(row).type != DataType::kList) return false;
  const std::optional<sequence::End> end = late_end_of(row, write, is_known);
  if (!end) return true;
  if (list_ != collection_prefix(row)) {
    list_ = collection_prefix(row);
    first_older_ = last_older_ = "";
    scan(Space::kCell, list_, [&](ByteView name, ByteView bytes) {
      if (!name.starts_with(list_)) return false;
      if (is_tombstone(bytes) || late_end_of(name, decode_cell(bytes).tag.dot, is_known))
        return true;
      last_older_ = name;
      if (first_older_.empty()) first_older_ = name;
      return true;
    });
  }
  return !last_older_.empty() &&
         (end == sequence::End::kHead ? first_older_ < row : row < last_older_);
}

std::vector<Loss> StrandedWrites::of(const std::string& row, const Cell& stored,
                                     const KnownWrite& is_known, const RowScan& scan) {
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
    const ByteView cause = kind >= kIncrement                               ? kMisroutedIncrement
                           : edits_older_list(row, tag.dot, is_known, scan) ? kListEdit
                                                                            : kMisroutedWrite;
    out.push_back(
        {row, {tag, kind == kDelete, value}, {{tag.stamp, {}}, false, std::string(cause)}});
    return true;
  };
  const Cell cell = without_marks(stored);
  // An expiry leaves a mark or an odd timestamp.
  if (!stored.marked && !is_expiry(row) && cell.tag.stamp.value % 2 == 0) {
    Dot last;
    if (!cell.live()) {
      cell.each_dot([&](const Dot& dot) {
        if (!is_known(dot, false)) last = std::max(last, dot);
      });
    } else if (scan && !content_of(cell)) {  // an increment has followed the delete
      last = cell.deletes ? cell.tag.dot : delete_before_restart(scan, row);
    }
    if (last) add(kDelete, {last == cell.tag.dot ? cell.tag.stamp : now_, last}, "");
  }
  if (content_of(cell)) add(kValue, cell.tag, cell.value);
  for (const CounterSlot& slot : cell.counter.slots()) {
    const bool has_sum = slot.value() != 0;
    if (slot.live() &&
        add(has_sum ? kIncrement : kPresence, {now_, slot.dot()},
            data::counter_text("0", slot.value(), slot.kind)) &&
        has_sum && is_known({slot.actor, slot.begun}, true)) {
      out.back().loser.tag.stamp = {};
      out.back().winner.value = kPartlyApplied;
    }
  }
  for (const Sibling& one : cell.siblings.all()) {
    if (!one.value && scan && !cell.live() && row == expiry_name(key) &&
        !is_known(one.dot, false) && has_only_late_elements(scan, key, is_known)) {
      add(kValue, {now_, one.dot}, "");
    }
    if (!one.value || !is_expiry(row)) continue;
    // A deleted key that is still being removed has a deadline in the past.
    const Moment expiry = decode_moment(*one.value);
    if (expiry.state == Moment::State::kSealed) continue;  // no client has written it
    add(kValue, {now_, one.dot}, expiry.ms < kNever ? std::to_string(expiry.ms) : "");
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
                                 std::vector<Loss>& out) {
  const auto is_known = [this](const Dot& dot, bool = false) { return options_.known.covers(dot); };
  if (options_.has_late_writes) {
    for (Loss& loss : stranded_.of(row, cell, is_known, scan_of(table))) {
      late_bytes_ += loss.bytes() + Loss::kFixedBytes;
      if (!omits_late_writes()) out.push_back(std::move(loss));
    }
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
