#include "ap/legacy/expiry_rows.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "ap/legacy/legacy.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/legacy/type_index.h"

namespace capstan::ap::legacy {
namespace {

std::optional<Cell> stored_cell(const Table& table, ByteView name) {
  std::optional<Cell> cell;
  table.show(Space::kCell, name, [&](ByteView bytes) { read_cell(bytes, cell.emplace()); });
  return cell;
}

// Omits the value of a plain register, which can be large. No expiry rule reads it.
std::optional<Cell> stored_metadata(const Table& table, ByteView name) {
  std::optional<Cell> cell;
  table.show(Space::kCell, name, [&](ByteView bytes) {
    bytes.remove_suffix(register_value(bytes).value_or(ByteView()).size());
    read_cell(bytes, cell.emplace());
  });
  return cell;
}

std::uint64_t stored_generation(const Table& table, const std::string& key) {
  const std::optional<Cell> row = stored_cell(table, generation_name(key));
  return row && row->live() ? std::stoull(row->value) : 0;
}

}  // namespace

bool may_have_cell(const Table& table, const std::string& key, std::size_t cells_max,
                   const std::function<bool(const Cell&, bool is_key)>& matches) {
  const std::optional<Cell> own = stored_metadata(table, key);
  bool found = own && own->live() && matches(*own, true);
  std::size_t searched = 0;
  for (const std::string& collection : live_collections(table, key)) {
    table.scan(Space::kCell, collection, end_of_collection(collection), [&](ByteView, ByteView at) {
      found =
          found || ++searched > cells_max || (!is_tombstone(at) && matches(decode_cell(at), false));
      return !found;
    });
  }
  return found;
}

Dot timed_content(const std::optional<Cell>& cell, const Cell& expiry_row) {
  if (!cell || !cell->marked || !cell->deletes) return content_of(cell);
  const std::optional<ExpiryMark> mark = overruled_mark(expiry_row, *cell);
  const auto keeps_register = [&](const Renewal& one) {
    return one.time.content == cell->tag.dot && one.overrules(*mark);
  };
  const bool is_kept = mark && std::ranges::any_of(renewals_of(expiry_row, *cell), keeps_register);
  return is_kept ? cell->tag.dot : Dot();
}

std::vector<Moment> applicable_moments(const Table& table, const std::string& key) {
  const std::optional<Cell> row = stored_cell(table, expiry_name(key));
  if (!row || !row->live()) return {};
  return applicable_expiries(moments_of(row->siblings),
                             timed_content(stored_metadata(table, key), *row));
}

bool has_survivors(const Table& table, const std::string& key, const std::vector<Moment>& times) {
  return may_have_cell(table, key, kSearchedCellsMax, [&](const Cell& cell, bool is_key) {
    return !is_whole(sealed_part(times, cell, is_key), cell);
  });
}

bool is_being_removed(const Table& table, const std::string& key) {
  return has_survivors(table, key, applicable_moments(table, key));
}

std::vector<std::string> possible_collections(const Table& table, const std::string& key) {
  const std::uint64_t generation = stored_generation(table, key);
  std::vector<std::string> names;
  for (const DataType type : kTypesWithoutStreams) {
    names.push_back(collection_name(key, type, generation));
  }
  std::ranges::sort(names);
  return names;
}

std::vector<std::string> live_collections(const Table& table, const std::string& key) {
  // The count leaves out the collections of leases, whose keys are elements.
  if (!is_element(key) && collections(table) == 0) return {};
  static_assert(std::ranges::is_sorted(kTypesWithoutStreams));
  const std::uint64_t generation = stored_generation(table, key);
  CollectionSizes sizes(key, generation);
  std::vector<std::string> names;
  for (const DataType type : kTypesWithoutStreams) {
    if (sizes.of(table, type) > 0) names.push_back(collection_name(key, type, generation));
  }
  return names;
}

std::vector<Renewal> renewals_of(const Cell& expiry_row, const Cell& key) {
  const std::vector<Moment> applicable =
      applicable_expiries(moments_of(expiry_row.siblings), content_of(key));
  std::vector<Renewal> renewals;
  for (const Sibling& one : expiry_row.siblings.all()) {
    if (!one.value) continue;
    Moment time = decode_moment(*one.value);
    const bool applies = (time.content && time.content == key.tag.dot) ||
                         std::ranges::find(applicable, time) != applicable.end();
    if (time.open() && applies) renewals.push_back({one.dot, std::move(time)});
  }
  return renewals;
}

// A time that was set after the mark begins a new window, unless it continues an overruling one.
std::optional<ExpiryMark> overruled_mark(const Cell& expiry_row, const Cell& key) {
  if (!key.marked) return std::nullopt;
  const std::vector<Renewal> renewals = renewals_of(expiry_row, key);
  for (auto& entry : marks_of(key.siblings)) {
    const auto overrules = [&](const Renewal& one) {
      const Moment& time = one.time;
      const bool is_concurrent = time.seen ? !time.seen->covers(entry.first)
                                           : !time.content || time.content == entry.second.hides;
      return one.overrules(entry.second) && (is_concurrent || time.continues);
    };
    if (entry.second.unanswered && std::ranges::any_of(renewals, overrules)) {
      return std::move(entry.second);
    }
  }
  return std::nullopt;
}

}  // namespace capstan::ap::legacy
