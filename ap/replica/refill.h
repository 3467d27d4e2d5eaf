// A base that is damaged is not patched: an empty one takes its place, and the other members fill
// it as they do a new node's. What they may not have is kept: the last writes that this node took,
// each once, however many bases of this node had it.
//
//   the damaged base ─► each record that is whole ─┐
//   the log ──────────► each batch ────────────────┴─► refill_rows() ─► the new base
//
// Until it has all that another member has, the node serves nobody. What was kept comes back, once
// it has met every member, as far as none of them had it: ap/replica/rebuild.h.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/disk.h"

namespace capstan::ap {

// Shows the records of a space that are whole, in any order, old ones among them.
using WholeRecords = std::function<void(Space space, const Visitor& visit)>;

// The first rows of the new base, sorted as ChangeSource says.
//   cost  two passes over the records; memory for what is not known to be everywhere
std::vector<Change> refill_rows(const WholeRecords& each, const std::vector<RecoveredRecord>& log);

// ---- For the replica, which reads them ----------------------------------------------------------

inline constexpr ByteView kRefillName = "ap.w";  // in Space::kMeta

struct RefillState {
  bool filling = false;    // it has yet to get all that another member has
  std::uint64_t from = 0;  // the log's records before this position were told by the old base
  // None that a client was ever told is above it. So revisions go on, and who watched one that is
  // lost hears that it is compacted.
  Revision revision;
  std::uint64_t number = 0;  // how many bases were damaged, this one's forerunner the last
  std::string done;          // up to this row all that was kept is back
};
std::string encode_refill(const RefillState& state);
RefillState decode_refill(ByteView bytes);

// In Space::kMeta, behind this prefix: a row for each cell that was kept. Its name is the number of
// the base that had it, and the key; they come back in order.
inline constexpr ByteView kKeptPrefix = "ap.r", kKeptEnd = "ap.s";
inline std::string kept_name(ByteView row) { return std::string(kKeptPrefix).append(row); }
std::string row_of(std::uint64_t number, ByteView key);
std::uint64_t number_of(ByteView row);
std::string key_of(ByteView row);

}  // namespace capstan::ap
