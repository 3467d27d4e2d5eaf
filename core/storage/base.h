// The base: the ordered key-value store under the table, written only by checkpoints. lmdb_base.cc
// is the real one; tests/support has one in memory with the same transaction and crash semantics.
//
// Keys live in spaces that do not mix. A commit is atomic and durable when it returns; it is the
// only way in. Reads see the last commit.
//
// Snapshot install goes through a second generation: stage() fills it piece by piece while the
// first still serves, install() switches to it and drops the old one in one transaction.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/page_load.h"
#include "core/util/limits.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

enum class Space : std::uint8_t {
  kMeta,      // engine's own facts: applied index, configuration, version vector, ...
  kNow,       // CP  key -> head and place of its current version
  kGone,      // CP  deleted key -> place of its last change
  kHistory,   // CP  place (revision, sub) -> change, with its value
  kRequests,  // request id -> its reply, a bounded window
  kCell,      // AP  key -> cell
  kConflict,  // AP  number -> conflict with body
  kLease,     // CP  lease id -> lease
  kLeaseKey,  // CP  lease id and a key that hangs on it
  kTally,     // collection -> how many elements it has (datatypes/element.h)
  kOrder,     // collection, score and element of sorted sets -> nothing
  kCount
};

struct Change {
  Space space;
  std::string key;
  std::optional<std::string> value;  // nullopt: erase
};

// A change by reference; value nullopt: erase.
struct ChangeRef {
  Space space;
  ByteView key;
  std::optional<ByteView> value;
};

// Changes sorted by (space, key), no key twice: a frozen table, or a vector. Immutable, so that the
// keeper can read it while the loop reads it too.
class ChangeSource {
 public:
  virtual ~ChangeSource() = default;
  // Return false to stop. The views last as long as the source.
  virtual void each(const std::function<bool(const ChangeRef&)>& visit) const = 0;
};

// Return false to stop the scan. The views are valid during the call only.
using Visitor = std::function<bool(ByteView key, ByteView value)>;

// A frozen view that outlives later commits, also an install(); for sending a snapshot and taking a
// backup. At most two at a time, and not for long: pages they pin cannot be reused.
class BaseView {
 public:
  virtual ~BaseView() = default;
  // Keys of `space` from `from` on (inclusive), ascending.
  virtual Status scan(Space space, ByteView from, const Visitor& visit) const = 0;
  // The default is a scan.
  virtual Result<std::optional<std::string>> get(Space space, ByteView key) const;
};

// Work on what the base holds that needs none of what is above it: the changes to make, sorted as
// ChangeSource says. Run where the base is written; it touches nothing but its own results, and may
// be run again.
using Amendment = std::function<Result<std::vector<Change>>(const BaseView& base)>;

// When the LMDB backend writes and merges sorted runs (core/storage/lmdb_writer.h).
struct RunPolicy {
  // Changes go to the tree if they dirty at most this much of it, or about their own size.
  std::uint64_t tree_bytes_min = std::uint64_t{8} << 20;
  std::size_t fan_in = 8;                             // runs of one level that start a merge
  std::uint64_t step_bytes = std::uint64_t{4} << 20;  // written by one transaction of a merge
  std::uint64_t filter_bytes_max = std::uint64_t{32} << 20;
  Micros quiet_time = 60 * kSecond;  // without a new run; then all runs move into the trees
  bool tombstones = false;           // runs may hold deletes, which release 0.3.0 cannot read
};

// kFirstFrom finds the first row of a scan.
enum class Lookup : bool { kExact, kFirstFrom };

// Threads: get and scans on one thread (the loop), commit, stage, install, drop_staged and amend
// on one other (the keeper). A view belongs to whoever asked for it.
class Base {
 public:
  virtual ~Base() = default;
  virtual Result<std::optional<std::string>> get(Space space, ByteView key) const = 0;
  // [from, to) ascending; `to` empty: to the end of the space.
  virtual Status scan(Space space, ByteView from, ByteView to, const Visitor& visit) const = 0;
  // (from, to) descending from just below `to` down to `from` inclusive.
  virtual Status scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const = 0;
  // All or nothing, durable on return. kNoSpace: nothing happened, try again later; any other error
  // is final.
  Status commit(const ChangeSource& changes) { return write(Generation::kLive, changes); }
  Status commit(const std::vector<Change>& changes);  // sorted as ChangeSource says

  virtual Result<std::unique_ptr<BaseView>> view() const = 0;

  // Whether recent reads have needed the disk. Only then is load() worth its cost.
  bool is_cold() const { return cold_; }
  // The number of times that the calling thread has waited for a page. It can cost a system call.
  virtual std::uint64_t page_faults() const { return 0; }
  // Starts to read the next pages that a lookup lacks, and does not wait. Those pages can lead to
  // further ones. Loads complete in order.
  virtual PageLoad load(Space, ByteView /*key*/, Lookup) const { return nullptr; }
  // Another thread calls the function after loads have completed, until it is replaced.
  virtual void on_loaded(const std::function<void()>&) {}

  // Pieces come sorted within themselves; a later piece may touch any key. What an earlier process
  // staged and did not install is gone at open.
  Status stage(const std::vector<Change>& changes);
  virtual Status install() = 0;
  virtual Status drop_staged() = 0;

  // Commits what `amendment` makes of the last commit.
  Status amend(const Amendment& amendment);

  // Lets later commits write sorted runs, which release 0.1.0 cannot read. Any thread.
  virtual void allow_runs(const RunPolicy&) {}
  // Does one bounded step of merging, on the thread that commits. It fails as commit() does, and
  // never changes what a read returns. Returns the delay until the next step, or nullopt if there
  // is none before the next commit. `now` is monotonic.
  virtual Result<std::optional<Micros>> maintain(Micros /*now*/) { return std::nullopt; }

  // Takes what was read here out of this process's memory; the system's cache of the file keeps it.
  // For reads that go far; it is done a little later. The loop's thread.
  virtual void let_go() const {}

  // Nothing is being written, nor will it be soon: gives back memory that writing took. The
  // keeper's thread.
  virtual void rest() {}
  // Returns all unused space to the file system, because the disk is nearly full. Runs on the
  // thread that commits, and fails as commit() does. kDeletedRows first removes the deleted rows
  // that wait for a merge, unless a view is open. That can cost a page for each of them.
  enum class Reclaim : bool { kFreePages, kDeletedRows };
  virtual Status reclaim(Reclaim) { return {}; }

  // What it takes on disk, and what of that the records take: the rest was freed and waits to be
  // used again or given back to the file system. Any thread.
  virtual std::uint64_t bytes_used() const = 0;
  virtual std::uint64_t bytes_live() const = 0;
  // The number of a commit that is durable, and not older than the last one that has returned. It
  // grows for the life of the file. 0: unknown. Any thread.
  virtual std::uint64_t last_commit() const { return 0; }
  // How long it took to write and sync the last transaction. The thread that commits.
  virtual Micros last_commit_duration() const { return 0; }

 protected:
  enum class Generation : std::uint8_t { kLive, kStaged };
  virtual Status write(Generation to, const ChangeSource& changes) = 0;
  void set_cold(bool cold) const { cold_ = cold; }

 private:
  mutable bool cold_ = false;  // only the thread that reads uses it
};

// The data directory of the LMDB backend that this thread is using or opening, otherwise null.
// Safe in a signal handler.
const char* current_base_directory();

// Opens or creates base.lmdb in `directory`. Every record carries 4 bytes of XXH3; one that does
// not match is kCorrupt. Keys may be up to kRowNameBytesMax and a little more (suffixes of the
// engines). `map_bytes` limits the file size. The memory map grows on demand up to that limit.
Result<std::unique_ptr<Base>> open_lmdb_base(const std::string& directory,
                                             std::uint64_t map_bytes = kLmdbMapBytes);

}  // namespace capstan
