// Reads groups of the log back while it goes on being written, on another thread: what a member
// that is far behind misses. Released segments are kept for a while for this (WalOptions::past).
//
// A segment may be taken back and written over at any time. Its salt changes then, so what is read
// there is no group any more: the reader never gives back bytes of another time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "core/storage/disk.h"
#include "core/storage/file.h"
#include "core/storage/wal_format.h"
#include "core/util/result.h"

namespace capstan {

class WalReader {
 public:
  // `directory` of the log; it must outlive this.
  explicit WalReader(Directory& directory) : directory_(directory) {}

  // The records of the groups from `position` on: about `bytes_max` of them, and those of one group
  // at least. None: that group is not there any more, or not yet. Cheap where the last call ended;
  // elsewhere it walks a segment from its beginning.
  //   errors  kIo
  Result<std::vector<RecoveredRecord>> read(std::uint64_t position, std::size_t bytes_max);
  // Nothing will be read for a while: a file that was removed meanwhile gives its space back.
  void rest() { file_ = nullptr; }

 private:
  // Goes to the group `position`. False: there is no segment that may hold it.
  Result<bool> seek(std::uint64_t position);
  // Passes whole groups, about `bytes` of them, while `take` wants them. False: there is none.
  Result<bool> pass(std::size_t bytes, const std::function<bool(const wal::Group&)>& take);

  Directory& directory_;
  std::unique_ptr<File> file_;  // null: nowhere
  std::uint64_t salt_ = 0;
  std::uint64_t end_ = 0;     // of the segment's groups
  std::uint64_t offset_ = 0;  // of the next group
  std::uint64_t next_ = 0;    // its number
};

}  // namespace capstan
