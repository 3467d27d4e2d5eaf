// Decides what a store accepts while its disk fills up (see core/storage/disk.h), and how many
// spare WAL segments it keeps.
//
// The spares let deletes reach the WAL when no byte is free. If a checkpoint does not fit, they are
// deleted to make room for it, except for one if the active segment has little room. Client writes
// resume when the reserve is free, the spares are back and the checkpoint has succeeded.
//
// Functions that take the WAL belong to the WAL thread. The others are thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "core/storage/file.h"
#include "core/storage/wal.h"

namespace capstan {

class DiskSpace {
 public:
  explicit DiskSpace(std::size_t spares) : spares_(spares) {}

  // The reserve is the larger of the two. It applies from the next measurement.
  void set_reserve(std::uint64_t bytes, double share_of_volume);

  // Takes a new measurement. Deletes surplus segments while writes are paused.
  Status measured(const SpaceInfo& space, Wal& wal);
  bool needs_spare(const Wal& wal) const;
  // Preallocates a slice of a spare if one is needed. Unless `idle`, only the first spare is.
  Status maintain_spares(Wal& wal, bool idle);
  // Report whether a write found enough space.
  void wal_written(const Wal& wal, bool fitted);
  void backend_written(bool fitted) { backend_fits_ = fitted; }

  bool writes_allowed() const { return reserve_free_ && spares_kept_ && backend_fits_; }
  // `queued_bytes` have been accepted but are not in the WAL yet.
  bool replication_allowed(std::uint64_t queued_bytes = 0) const {
    return wal_fits_ && (queued_bytes < replication_bytes_ || writes_allowed());
  }
  bool deletes_allowed() const { return wal_fits_; }
  std::uint64_t usable_bytes() const;
  // Why writes are paused, for operators. Empty if they are not.
  std::string problem() const;

 private:
  std::size_t spares_min(const Wal& wal) const;
  void check_headroom(const Wal& wal);

  const std::size_t spares_;
  bool spare_may_fit_ = true;  // used by the WAL thread only
  std::atomic<std::uint64_t> reserve_bytes_min_ = 0;
  std::atomic<double> reserve_share_min_ = 0;
  std::atomic<std::uint64_t> free_bytes_ = 0, total_bytes_ = 0, reserve_bytes_ = 0;
  std::atomic<bool> reserve_free_ = true, reserve_possible_ = true, spares_kept_ = true;
  std::atomic<bool> wal_fits_ = true, backend_fits_ = true;
  std::atomic<std::uint64_t> replication_bytes_ = 0;  // of the WAL that replication may still use
};

}  // namespace capstan
