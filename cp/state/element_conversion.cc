#include "cp/state/element_conversion.h"

#include <optional>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "cp/state/live_rows.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::cp {
namespace {

constexpr ByteView kConversionKey = "cp/conversion";
constexpr std::size_t kCopiedBytesPerStep = 256 << 10, kPurgedBytesPerStep = 16 << 20;

std::string conversion_row(ConversionPhase phase, ByteView next) {
  return std::string(1, static_cast<char>(phase)).append(next);
}

ConversionPhase phase_in(ByteView row) {
  return row.empty() ? ConversionPhase::kDone : static_cast<ConversionPhase>(row.front());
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
  std::size_t rows = 0, bytes = 0;
  const auto visit = [&](ByteView key, ByteView row) {
    if (read_history_key(key).revision > upgraded_at.value) return false;
    if (rows++ == rows_max || bytes >= kPurgedBytesPerStep) {
      changes.front().value = conversion_row(ConversionPhase::kPurge, key);
      return false;
    }
    bytes += row.size();
    if (is_element(decode_change(row).key)) {
      changes.push_back({Space::kHistory, std::string(key), std::nullopt});
    }
    return true;
  };
  scanned = base.scan(Space::kHistory, ByteView(progress).substr(1), visit);
  if (!scanned) return std::unexpected(scanned.error());
  return changes;
}

}  // namespace capstan::cp
