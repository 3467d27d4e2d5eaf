#include "ap/replica/refill.h"

#include <algorithm>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "ap/key/key_rows.h"
#include "ap/replica/cell.h"
#include "ap/replica/log_record.h"
#include "ap/replica/salvaged_keys.h"
#include "ap/replica/saved_state.h"
#include "ap/replica/unsalvaged.h"
#include "ap/wire/group.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

using Cells = std::map<std::string, Cell, std::less<>>;
using KeptKeys = std::map<std::string, std::string>;  // by row

constexpr ByteView kUnsalvagedName = "ap.y";  // in Space::kMeta

VersionVector decode_unsalvaged(ByteView bytes) {
  Reader in(bytes);
  VersionVector writes = read_vector(in);
  CAPSTAN_ASSERT(in.done());
  return writes;
}

struct Known {
  VersionVector unsalvaged;         // from the earlier backends
  std::optional<SavedState> state;  // the newest
  RefillState refill;               // likewise
  Group group;                      // of all that were ever kept: it only grows
  Revision revision;                // of the latest change that is seen
};

Group group_of(ByteView bytes) {
  Reader in(bytes);
  Group group = read_group(in);
  CAPSTAN_ASSERT(in.done());
  return group;
}

Known known(const WholeRecords& each) {
  Known out;
  each(Space::kMeta, [&](ByteView name, ByteView value) {
    if (name == kGroupName) out.group.merge(group_of(value));
    if (name == kUnsalvagedName) out.unsalvaged.join(decode_unsalvaged(value));
    if (name == kRefillName) {
      RefillState state = decode_refill(value);
      const auto age = [](const RefillState& of) { return std::tie(of.number, of.done); };
      if (age(state) >= age(out.refill)) out.refill = std::move(state);
    }
    if (name != kStateName) return true;
    SavedState state = decode_state(value);
    out.revision = std::max(out.revision, state.revision);
    if (!out.state || state.revision > out.state->revision) out.state = std::move(state);
    return true;
  });
  return out;
}

// Cells in which a write is not known to be everywhere; of several contents the latest.
Cells cells_to_keep(const WholeRecords& each, Known& before) {
  const VersionVector everywhere = before.state ? before.state->trimmed : VersionVector();
  Cells out;
  each(Space::kCell, [&](ByteView key, ByteView value) {
    Cell cell = decode_cell(value);
    before.revision = std::max(before.revision, cell.mod);
    bool keep = false;
    cell.each_dot([&](const Dot& dot) { keep |= !everywhere.covers(dot); });
    if (!keep) return true;
    const auto [at, fresh] = out.try_emplace(std::string(key));
    if (fresh || cell.mod > at->second.mod) at->second = std::move(cell);
    return true;
  });
  return out;
}

// What older bases had and what is not back yet, by row.
Cells kept_before(const WholeRecords& each, const RefillState& refill, KeptKeys& keys) {
  Cells out;
  each(Space::kMeta, [&](ByteView name, ByteView value) {
    if (!name.starts_with(kKeptPrefix)) return true;
    const ByteView row = name.substr(kKeptPrefix.size());
    if (row <= refill.done) return true;
    if (is_salvaged_key(value)) {
      keys.emplace(row, value);
    } else {
      out.emplace(row, decode_cell(value));
    }
    return true;
  });
  return out;
}

// What came after the last checkpoint.
void take(Cells& cells, SalvagedKeys& keys, const Delta& delta, bool is_local) {
  for (const Update& update : delta.updates) {
    if (update.state) {
      keys.add(update.key, *update.state);
      continue;
    }
    const Dot dot{delta.origin, update.sequence};
    Cell& cell = cells[update.key];
    cell.counter.merge(update.counter);
    // A timestamp correction gives a later local write an earlier timestamp.
    const bool supersedes = is_local && cell.tag.dot.actor.node == dot.actor.node &&
                            cell.tag.dot < dot && !mutants::salvage_by_timestamp;
    if (update.beside) {
      cell.siblings.assign(dot, update.deletes ? std::nullopt : std::optional(update.value));
    } else if (!update.counts && (supersedes || LwwTag{update.stamp, dot} > cell.tag)) {
      cell.tag = {update.stamp, dot};
      cell.deletes = update.deletes;
      cell.value = update.value;
    }
  }
}

// What an older base had, another member may have told this one again, and have lost since. It is
// to come back once, so it leaves the older row. Of a counter each may know another part, and only
// together they say how much there is to add.
void take_over(Cell& cell, Cell& older) {
  cell.counter.merge(std::exchange(older.counter, {}));
  if (older.tag.dot == cell.tag.dot) {
    older.tag = {};
    older.deletes = false;
    older.value.clear();
  }
  older.siblings.drop([&](const Sibling& one) { return cell.siblings.find(one.dot) != nullptr; });
}

}  // namespace

std::vector<Change> refill_rows(const WholeRecords& each, const std::vector<RecoveredRecord>& log) {
  Known before = known(each);
  Cells cells = cells_to_keep(each, before);
  KeptKeys kept_keys;
  Cells kept = kept_before(each, before.refill, kept_keys);
  SalvagedKeys keys(before.state ? before.state->trimmed : VersionVector());
  each(kKeySpace, [&](ByteView name, ByteView row) {
    before.revision = std::max(before.revision, keys.add_row(name, row));
    return true;
  });
  for (const RecoveredRecord& record : log) {
    const Result<LogRecord> read = read_record(record);
    CAPSTAN_ASSERT(read);  // the log has checked its checksums
    // A change takes more than a byte there.
    before.revision.value += record.head.size() + (record.body ? record.body->size() : 0);
    if (read->kind == RecordKind::kGroup && read->group.empty()) before.group = {};
    if (!read->group.empty()) before.group.merge(group_of(read->group));
    if (record.position < before.refill.from) continue;  // is among what was kept
    if (record.type != RecordType::kDelta || read->kind == RecordKind::kSlice) continue;
    if (read->kind == RecordKind::kBroughtBack) kept.erase(read->row), kept_keys.erase(read->row);
    const Result<Delta> delta = unpack_delta(read->packed);
    CAPSTAN_ASSERT(delta);
    take(cells, keys, *delta, read->kind == RecordKind::kLocal);
  }
  std::vector<Change> rows;
  if (!before.group.all().empty()) {
    rows.push_back({Space::kMeta, std::string(kGroupName), encode_group(before.group)});
  }
  RefillState now;
  now.filling = true;
  now.revision = before.revision;
  now.number = before.refill.number + 1;
  // Where the record is lost that has this number, no row may take the place of one kept before.
  if (!kept.empty()) now.number = std::max(now.number, number_of(kept.rbegin()->first) + 1);
  if (!kept_keys.empty())
    now.number = std::max(now.number, number_of(kept_keys.rbegin()->first) + 1);
  for (const auto& [row, older] : kept_keys) keys.add(key_of(row), decode_salvaged_key(older));
  for (auto& [row, older] : kept) {
    if (const auto at = cells.find(key_of(row)); at != cells.end()) take_over(at->second, older);
  }
  for (auto& [key, cell] : cells) kept.emplace(row_of(now.number, key), std::move(cell));
  for (const auto& [row, cell] : kept) {
    if (!cell.empty()) rows.push_back({Space::kMeta, kept_name(row), encode_cell(cell)});
  }
  // A store that was being converted can have a row and a key of the same name.
  const std::uint64_t number_of_keys = now.number + (cells.empty() ? 0 : 1);
  keys.each([&](const std::string& key, std::string row) {
    now.number = number_of_keys;
    rows.push_back({Space::kMeta, kept_name(row_of(now.number, key)), std::move(row)});
  });
  std::ranges::sort(rows, {}, &Change::key);
  now.from = log.empty() ? before.refill.from : log.back().position + 1;
  rows.push_back({Space::kMeta, std::string(kRefillName), encode_refill(now)});
  if (before.state) before.unsalvaged.join(before.state->trimmed);
  if (!before.unsalvaged.empty()) {
    std::string writes;
    put_vector(writes, before.unsalvaged);
    rows.push_back({Space::kMeta, std::string(kUnsalvagedName), std::move(writes)});
  }
  return rows;
}

Result<VersionVector> unsalvaged_writes(const Base& base) {
  const auto row = base.get(Space::kMeta, kUnsalvagedName);
  if (!row) return std::unexpected(row.error());
  return *row ? decode_unsalvaged(**row) : VersionVector();
}

std::string row_of(std::uint64_t number, ByteView key) {
  std::string out;
  put_u64_be(out, number);
  return out.append(key);
}
std::uint64_t number_of(ByteView row) { return Reader(row).u64_be(); }
std::string key_of(ByteView row) { return std::string(row.substr(sizeof(std::uint64_t))); }

std::string encode_refill(const RefillState& state) {
  std::string out;
  put_u8(out, state.filling ? 1 : 0);
  put_varint(out, state.from);
  put_varint(out, state.revision.value);
  put_varint(out, state.number);
  put_bytes(out, state.done);
  return out;
}

RefillState decode_refill(ByteView bytes) {
  Reader in(bytes);
  RefillState state;
  state.filling = in.u8() == 1;
  state.from = in.varint();
  state.revision.value = in.varint();
  state.number = in.varint();
  state.done = in.bytes();
  CAPSTAN_ASSERT(in.done());
  return state;
}

}  // namespace capstan::ap
