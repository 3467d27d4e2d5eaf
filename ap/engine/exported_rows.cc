#include "ap/engine/exported_rows.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/engine/mutants.h"
#include "ap/engine/removal_markers.h"
#include "ap/legacy/legacy.h"
#include "ap/replica/moment.h"
#include "ap/wire/packed.h"
#include "datatypes/data_registers.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

std::optional<Engine::Row> export_expiry(const Table& table, ByteView name, const Cell& cell,
                                         ClusterVersion version) {
  if (data::removal_of(name)) {
    if (version >= ClusterVersion::k3) return Engine::Row{name, {}};
    // An older member would ignore the outline, and would count the defeated additions as rows.
    return Engine::Row{name, {}, "a deletion has not reached every replica yet"};
  }
  const std::string of(name.substr(expiry_set().size()));
  if (is_client_collection(of)) return Engine::Row{name, "0"};  // it is retired
  const auto moment =
      latest_moment(cell, content_of(table.get(Space::kCell, of).transform(decode_cell)));
  if (!moment || moment->ms >= kNever) return std::nullopt;
  if (!moment->open() && legacy::is_being_removed(table, of)) {
    return Engine::Row{name, {}, "a deleted or expired key is still being removed"};
  }
  if (is_element(of) || moment->lease != 0) {
    return Engine::Row{name, {}, "leases exist and cannot switch mode"};
  }
  return Engine::Row{name, std::to_string(moment->ms)};
}

// The tag and name of each live row with this prefix. An empty prefix selects none.
std::vector<std::pair<LwwTag, std::string>> values_under(const Table& table,
                                                         const std::string& prefix) {
  std::vector<std::pair<LwwTag, std::string>> values;
  if (prefix.empty()) return values;
  table.scan(Space::kCell, prefix, end_of_prefix(prefix), [&](ByteView name, ByteView bytes) {
    if (!is_tombstone(bytes)) values.emplace_back(decode_cell(bytes).tag, name);
    return true;
  });
  return values;
}

}  // namespace

std::optional<Engine::Row> export_row(const Table& table, ByteView name, ByteView bytes,
                                      ClusterVersion version) {
  if (is_tombstone(bytes)) return std::nullopt;
  if (is_defeated(table, name)) return std::nullopt;
  const Cell cell = decode_cell(bytes);
  if (is_expiry(name)) return export_expiry(table, name, cell, version);
  Engine::Row row{name, text_of(cell, name)};
  if (const auto values = values_under(table, data::siblings_prefix(name)); values.size() > 1) {
    using enum Engine::Row::Sibling;
    row.sibling = std::ranges::max(values).second == name ? kLatest : kEarlier;
  }
  return row;
}

std::set<std::string> with_dependents(const Table& table, std::set<std::string> names) {
  std::set<std::string> prefixes;
  for (const std::string& name : names) {
    const bool is_marker = is_removal_marker(name) && !mutants::late_removal_ignored;
    prefixes.insert(is_marker ? data::removal_of(name)->additions : data::siblings_prefix(name));
  }
  for (const std::string& prefix : prefixes) {
    for (auto& [tag, name] : values_under(table, prefix)) names.insert(std::move(name));
  }
  return names;
}

}  // namespace capstan::ap
