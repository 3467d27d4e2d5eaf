// The data directory: lock, identity, log and base, opened in the one safe order.
//
//   PATH/lock        held while the process lives
//   PATH/identity    core/storage/identity.h
//   PATH/identity.reserve  space for replacing the identity file on a full disk
//   PATH/wal/        core/storage/wal.h
//   PATH/base.lmdb   core/storage/base.h
//   PATH/restoring   there while a restore fills the others
//   PATH/damaged     the base cannot be read; what it says is why
//   PATH/base.damaged  that base, until what is still in it has been looked at
//
// A first start leaves the mark "creating", makes the log and the base, then the identity, and
// takes identity: a crash between leaves nothing that was ever acknowledged, and the next start
// starts over. Afterwards a WAL without an identity is refused. So is a damaged or missing WAL or
// backend, unless peers can rebuild the store. A CP member does not vote until it is rebuilt.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/storage/base.h"
#include "core/storage/file.h"
#include "core/storage/identity.h"
#include "core/storage/wal.h"

namespace capstan {

struct DataDirOptions {
  std::string path;
  IdentityWanted want;
  std::size_t segment_bytes = kWalSegmentBytes;
  std::uint64_t map_bytes = kLmdbMapBytes;
  bool restores = false;      // a restore fills it; until end_restore() no node starts on it
  bool refills = false;       // other members have the data, too: a damaged base is set aside
  bool salvages = false;      // accepts a damaged WAL without peers, to recover the remainder
  // What the base of a first start begins with, if anything. After a crash it is asked again.
  std::function<Status(Base& base)> first_rows = nullptr;
  std::uint64_t entropy = 0;  // draws the node id and the salts; must differ at every start
  // Optional: a file outside of `path` that records the store's existence, so that the loss of the
  // whole directory is detected. Delete it before deleting the store.
  std::string receipt = {};
};

struct DataDir {
  std::unique_ptr<FileLock> lock;
  std::unique_ptr<Directory> root;
  std::unique_ptr<Directory> wal_directory;  // outlives the log
  Identity identity;                         // incarnation already counted up, on disk
  Wal::Recovery log;
  std::unique_ptr<Base> base;
  bool fresh = false;  // this disk's first start
  // Where the damaged base is that `base`, which is empty, replaces; until end_refill().
  std::string damaged;
};

// True if a node has been made there before: it is who its identity says.
Result<bool> has_identity(const std::string& path);

// kBusy: another process has it. kMismatch, kCorrupt: as the parts say. kNotFound: an identity
// without a log or the other way round. Nothing is written before the identity has been checked.
Result<DataDir> open_data_dir(const DataDirOptions& options);
// All is in it: from now on a node may start there.
Status end_restore(DataDir& data);

// The next start, if it refills, sets the base aside. Safe in a signal handler. Returns false if
// the marker cannot be stored.
bool mark_damaged(int root, const char* why);
// What is to be kept of the damaged base is durable elsewhere: forgets it.
Status end_refill(DataDir& data);

// Whether an empty store opens as damaged. A deleted AP store must not count towards a quorum as a
// new one does.
bool has_lost_wal(Mode mode, bool existed_before);

}  // namespace capstan
