// The asynchronous disk the engines see: append to the node's one WAL, checkpoint the table into
// the base, install a snapshot. core/storage/disk_thread.h does it on real threads, tests/sim on
// simulated time.
//
// Completions come back on the engine's thread, between begin_turn() and end_turn(), in order.
// There is no error path for append: a write or sync that fails ends the process,
// since afterwards nobody knows what the disk holds. Space is different: writes_allowed() turns
// false while there is still room to finish what was begun.
#pragma once

#include <functional>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/table.h"
#include "core/util/types.h"

namespace capstan {

enum class RecordType : std::uint8_t {
  kHardState = 1,  // CP: term, vote, ... (cp/raft_codec)
  kEntry = 2,      // CP: one log entry; a lower index than the last drops the old suffix
  kDelta = 3,      // AP: one batch of one origin
  kMark = 4,       // either engine's own small facts (clean stop, incarnation, install)
  kCommit = 5,     // CP: all up to this entry was committed when it was written
};

// What goes to the WAL: a small header the engine encodes, and bytes shared with the network.
struct Record {
  RecordType type;
  std::string head;
  SharedBytes body;  // may be null
};

// A recovered record; the bytes of head and body, joined as they were appended.
struct RecoveredRecord {
  RecordType type;
  std::string head;
  SharedBytes body;
  std::uint64_t position = 0;  // of its group, see Disk::append
};

class Disk {
 public:
  virtual ~Disk() = default;

  // Queues records behind all earlier ones. When they are durable (as --durability says), `done`
  // gets the position of their group: positions grow, and release() takes them. A record is there
  // whole or not at all; of several, a crash may leave the first few.
  virtual void append(std::vector<Record> records,
                      std::move_only_function<void(std::uint64_t position)> done) = 0;

  // Commits a frozen table to the base; one at a time. Then `done`. A full disk delays it.
  virtual void checkpoint(Table::Frozen frozen, std::move_only_function<void()> done) = 0;

  // Base::amend() on what all that was asked before has left there, on another thread; then `done`.
  virtual void amend(Amendment amendment, std::move_only_function<void()> done) = 0;

  // Returns the free pages of the base to the file system, after all that was asked before.
  virtual void defragment(std::move_only_function<void()> done) { done(); }

  // No record below `position` is needed any more: its segments may be reused.
  virtual void release(std::uint64_t position) = 0;

  // Released groups from `position` on stay readable until the next call; 0 ends this. A restart
  // or a shortage of disk space ends it too.
  virtual void retain_log(std::uint64_t position) = 0;

  // The log's records from group `position` on, about `bytes_max` of them, on another thread;
  // `done` gets none if that group is not there any more. Released ones are, for a while.
  virtual void read_log(std::uint64_t position, std::size_t bytes_max,
                        std::move_only_function<void(std::vector<RecoveredRecord>)> done) = 0;

  // Snapshot install, in order, with checkpoints too: stage pieces, then switch. After install's
  // `done`, the engine calls Table::reset().
  virtual void stage(std::vector<Change> changes, std::move_only_function<void()> done) = 0;
  virtual void install(std::move_only_function<void()> done) = 0;
  virtual void drop_staged() = 0;

  virtual Durability durability() const = 0;
  // A disk that fills up withdraws these three in order, and restores them automatically. Reads
  // always work. append() is always legal, but its completion waits for space.
  // False below the free-space reserve: refuse client requests that add data with kNoSpace.
  virtual bool writes_allowed() const = 0;
  // False when the WAL is nearly exhausted: also accept no entries, deltas or snapshots from peers.
  virtual bool replication_allowed() const { return true; }
  // False while the WAL waits for space: also refuse deletes with kNoSpace.
  virtual bool deletes_allowed() const { return true; }
  // The free space above the reserve, at the last measurement.
  virtual std::uint64_t usable_bytes() const { return writes_allowed() ? UINT64_MAX : 0; }
  virtual std::uint64_t wal_bytes() const = 0;
};

}  // namespace capstan
