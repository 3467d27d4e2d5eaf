// What a replica knows, as each checkpoint keeps it beside the cells (see saved_state.cc).
#pragma once

#include <array>
#include <string>

#include "ap/wire/message.h"
#include "core/storage/table.h"
#include "core/util/hash.h"
#include "core/util/hlc.h"
#include "core/util/types.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

inline constexpr ByteView kStateName = "ap.m";  // in Space::kMeta
inline constexpr ByteView kGroupName = "ap.g";  // the same: encoded, as ap/wire/group.h has it
inline constexpr ByteView kProvisionalName = "ap.p";  // see ap/replica/provisional_writes.h
inline constexpr ByteView kGapName = "ap.k";          // see ap/replica/wal_replay.h
inline constexpr ByteView kVoterName = "ap.q";        // see ap/engine/voter_state.h
// Also in Space::kMeta: the prefix and the number of a partition interval (ap/engine/episodes.h).
inline constexpr ByteView kEpisodePrefix = "ap.e", kEpisodeEnd = "ap.f";
// Also in Space::kMeta: a staged sync (ap/replica/sync_stage.h), and the cells that served syncs
// have copied (ap/replica/cell_snapshots.h).
inline constexpr ByteView kStageName = "ap.t", kStageEnd = "ap.u";
inline constexpr ByteView kPartialMergePrefix = "ap.t\xff\xff";  // follows the staged cells
inline constexpr ByteView kSnapshotPrefix = "ap.o", kSnapshotEnd = "ap.p";
inline bool is_sync_row(ByteView name) {
  return name.starts_with(kStageName) || name.starts_with(kSnapshotPrefix);
}

// Stores an encoded partition interval. Only the latest kEpisodesKept stay.
void keep_episode(Table& table, ByteView encoded);

struct SavedState {
  VersionVector vector;
  AheadVectors ahead;
  VersionVector trimmed;
  Stamp clock, forgotten;
  VersionVector exposed;
  Stamp exposed_from;
  Actor sound;
  Revision revision;
  std::uint64_t keys = 0, tombstones = 0;
  std::array<Hash128, kBuckets> digests{};
};

std::string encode_state(const SavedState& state);
// The base has checked a checksum, so bytes that do not decode are our own mistake: asserts.
SavedState decode_state(ByteView bytes);

}  // namespace capstan::ap
