// Limits the data that a bulk writer has in the disk's queue.
//
// A sync submits all dirty pages of a file at once, and the WAL's small writes then wait behind
// them. The pacer submits each step of the data when it is written, after the previous step has
// left the queue. It makes nothing durable, so the writer must still sync.
#pragma once

#include <fcntl.h>

#include <cerrno>
#include <cstddef>

namespace capstan {

class WritePacer {
 public:
  static constexpr std::size_t kStepBytes = std::size_t{1} << 20;

  // Returns false and sets errno if an earlier write has failed. A later sync does not report that
  // error again.
  [[nodiscard]] bool before_write(int fd, std::size_t bytes) {
    const bool is_due = unsubmitted_ >= kStepBytes;
    unsubmitted_ = (is_due ? 0 : unsubmitted_) + bytes;
    return !is_due ||
           ::sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0 ||
           is_unsupported(errno);
  }

 private:
  // A kernel, sandbox or file system can lack the call or some of its flags. Writeback reports
  // none of these errors.
  static bool is_unsupported(int error) {
    return error == ENOSYS || error == EOPNOTSUPP || error == EINVAL || error == ESPIPE ||
           error == EPERM;
  }

  std::size_t unsubmitted_ = 0;
};

}  // namespace capstan
