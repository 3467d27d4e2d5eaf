// Decides how a store is created, reopened or rebuilt. It does no I/O; data_dir.h runs the plan.
//
// Invariants:
//   S1  A refused directory is not changed.
//   S2  A new store gets its identity after its WAL and backend. Until then it has the marker
//       `creating`, has acknowledged nothing, and is created again after a crash.
//   S3  A store that has lost a file opens only if peers can rebuild it, or to salvage the rest.
//   S4  A corrupted backend keeps the marker `damaged` until its salvaged writes are durable.
//   S5  After a crash at any step, the next plan completes the work.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/storage/wal.h"
#include "node/startup/file_step.h"
#include "node/startup/store_files.h"

namespace capstan::node {

// The values of one start that come from entropy or from the clock.
struct StoreDraws {
  NodeId node = {};  // of a new store
  std::uint64_t salt = 0, incarnation = 0;
  std::uint64_t position_floor = 0;  // see WalOptions
};

struct DataDirOptions {
  std::string path;
  IdentityWanted want;
  std::size_t segment_bytes = kWalSegmentBytes;
  std::uint64_t map_bytes = kLmdbMapBytes;
  bool restores = false;  // no node starts on the store until end_restore()
  bool refills = false;   // peers can rebuild the store
  bool serves = false;    // the markers `replicated` and `standalone` record and override `refills`
  bool salvages = false;  // accepts a damaged WAL without peers, to recover the remainder
  // Fills the backend of a new store. After a crash it is called again.
  std::function<Status(Base& base)> first_rows = nullptr;
  // Optional: a file outside of `path` that records the store's existence, so that the loss of the
  // whole directory is detected. Delete it before deleting the store.
  std::string receipt = {};
  std::optional<StoreDraws> draws = {};           // nullopt: from the operating system
  std::optional<std::size_t> past_segments = {};  // nullopt: the default of the mode
  std::size_t sector_bytes = 4096;
  std::size_t reserve_bytes = std::size_t{64} * 1024;
};

enum class StoreStep : std::uint8_t {
  kCheckBackend,
  kOpenBackend,
  kOpenWal,
  kAddFirstRows,
  kStoreIdentity,
  kSalvage,  // copies unreplicated AP writes from the damaged backend
};

struct StorePlan {
  Identity identity;  // with the incarnation of this start
  WalOptions wal;
  bool is_new = false, refills = false, replaces_backend = false;
  std::vector<std::variant<FileStep, StoreStep>> steps;
};

// Errors: kMismatch or kCorrupt, with the remedy; the error of an unreadable identity.
Result<StorePlan> plan_store(const StoreFiles& found, const DataDirOptions& options,
                             const StoreDraws& draws);

// Explains corruption that no peer can repair. Other errors are returned unchanged.
std::unexpected<Error> unrepairable(const std::string& path, const Error& error,
                                    const std::string& other_remedy = {});

}  // namespace capstan::node
