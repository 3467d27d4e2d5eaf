#include "core/storage/disk_space.h"

#include <algorithm>

namespace capstan {
namespace {

// Replication leaves this much of the WAL to deletes and writes in flight.
std::uint64_t headroom_bytes(std::uint64_t segment) {
  return std::min(std::uint64_t{32} * 1024 * 1024, segment / 4 * 3);
}

}  // namespace

void DiskSpace::set_reserve(std::uint64_t bytes, double share_of_volume) {
  reserve_bytes_min_ = bytes;
  reserve_share_min_ = share_of_volume;
}

Status DiskSpace::measured(const SpaceInfo& space, Wal& wal) {
  const double share = reserve_share_min_ * static_cast<double>(space.total_bytes);
  const auto reserve = std::max(reserve_bytes_min_.load(), static_cast<std::uint64_t>(share));
  free_bytes_ = space.free_bytes;
  total_bytes_ = space.total_bytes;
  reserve_bytes_ = reserve;
  reserve_possible_ = reserve + (spares_ + 1) * wal.segment_bytes() < space.total_bytes;
  reserve_free_ = space.free_bytes >= reserve;
  if (space.free_bytes >= wal.segment_bytes()) spare_may_fit_ = true;
  Status done;
  // The retained log must not push the volume below the reserve, where client writes are refused.
  if (space.free_bytes / 2 < reserve) done = wal.retain(0);
  if (done && !writes_allowed()) {
    const std::size_t keep = backend_fits_ ? std::max<std::size_t>(spares_, 1) : spares_min(wal);
    done = wal.drop_past(keep);
    if (done) done = wal.drop_spares(keep);
    if (wal.spares() < spares_) spares_kept_ = false;
  }
  check_headroom(wal);
  return done;
}

// After a rollover the active segment takes the deletes, and the checkpoint will release the
// previous segment as a new spare. The active segment must have more room than the headroom, or the
// deletes of other members would no longer be replicated to this one.
std::size_t DiskSpace::spares_min(const Wal& wal) const {
  const std::uint64_t segment = wal.segment_bytes();
  const std::uint64_t needed = headroom_bytes(segment) + segment / 16;
  const bool has_room = wal.preallocated_bytes() >= wal.spares() * segment + needed;
  return !backend_fits_ && has_room && wal.bytes() >= 2 * segment ? 0 : 1;
}

bool DiskSpace::needs_spare(const Wal& wal) const {
  if (!spare_may_fit_ || wal.spares() >= spares_) return false;
  return wal.spares() < spares_min(wal) || (reserve_free_ && backend_fits_);
}

Status DiskSpace::maintain_spares(Wal& wal, bool idle) {
  if (needs_spare(wal) && (idle || wal.spares() == 0 || !spares_kept_)) {
    const Result<Wal::Spares> spares = wal.prepare_spares(spares_);
    if (!spares || *spares == Wal::Spares::kNoSpace) spares_kept_ = spare_may_fit_ = false;
    if (!spares) return std::unexpected(spares.error());
  }
  if (wal.spares() >= spares_) spares_kept_ = spare_may_fit_ = true;
  check_headroom(wal);
  return {};
}

void DiskSpace::wal_written(const Wal& wal, bool fitted) {
  if (!fitted) spares_kept_ = spare_may_fit_ = false;
  wal_fits_ = fitted;
  check_headroom(wal);
}

void DiskSpace::check_headroom(const Wal& wal) {
  const std::uint64_t segment = wal.segment_bytes();
  // Checkpoints and other stores compete for the free space, so only half of it counts.
  const std::uint64_t new_segments = spare_may_fit_ ? free_bytes_ / 2 / segment : 0;
  const std::uint64_t room = wal.preallocated_bytes() + new_segments * segment;
  replication_bytes_ = room - std::min(room, headroom_bytes(segment));
}

std::uint64_t DiskSpace::usable_bytes() const {
  const std::uint64_t free = free_bytes_;
  return writes_allowed() ? free - std::min(free, reserve_bytes_.load()) : 0;
}

std::string DiskSpace::problem() const {
  if (writes_allowed()) return {};
  std::string text = std::to_string(free_bytes_) + " bytes are free, and the reserve is " +
                     std::to_string(reserve_bytes_) + " bytes (--free-bytes-min)";
  if (!reserve_possible_) {
    text += "; a volume of " + std::to_string(total_bytes_) +
            " bytes can never hold this reserve and the WAL (--wal-segment-bytes), so lower "
            "these settings or enlarge the volume";
  } else if (!backend_fits_) {
    text +=
        "; a checkpoint does not fit on the disk or in the address space, and deletes free no "
        "space until it does";
  } else if (!wal_fits_) {
    text += "; the file system reports no space for the WAL";
  } else if (reserve_free_) {
    text += "; the spare WAL segments (--wal-segment-bytes) are not allocated yet";
  }
  return text;
}

}  // namespace capstan
