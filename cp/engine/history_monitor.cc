#include "cp/engine/history_monitor.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/trace.h"

namespace capstan::cp {
namespace {

constexpr std::uint64_t kMebibyte = 1 << 20;
constexpr std::uint64_t kMonitoredStoreBytesMin = 128 * kMebibyte;
constexpr std::uint64_t kStoredPerLiveByteMax = 10;
constexpr std::uint64_t kLiveRowOverheadBytes = 128;  // headers, index entries and page slack
constexpr std::size_t kMeasuredRowsPerTick = 64;
constexpr std::uint64_t kMeasuredBytesPerTick = 256 << 10;
constexpr Micros kMeasurementInterval = 3600 * kSecond;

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

void HistoryMonitor::measure_some() {
  // A scan would sort the rows of a large write, and step over those that it erased, in one piece.
  const Table& table = ctx_.table;
  const bool awaits_checkpoint =
      table.freezing() || table.bytes() > ctx_.config.checkpoint_table_bytes;
  if (awaits_checkpoint || !table.prepare_scan(Space::kNow)) return;
  const std::uint64_t bytes_end = live_bytes_ + kMeasuredBytesPerTick;
  std::size_t rows = 0;
  const KeyBounds rest = KeyBounds::between(std::exchange(next_row_, {}).value_or(""), "");
  ctx_.machine.mvcc().each(rest, Mvcc::Values::kRead, [&](const KeyValue& kv) {
    // The name of a row is stored in the index and in the history.
    live_bytes_ += kLiveRowOverheadBytes + 2 * kv.key.size() + kv.value.size();
    if (++rows < kMeasuredRowsPerTick && live_bytes_ < bytes_end) return true;
    next_row_ = kv.key + '\0';
    return false;
  });
  if (live_bytes_ > stored_bytes_ / kStoredPerLiveByteMax) {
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
