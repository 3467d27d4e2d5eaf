// What this path writes to the log (see log_record.cc): a small head that says what the
// record is, then for a delta or slice its packed bytes, the same that went over the wire.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "core/storage/disk.h"
#include "core/util/hlc.h"
#include "core/util/result.h"
#include "crdt/key/head.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

enum class RecordKind : std::uint8_t {
  kLocal = 1,   // kDelta: a batch written here; the dots it replaced
  kRemote = 2,  // kDelta: a batch of another origin
  kSlice = 3,   // kDelta: a slice of a sync and what it meant here
  kClean = 4,   // kMark: a clean stop: the actor's last dot; means something only at the very end
  kInUse = 5,   // kMark: one of the numbers below
  kSound = 6,   // kMark: what the actor writes from here on is not exposed
  kAllHeeded = 7,     // kMark: nothing written before is, either
  kGroup = 8,         // kMark: who belongs to the cluster
  kEpisode = 9,       // kMark: an episode as it is now (ap/engine/episodes.h)
  kBroughtBack = 10,  // kDelta: as kLocal, of what a damaged base still held (ap/replica/refill.h)
  kPastLives = 11,    // kMark: lives that are over, which deltas from here on may name
  kVoter = 12,        // kMark: the row kVoterName; needs cluster version 3
  kConflicts = 13,    // kMark: entries of another conflict log; needs cluster version 4
  kAfterMerge = 14,   // kDelta: as kLocal, but it follows the next merge (ap/replica/key_merger.h)
  kStoresKeys = 15,   // kMark: the conversion begins or ends (ap/legacy/legacy.h)
};

// Numbers in a kInUse record, which release 0.1.0 ignores. An even number ends the provisional
// writes, and is the HLC at that point or 0.
inline constexpr std::uint64_t kProvisionalBegins = 1;
inline constexpr std::uint64_t kRebuildEnds = 3;
// A start that found a WAL gap logs a hash of its recovered vectors, with these bits set.
inline constexpr std::uint64_t kGapRecovered = 5;
// The actor's next batch ends in the middle of a request.
inline constexpr std::uint64_t kBatchContinues = 9;
// In a kStoresKeys record, in place of 0.
inline constexpr std::uint64_t kConversionEnds = 1;

// The clocks of merges in parts, by their IDs (ap/replica/partial_merges.h).
using MergeClocks = std::map<std::uint64_t, KeyClock>;

// What a slice meant to the replica that received it.
struct SliceContext {
  VersionVector vector;      // the sender's at this slice
  VersionVector cover = {};  // with the last slice: what the whole sync covers
  VersionVector trimmed;
  Stamp forgotten;
  KeyDots drops = {};  // sorted: writes that the sender has collected, and stale ones
  MergeClocks merges = {};  // those that the slice ends
};

struct LogRecord {
  RecordKind kind = RecordKind::kRemote;
  SliceContext slice;        // kSlice
  Incarnation start = 0;     // kClean
  Dot dot;                   // kClean: may have sequence 0; others: their number
  std::string group;         // kGroup (ap/wire/group.h)
  VersionVector past_lives;  // kPastLives (ap/replica/past_lives.h)
  std::string episode;       // kEpisode
  std::string row;           // kBroughtBack: that is done with it; kVoter: its value
  std::vector<Loss> losses;  // kConflicts
  SharedBytes packed;        // kDelta records
};

std::string head_of(RecordKind kind);  // kLocal, kRemote
std::string head_brought_back(const std::string& row);
std::string head_of_slice(const SliceContext& context);
// `start`: the incarnation of the start that ends here. Only release 0.1.0 reads it.
std::string mark_clean(const Dot& last, Incarnation start);
// kInUse, kSound, kAllHeeded, kStoresKeys.
std::string mark_of(RecordKind kind, const Actor& actor, std::uint64_t number = 0);

std::string mark_of_group(const std::string& group);
std::string mark_past_lives(const VersionVector& list);
std::string mark_episode(const std::string& encoded);
std::string mark_voter(const std::string& row);
std::string mark_conflicts(const std::vector<Loss>& losses);

// Takes head and body as the log gave them back. kMalformed.
Result<LogRecord> read_record(const RecoveredRecord& record);

}  // namespace capstan::ap
