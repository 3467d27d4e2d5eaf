// The write-ahead log: one per node, for both engines. wal_format.cc has every byte.
//
//   segment   fixed size, zero-filled before use, recycled after; named by sequence
//   group     what one append() wrote: one pwritev and one sync. Its checksum is salted with the
//             segment's salt and chained to the group before, and group g is only written after
//             g-1 is durable: finding g proves that g-1 was once durable.
//
// open() tells a torn tail (a last group that was never acknowledged: cut) from rot (a bad group
// that something behind it proves to have been durable: not cut; the log is impaired from there).
// A truncated or missing segment (core/storage/wal_manifest.h) counts as rot.
// After a rot the log goes on in a new segment behind a gap, and stays impaired at every open until
// release() has passed the gap: the engine refills what is missing, then checkpoints.
// The sketch: one group costs its bytes once through memcpy and XXH3, and one pwrite + fdatasync,
// about 100 us for up to 64 KiB on the machine in docs/benchmarks.md. No allocation a group.
//
// Blocking; owned by the disk thread or the simulator.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "core/storage/disk.h"
#include "core/storage/file.h"
#include "core/util/limits.h"
#include "core/util/result.h"

namespace capstan {

struct WalOptions {
  ClusterId cluster;
  NodeId node;
  std::size_t segment_bytes = kWalSegmentBytes;  // a multiple of 4 KiB, at least 16 KiB
  std::uint64_t salt_seed = 0;  // segments' salts are drawn from it; the caller's entropy or seed
  std::size_t past =
      kWalPastSegments;       // released segments that stay readable (core/storage/wal_reader.h)
  bool must_exist = false;    // a directory without segments has lost them
  bool accepts_loss = true;   // false: newly found damage is kCorrupt and changes nothing
  bool backend_lost = false;  // records a gap: released records are gone with the backend
  // If the manifest is lost with the newest segment, positions resume above this value.
  std::uint64_t position_floor = 0;
  std::uint64_t backend_commit = 0;  // for the manifest, until release() names a later one
  // The unit that a power failure can garble: 512 or 4096. Empty groups fill a sector before it is
  // synced, so no later write touches it. Positions are therefore not consecutive.
  std::size_t sector_bytes = 512;
};

class Wal {
 public:
  struct Impaired {
    std::uint64_t position =
        0;  // of the first bad group; records from here to the gap's end are lost
    // The same of the last gap, where there are several: a log may rot again behind a gap that is
    // not released yet. Only what lies behind this one was written by somebody who knew of it all.
    std::uint64_t last_position = 0;
    std::string why;
  };
  struct Recovery;
  struct State;  // core/storage/wal_state.h; nobody else's business
  enum class Spares { kReady, kFilling, kNoSpace };

  // Opens or creates the log in `directory` and replays it; what it returns is durable. Errors:
  // kMismatch (another cluster, node or a newer format), kCorrupt, kIo, kNoSpace.
  static Result<Recovery> open(Directory& directory, WalOptions options);
  // True if `directory` holds a log.
  static Result<bool> exists(Directory& directory);
  // True if the WAL creates files of this name.
  static bool owns(const std::string& name);

  // Writes one group, not yet durable. Returns its position. kTooLarge (above kWalGroupBytesMax)
  // and kNoSpace (no spare, and the disk is full) leave the log as it was; kIo is final.
  Result<std::uint64_t> append(std::span<const Record> records);
  // Appends bypass the page cache. This saves CPU time if each one is followed by a sync.
  void set_direct(bool direct);
  // What a record adds to its group; for filling groups up to kWalGroupBytesMax.
  static std::size_t record_bytes(const Record& record);
  // Keeps the unsynced groups in memory, up to one segment. After kNoSpace, the kernel may have
  // dropped them, so the next append() or sync() first writes them again. Call it before append().
  void enable_sync_retries();
  // Makes all groups so far durable. An error is final, except kNoSpace if retries are enabled.
  Status sync();
  // After a pause: an empty group, synced, so that the last real one is provably durable. Nothing
  // if the last one is empty.
  Status seal();
  // Segments that lie wholly below `position` are needed no more; the last one always stays. Of
  // them the newest stay readable until the next start, unless the disk is full; the others are
  // recycled. `backend_commit` is a durable commit of the backend that contains their records.
  Status release(std::uint64_t position, std::uint64_t backend_commit = 0);
  // Released segments with groups from `position` on stay readable; 0: no such groups. Deletes the
  // segments that only the previous call kept.
  Status retain(std::uint64_t position);
  // Gives the disk back the released segments that are still readable, after making up `spares`.
  Status drop_past(std::size_t spares = 0);
  // Deletes all but `keep` spare segments.
  Status drop_spares(std::size_t keep);
  // Keeps `count` spare zero-filled segments. One call does one slice of at most 1 MiB; call again,
  // when idle, while it says kFilling.
  Result<Spares> prepare_spares(std::size_t count);
  std::size_t spares() const;
  std::size_t segment_bytes() const;
  // Bytes that can be appended without allocating disk space.
  std::uint64_t preallocated_bytes() const;
  std::uint64_t bytes() const;     // of live segments
  std::uint64_t position() const;  // of the last group

  ~Wal();

 private:
  explicit Wal(std::unique_ptr<State> state);
  std::unique_ptr<State> state_;
};

struct Wal::Recovery {
  std::unique_ptr<Wal> wal;
  // Oldest first; if impaired, without what lies from the first bad group to the end of the gap.
  std::vector<RecoveredRecord> records;
  std::optional<Impaired> impaired;
  // Whole records found inside the gap. They may not be applied, since something before them is
  // missing; but facts that must not be forgotten (term, vote, incarnation) can be read off them.
  std::vector<RecoveredRecord> salvaged;
  bool torn_tail_cut = false;
  bool fresh = false;  // there was no log; an empty one was created
};

}  // namespace capstan
