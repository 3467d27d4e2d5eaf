// Converts the elements that were stored before cluster version 4 (cp/state/now_row.h).
//
// Each member converts its store in its own time, because no result, revision or digest depends on
// the progress. The phases are:
//
//   kCopy   moves each element's value from the history into its row
//   kKeep   ends kCopy early, if space is short and pages can take the rest. A page then refers to
//           the history row of a value, as it refers to the row of a large one.
//   kPurge  erases the history rows that no element refers to, after a compaction has passed the
//           upgrade
//
//   "meta": "cp/conversion"   u8 phase, rest next key. The row is absent after the last phase.
//   "meta": "cp/kept"         Empty. It exists from kKeep on.
//   "order": "r", place       Empty. No element refers to that history row any more.
//
// Invariant: the progress is committed with the rows that it describes. A crash, a snapshot or a
// backup therefore carries a conversion that can continue.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/storage/table.h"
#include "cp/state/history.h"

namespace capstan::cp {

enum class ConversionPhase : std::uint8_t { kDone = 0, kCopy = 1, kPurge = 2, kKeep = 3 };

// A value up to this size always enters its page.
inline constexpr std::size_t kCopiedValueBytes = 32;

// Does nothing if the store has no elements.
void begin_conversion(Table& table);
ConversionPhase conversion_phase(const Table& table);

// One step of kCopy, between two commands.
void copy_element_values(Table& table, std::size_t rows_max);
// Begins kKeep. Returns false while deadlines have yet to be copied, because no page takes them.
bool keep_element_values(Table& table);
// Ends kKeep. All rows must be in pages.
void begin_purge(Table& table);
// A command cannot erase an old history row, so it leaves that to erase_released_rows().
void release_history_row(Table& table, Place place);
bool has_released_rows(const Table& table, const Base& base);
// For Disk::amend. The sweep must have passed the upgrade, because it needs the rows' links.
Result<std::vector<Change>> erase_released_rows(const BaseView& base, std::size_t rows_max);
// Whether a checkpoint holds the beginning of kPurge. Until then, a purge changes nothing.
bool is_purge_ready(const Base& base);
// One step of kPurge, for Disk::amend. The sweep must have passed `upgraded_at`.
Result<std::vector<Change>> purge_element_history(const BaseView& base, Revision upgraded_at,
                                                  std::size_t rows_max);

}  // namespace capstan::cp
