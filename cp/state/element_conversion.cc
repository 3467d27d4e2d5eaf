#include "cp/state/element_conversion.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "core/storage/read_only_base.h"
#include "core/util/check.h"
#include "core/util/concat.h"
#include "cp/raft/mutants.h"
#include "cp/state/live_rows.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::cp {
namespace {

constexpr ByteView kConversionKey = "cp/conversion", kKeptKey = "cp/kept";
constexpr ByteView kReleasedRows = "r", kReleasedRowsEnd = "s";
constexpr std::size_t kCopiedBytesPerStep = 256 << 10, kPurgedBytesPerStep = 16 << 20;

std::string conversion_row(ConversionPhase phase, ByteView next) {
  return std::string(1, static_cast<char>(phase)).append(next);
}

ConversionPhase phase_in(ByteView row) {
  return row.empty() ? ConversionPhase::kDone : static_cast<ConversionPhase>(row.front());
}

bool refers_to(const LiveRows& live, ByteView element, Place place) {
  if (!live.pages().holds(element) || Mutants::on(Mutant::kKeptValuePurged)) return false;
  const std::optional<NowRow> row = live.pages().open(element).find(element);
  return row && row->has_history && row->tip.at == place;
}

}  // namespace

// Every element is counted in Space::kTally, which is quicker to sort than Space::kNow.
void begin_conversion(Table& table) {
  bool has_elements = collections(table) > 0 || expiring(table) > 0;
  if (!has_elements) {
    table.scan(Space::kTally, kElementArea, {}, [&](ByteView, ByteView) {
      has_elements = true;
      return false;
    });
  }
  if (!has_elements) return;
  table.put(Space::kMeta, kConversionKey, conversion_row(ConversionPhase::kCopy, kElementArea));
}

ConversionPhase conversion_phase(const Table& table) {
  return phase_in(table.get(Space::kMeta, kConversionKey).value_or(""));
}

void copy_element_values(Table& table, std::size_t rows_max) {
  const std::string progress = table.get(Space::kMeta, kConversionKey).value_or("");
  CAPSTAN_ASSERT(phase_in(progress) == ConversionPhase::kCopy && rows_max > 0);
  if (!table.prepare_scan(Space::kNow)) return;
  struct Element {
    std::string name, row, value;
  };
  std::vector<Element> elements;
  LiveRows live(table);  // no element is in pages yet
  std::string after = conversion_row(ConversionPhase::kPurge, {});
  std::size_t rows = 0, bytes = 0;
  table.scan(Space::kNow, ByteView(progress).substr(1), {}, [&](ByteView name, ByteView row) {
    if (rows++ == rows_max || bytes >= kCopiedBytesPerStep) {
      after = conversion_row(ConversionPhase::kCopy, name);
      if (Mutants::on(Mutant::kConversionSkipsRow)) after += '\0';
      return false;
    }
    if (const NowRow parsed = parse_now(row); parsed.has_history) {
      elements.push_back({std::string(name), std::string(row), live.value_of(name, parsed)});
      bytes += name.size() + elements.back().value.size();
    }
    return true;
  });
  for (const Element& element : elements) {
    const NowRow was = parse_now(element.row);
    live.put_element(element.name, &was, {was.tip.at.revision}, element.value);
  }
  table.put(Space::kMeta, kConversionKey, after);
}

bool keep_element_values(Table& table) {
  const std::string progress = table.get(Space::kMeta, kConversionKey).value_or("");
  CAPSTAN_ASSERT(phase_in(progress) == ConversionPhase::kCopy);
  if (!can_be_paged(ByteView(progress).substr(1))) return false;
  table.put(Space::kMeta, kConversionKey, conversion_row(ConversionPhase::kKeep, {}));
  table.put(Space::kMeta, kKeptKey, {});
  return true;
}

void begin_purge(Table& table) {
  CAPSTAN_ASSERT(conversion_phase(table) == ConversionPhase::kKeep);
  table.put(Space::kMeta, kConversionKey, conversion_row(ConversionPhase::kPurge, {}));
}

void release_history_row(Table& table, Place place) {
  if (Mutants::on(Mutant::kReleasedRowStays)) return;
  table.put(Space::kOrder, concat(kReleasedRows, history_key(place)), {});
}

// A scan of the table would sort its memtable. A request for a damaged row reports the error.
bool has_released_rows(const Table& table, const Base& base) {
  bool has_any = false;
  return table.get(Space::kMeta, kKeptKey) &&
         base.scan(Space::kOrder, kReleasedRows, kReleasedRowsEnd,
                   [&](ByteView, ByteView) { return !(has_any = true); }) &&
         has_any;
}

Result<std::vector<Change>> erase_released_rows(const BaseView& base, std::size_t rows_max) {
  std::vector<Change> changes, markers;
  const Status scanned = base.scan(Space::kOrder, kReleasedRows, [&](ByteView key, ByteView) {
    if (key >= kReleasedRowsEnd || markers.size() == rows_max) return false;
    changes.push_back({Space::kHistory, std::string(key.substr(kReleasedRows.size())), {}});
    markers.push_back({Space::kOrder, std::string(key), {}});
    return true;
  });
  if (!scanned) return std::unexpected(scanned.error());
  std::ranges::move(markers, std::back_inserter(changes));
  return changes;
}

bool is_purge_ready(const Base& base) {
  const auto row = base.get(Space::kMeta, kConversionKey).value_or(std::nullopt);
  return row && phase_in(*row) == ConversionPhase::kPurge;
}

Result<std::vector<Change>> purge_element_history(const BaseView& base, Revision upgraded_at,
                                                  std::size_t rows_max) {
  std::string progress;
  Status scanned = base.scan(Space::kMeta, kConversionKey, [&](ByteView key, ByteView row) {
    if (key == kConversionKey) progress = row;
    return false;
  });
  if (!scanned) return std::unexpected(scanned.error());
  std::vector<Change> changes;
  if (phase_in(progress) != ConversionPhase::kPurge) return changes;
  changes.push_back({Space::kMeta, std::string(kConversionKey), std::nullopt});
  std::vector<std::pair<Place, std::string>> candidates;  // the name is empty for a copied value
  std::size_t rows = 0, bytes = 0;
  const auto visit = [&](ByteView key, ByteView row) {
    if (read_history_key(key).revision > upgraded_at.value) return false;
    if (rows++ == rows_max || bytes >= kPurgedBytesPerStep) {
      changes.front().value = conversion_row(ConversionPhase::kPurge, key);
      return false;
    }
    bytes += row.size();
    if (const ChangeView change = decode_change(row); is_element(change.key)) {
      candidates.emplace_back(read_history_key(key),
                              change.value.size() > kCopiedValueBytes ? change.key : ByteView());
    }
    return true;
  };
  scanned = base.scan(Space::kHistory, ByteView(progress).substr(1), visit);
  if (!scanned) return std::unexpected(scanned.error());
  const ViewedBase viewed(base);
  Table table(viewed, [&scanned](const Error& error) { scanned = std::unexpected(error); });
  LiveRows live(table);
  if (table.get(Space::kMeta, kKeptKey)) live.pages().load();  // else no page needs a look
  for (const auto& [place, name] : candidates) {
    if (!name.empty() && refers_to(live, name, place)) continue;
    changes.push_back({Space::kHistory, history_key(place), std::nullopt});
  }
  if (!scanned) return std::unexpected(scanned.error());
  return changes;
}

}  // namespace capstan::cp
