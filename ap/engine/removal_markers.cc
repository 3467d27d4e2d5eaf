#include "ap/engine/removal_markers.h"

#include <algorithm>
#include <ranges>

#include "ap/wire/packed.h"
#include "core/api/key_range.h"
#include "core/util/check.h"
#include "crdt/remove_wins_set.h"
#include "datatypes/data_removals.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

std::string clear_ids(const Table& rows, const std::string& prefix) {
  std::string ids;
  rows.scan(Space::kCell, prefix, end_of_prefix(prefix), [&](ByteView name, ByteView bytes) {
    if (!is_tombstone(bytes)) ids += name.substr(prefix.size());
    return true;
  });
  return ids;
}

}  // namespace

bool is_removal_marker(ByteView name) { return is_expiry(name) && data::removal_of(name); }

bool is_defeated(const Table& rows, ByteView name) {
  return !defeating_removals(rows, name).empty();
}

std::vector<Dot> defeating_removals(const Table& rows, ByteView name) {
  std::vector<Dot> dots;
  const std::optional<data::Markers> markers = data::markers_of(name);
  if (!markers) return dots;
  const auto add = [&](ByteView bytes) {
    const Cell marker = decode_cell(bytes);
    for (const Sibling& one : marker.siblings.all() | std::views::reverse) {
      if (one.value) dots.push_back(one.dot);
    }
  };
  const std::string& clears = markers->clears;
  rows.scan(Space::kCell, clears, end_of_prefix(clears), [&](ByteView clear, ByteView bytes) {
    if (!remove_wins::saw_clear(markers->seen, clear.substr(clears.size()))) add(bytes);
    return true;
  });
  if (const auto removal = rows.get(Space::kCell, markers->removal)) add(*removal);
  return dots;
}

bool marks_additions(const Table& rows, ByteView name) {
  const auto removal = is_expiry(name) ? data::removal_of(name) : std::nullopt;
  if (!removal) return false;
  bool found = false;
  rows.scan_live_cells(removal->additions, end_of_prefix(removal->additions), is_tombstone,
                       [&](ByteView, ByteView bytes) {
                         found = !is_tombstone(bytes);
                         return !found;
                       });
  return found;
}

std::pair<std::string, std::string> marker_outline(const Table& rows, ByteView marker) {
  const std::optional<data::Removal> removal = data::removal_of(marker);
  CAPSTAN_ASSERT(removal);
  const std::string name(marker.substr(0, marker.size() - removal->word.size()));
  if (removal->word.empty()) return {name, rows.get(Space::kCell, name).value_or("")};
  return {name, clear_ids(rows, name)};
}

bool is_defeated_by_outline(ByteView name, const VersionVector& seen, const FindOutline& outline) {
  const std::optional<data::Markers> markers = data::markers_of(name);
  if (!markers) return false;
  const auto is_concurrent = [&](const Sibling& one) { return one.value && !seen.covers(one.dot); };
  const std::optional<std::string> removal = outline(markers->removal);
  return (removal && std::ranges::any_of(decode_cell(*removal).siblings.all(), is_concurrent)) ||
         !remove_wins::addition_survives(markers->seen, outline(markers->clears).value_or(""));
}

}  // namespace capstan::ap
