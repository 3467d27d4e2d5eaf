// The WAL manifest records which segments must exist. The checksum chain alone cannot reveal that
// the oldest or the newest segment is missing. It also names the backend commit that has replaced
// the released segments, which reveals an old copy of the backend.
//
// The WAL adds a segment to the manifest before the first append to it, and takes a segment out
// before releasing it. A crash can therefore leave extra segments, but never too few.
#pragma once

#include <cstdint>
#include <optional>

#include "core/storage/file.h"

namespace capstan::wal {

// Versions without a manifest take this file for an unusable released segment and delete it at
// startup. A downgrade therefore cannot leave a stale manifest behind.
inline constexpr const char* kManifestName = "0.past";

struct Manifest {
  std::uint64_t oldest = 0;  // sequence numbers
  std::uint64_t newest = 0;
  std::uint64_t newest_first_batch = 0;
  std::uint64_t bytes = 0;           // total size of the segments
  std::uint64_t backend_commit = 0;  // the released records are in this commit; 0: unknown
};

// Returns nullopt if the manifest is missing or corrupted.
Result<std::optional<Manifest>> load_manifest(Directory& directory);
// Durable on return. Deletes the manifest if the disk has no space for it.
Status store_manifest(Directory& directory, const Manifest& manifest);

}  // namespace capstan::wal
