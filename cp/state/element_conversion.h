// Converts the elements that were stored before cluster version 4 (cp/state/now_row.h).
//
// Each member converts its store in its own time, because no result, revision or digest depends on
// the progress. There are two phases:
//
//   kCopy   moves each element's value from the history into its row
//   kPurge  erases those history rows, after a compaction has passed the upgrade
//
//   "meta": "cp/conversion"   u8 phase, rest next key. The row is absent after the last phase.
//
// Invariant: the progress is committed with the rows that it describes. A crash, a snapshot or a
// backup therefore carries a conversion that can continue.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/storage/table.h"

namespace capstan::cp {

enum class ConversionPhase : std::uint8_t { kDone = 0, kCopy = 1, kPurge = 2 };

// Does nothing if the store has no elements.
void begin_conversion(Table& table);
ConversionPhase conversion_phase(const Table& table);

// One step of kCopy, between two commands.
void copy_element_values(Table& table, std::size_t rows_max);
// Whether a checkpoint holds the end of kCopy. Until then, a purge changes nothing.
bool is_purge_ready(const Base& base);
// One step of kPurge, for Disk::amend. The sweep must have passed `upgraded_at`.
Result<std::vector<Change>> purge_element_history(const BaseView& base, Revision upgraded_at,
                                                  std::size_t rows_max);

}  // namespace capstan::cp
