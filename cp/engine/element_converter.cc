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
  const Revision upgraded_at = ctx_.machine.mvcc().upgraded_at();
  if (ctx_.machine.mvcc().sweep_state().swept <= upgraded_at) return;
  const std::size_t rows = ctx_.config.sweep_changes;
  if (phase == ConversionPhase::kPurge && is_purge_ready(ctx_.base)) {
    purge([=](const BaseView& base) { return purge_element_history(base, upgraded_at, rows); });
  } else if (has_released_rows(ctx_.table, ctx_.base)) {
    purge([=](const BaseView& base) { return erase_released_rows(base, rows); });
  }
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
  if (conversion_phase(ctx_.table) == ConversionPhase::kKeep) begin_purge(ctx_.table);
  log_.request_checkpoint();
  trace(Level::kInfo, "collections_converted",
        ctx_.config.name + " has converted its collections to cluster version 5");
}

// The copies leave room for clients, and for the move to pages.
bool ElementConverter::has_room_to_copy() const {
  constexpr std::uint64_t kShares = 2;
  const std::uint64_t quota = space_.quota(), stored = ctx_.base.bytes_live();
  return (quota == 0 || stored + ctx_.table.bytes() <= quota / 4 * 3) &&
         ctx_.disk.usable_bytes() > stored / kShares;
}

void ElementConverter::copy() {
  const bool has_room = has_room_to_copy();
  if (!has_room && !ctx_.machine.mvcc().uses_pages()) {
    if (std::exchange(has_warned_, true)) return;
    return trace(
        Level::kWarn, "conversion_paused",
        ctx_.config.name +
            " lacks the disk space or quota to convert its collections at "
            "cluster version 4. It serves them meanwhile. Cluster version 5 needs less space.");
  }
  if (!has_room && keep_element_values(ctx_.table)) {
    log_.on_local_change();
    return trace(Level::kInfo, "values_kept",
                 ctx_.config.name +
                     " lacks the disk space or quota to copy the values of its "
                     "collections, so it converts them in place");
  }
  if (!ctx_.disk.writes_allowed()) return;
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

void ElementConverter::purge(Amendment step) {
  constexpr Micros kRestPerStepTime = 3;
  CAPSTAN_ASSERT(!purging_ && !ctx_.installing);
  purging_ = true;
  ctx_.disk.amend(std::move(step), ctx_.guard([this, begun = ctx_.now.monotonic] {
    purging_ = false;
    rests_until_ = ctx_.now.monotonic + kRestPerStepTime * ctx_.since(begun);
  }));
}

}  // namespace capstan::cp
