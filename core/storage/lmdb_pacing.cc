#include "core/storage/lmdb_pacing.h"

#include <sys/uio.h>

#include <utility>

#include "core/util/check.h"

namespace capstan::lmdb {

PacedWrites::PacedWrites(int fd) : fd_(fd) {
  CAPSTAN_ASSERT(current == nullptr);
  current = this;
}

PacedWrites::~PacedWrites() { current = nullptr; }

bool PacedWrites::before_write(int fd, std::size_t bytes) {
  return !covers(fd) || current->pacer_.before_write(fd, bytes);
}

// The linker's option --wrap prescribes the symbol names.
ssize_t real_pwrite(int fd, const void* data, std::size_t size, off_t at) asm("__real_pwrite");
ssize_t paced_pwrite(int fd, const void* data, std::size_t size, off_t at) asm("__wrap_pwrite");
ssize_t real_writev(int fd, const iovec* parts, int count) asm("__real_writev");
ssize_t paced_writev(int fd, const iovec* parts, int count) asm("__wrap_writev");

ssize_t paced_pwrite(int fd, const void* data, std::size_t size, off_t at) {
  return PacedWrites::before_write(fd, size) ? real_pwrite(fd, data, size, at) : -1;
}

// Each part can be a large value, so a call may take several steps.
ssize_t paced_writev(int fd, const iovec* parts, int count) {
  if (!PacedWrites::covers(fd)) return real_writev(fd, parts, count);
  ssize_t total = 0;
  for (int first = 0, end = 0; first < count; first = end) {
    std::size_t size = 0;
    while (end < count && size < WritePacer::kStepBytes / 2) size += parts[end++].iov_len;
    if (!PacedWrites::before_write(fd, size)) return -1;
    const ssize_t written = real_writev(fd, parts + first, end - first);
    if (written < 0) return -1;  // LMDB seeks before it tries again
    total += written;
    if (std::cmp_less(written, size)) break;
  }
  return total;
}

}  // namespace capstan::lmdb
