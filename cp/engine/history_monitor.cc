#include "cp/engine/history_monitor.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "core/util/trace.h"
#include "cp/state/pages/paged_key.h"

namespace capstan::cp {
namespace {

constexpr std::uint64_t kMebibyte = 1 << 20;
constexpr std::uint64_t kMonitoredStoreBytesMin = 128 * kMebibyte;
constexpr std::uint64_t kStoredPerLiveByteMax = 10;
constexpr std::uint64_t kLiveRowOverheadBytes = 128;  // headers, index entries and page slack
constexpr std::size_t kMeasuredRowsPerTick = 64, kMeasuredLoadsPerTick = 4;
constexpr std::uint64_t kMeasuredBytesPerTick = 256 << 10;
constexpr Micros kMeasurementInterval = 3600 * kSecond;

// The elements of a key take about twice their payload in pages.
NowRow as_one_value(ByteView head_row) {
  PagedKey::Head head;
  head.parse(head_row);
  NowRow row;
  row.value_size = 2 * head.payload_bytes;
  return row;
}

}  // namespace

void HistoryMonitor::tick() {
  const CompactionRule& rule = ctx_.config.auto_compaction;
  if (rule.keep_for > 0 || rule.keep_revisions > 0 || ctx_.installing) return;
  if (next_row_) return measure_some();
  const std::uint64_t stored_bytes = ctx_.base.bytes_live();
  if (stored_bytes < kMonitoredStoreBytesMin) {
    stored_bytes_ = 0;
    set_warning({});
  } else if (is_due(stored_bytes)) {
    started_at_ = ctx_.now.monotonic;
    stored_bytes_ = stored_bytes;
    live_bytes_ = 0;
    next_row_.emplace();
  }
}

void HistoryMonitor::describe(StatusResult& status) const {
  if (!warning_.empty()) status.warnings.push_back(warning_);
}

bool HistoryMonitor::is_due(std::uint64_t stored_bytes) const {
  const auto [low, high] = std::minmax(stored_bytes, stored_bytes_);
  return high - low > stored_bytes_ / 8 || ctx_.since(started_at_) >= kMeasurementInterval;
}

// Reads the backend, because a scan of the table would sort the memtable. A request for a damaged
// row reports the error.
void HistoryMonitor::measure_some() {
  const Base& base = ctx_.base;
  const std::uint64_t bytes_end = live_bytes_ + kMeasuredBytesPerTick;
  const std::string from = std::exchange(next_row_, {}).value_or("");
  std::size_t rows = 0, loads = 0;
  const Status scanned = base.scan(Space::kNow, from, {}, [&](ByteView key, ByteView row) {
    const NowRow parsed = is_head_name(key) ? as_one_value(row) : parse_now(row);
    const std::string value_key = history_key(parsed.tip.at);
    const bool reads_cold = !parsed.value_size && base.is_cold();
    if (reads_cold && base.load(Space::kHistory, value_key, Lookup::kExact)) ++loads;
    const bool is_spent = ++rows > kMeasuredRowsPerTick || live_bytes_ >= bytes_end;
    if (is_spent || loads > 0) {
      if (!next_row_) next_row_ = key;
      return !is_spent && loads < kMeasuredLoadsPerTick;
    }
    // The name of a row is stored twice: here, and in the history or an index.
    live_bytes_ += kLiveRowOverheadBytes + 2 * key.size() + parsed.value_size.value_or(0);
    if (parsed.value_size) return true;
    const auto change = base.get(Space::kHistory, value_key).value_or(std::nullopt);
    if (change) live_bytes_ += decode_change(*change).value.size();
    return true;
  });
  if (!scanned || live_bytes_ > stored_bytes_ / kStoredPerLiveByteMax) {
    next_row_.reset();
    set_warning({});
  } else if (!next_row_) {
    set_warning("the CP store uses " + std::to_string(stored_bytes_ / kMebibyte) +
                " MiB, but live data needs only about " +
                std::to_string(live_bytes_ / kMebibyte + 1) +
                " MiB. The rest is history. Run capstan compact, or set "
                "--auto-compaction-retention");
  }
}

void HistoryMonitor::set_warning(std::string warning) {
  if (!warning.empty()) trace(Level::kWarn, "history_large", warning);
  warning_ = std::move(warning);
}

}  // namespace capstan::cp
