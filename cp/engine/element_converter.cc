#include "cp/engine/element_converter.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "cp/state/element_conversion.h"
#include "cp/state/live_rows.h"

namespace capstan::cp {

void ElementConverter::tick() {
  if (ctx_.installing || ctx_.stopping || purging_ || ctx_.now.monotonic < rests_until_) return;
  if (!ctx_.machine.mvcc().upgraded_at()) return;
  rests_until_ = ctx_.now.monotonic + kSecond;  // unless there is work; a snapshot can bring some
  const ConversionPhase phase = conversion_phase(ctx_.table);
  const PagedKeys& pages = ctx_.machine.mvcc().live().pages();
  if (phase == ConversionPhase::kCopy) return copy();
  if (pages.is_started() && !pages.is_complete()) move_to_pages();
  if (phase == ConversionPhase::kPurge) purge();
}

std::size_t ElementConverter::rows_per_step() const {
  constexpr std::size_t kRows = 512, kColdRows = 16;
  return std::min(ctx_.base.is_cold() ? kColdRows : kRows, ctx_.config.sweep_changes);
}

void ElementConverter::move_to_pages() {
  if (!ctx_.disk.writes_allowed()) return;
  rests_until_ = 0;
  if (ctx_.table.bytes() > ctx_.config.checkpoint_table_bytes) return;
  if (!pace_.run([this] { ctx_.machine.move_rows_to_pages(rows_per_step()); })) {
    return log_.request_checkpoint();
  }
  log_.on_local_change();
  if (!ctx_.machine.mvcc().live().pages().is_complete()) return;
  log_.request_checkpoint();
  trace(Level::kInfo, "collections_converted",
        ctx_.config.name + " has converted its collections to cluster version 5");
}

// The paced checkpoints that are under way take less than this share of the store.
bool ElementConverter::has_room_to_copy() {
  constexpr std::uint64_t kShares = 4;
  const std::uint64_t needed = ctx_.base.bytes_live() / kShares;
  if (ctx_.disk.usable_bytes() > needed) return true;
  if (!std::exchange(has_warned_, true)) {
    trace(Level::kWarn, "conversion_paused",
          ctx_.config.name + " needs more than " + std::to_string(needed) +
              " free bytes above --free-bytes-min to continue the conversion of its collections. "
              "It serves them meanwhile. Add disk space.");
  }
  return false;
}

void ElementConverter::copy() {
  const std::uint64_t quota = space_.quota();
  const bool near_quota = quota != 0 && ctx_.base.bytes_live() + ctx_.table.bytes() > quota / 4 * 3;
  if (near_quota || !has_room_to_copy()) return;
  rests_until_ = 0;
  if (ctx_.table.bytes() > ctx_.config.checkpoint_table_bytes) return;
  if (!pace_.run([this] { copy_element_values(ctx_.table, rows_per_step()); })) {
    return log_.request_checkpoint();
  }
  log_.on_local_change();
  if (conversion_phase(ctx_.table) == ConversionPhase::kCopy) return;
  log_.request_checkpoint();
  trace(Level::kInfo, "elements_converted",
        ctx_.config.name + " has converted its collections and TTLs to cluster version 4");
}

void ElementConverter::purge() {
  constexpr Micros kRestPerStepTime = 3;
  const Revision upgraded_at = ctx_.machine.mvcc().upgraded_at();
  if (ctx_.machine.mvcc().sweep_state().swept <= upgraded_at) return;
  if (!is_purge_ready(ctx_.base)) return;
  CAPSTAN_ASSERT(!purging_ && !ctx_.installing);
  purging_ = true;
  const auto step = [upgraded_at, rows = ctx_.config.sweep_changes](const BaseView& base) {
    return purge_element_history(base, upgraded_at, rows);
  };
  ctx_.disk.amend(step, ctx_.guard([this, begun = ctx_.now.monotonic] {
    purging_ = false;
    rests_until_ = ctx_.now.monotonic + kRestPerStepTime * ctx_.since(begun);
  }));
}

}  // namespace capstan::cp
