// What the directory of one store holds at a start. docs/formats.md describes each file.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/storage/identity.h"
#include "node/startup/file_system.h"

namespace capstan::node {

inline constexpr const char* kLockFile = "lock";
inline constexpr const char* kIdentityFile = "identity";
inline constexpr const char* kReserveFile = "identity.reserve";
inline constexpr const char* kBackendLockFile = "base.lmdb-lock";
inline constexpr const char* kDamagedBackend = "base.damaged";
inline constexpr const char* kQuarantinedBackend = "base.quarantined";
inline constexpr const char* kCreatingMarker = "creating";
inline constexpr const char* kRestoringMarker = "restoring";
inline constexpr const char* kDamagedMarker = "damaged";
inline constexpr const char* kReplicatedMarker = "replicated";
inline constexpr const char* kStandaloneMarker = "standalone";
// etcd needs a directory of this name. Without the file, an etcd that is started in the directory
// would serve an empty store without authentication.
inline constexpr const char* kEtcdGuardFile = "member";

struct StoreFiles {
  std::vector<std::string> names, wal_names;
  std::optional<Result<Identity>> identity;  // nullopt without the file
  bool has_wal = false, has_receipt = false;
  std::uint64_t backend_commit = 0;  // that the WAL requires
  bool backend_is_corrupt = false;   // known only after an attempt to open it
  // These two are read only if there is no identity.
  std::vector<std::string> keyspaces;
  bool has_etcd_directory = false;

  bool has(std::string_view name) const { return std::ranges::count(names, name) > 0; }
};

// Writes nothing. `receipt` is a path, or empty.
Result<StoreFiles> read_store_files(FileSystem& files, const std::string& path,
                                    const std::string& receipt);
Result<bool> has_identity(const std::string& path, FileSystem& files = posix_file_system());

}  // namespace capstan::node
