// Applies a WritePacer to the pages of an LMDB transaction.
//
// LMDB writes and syncs a commit in one call. The library is therefore linked statically, and the
// linker redirects its calls of pwrite() and writev(). If the pacer reports an error, the write
// fails, and LMDB aborts the commit before it writes the meta page.
#pragma once

#include "core/storage/write_pacer.h"

namespace capstan::lmdb {

// Paces the calling thread's writes to `fd` while the object exists. Scopes do not nest.
class PacedWrites {
 public:
  explicit PacedWrites(int fd);
  ~PacedWrites();
  PacedWrites(const PacedWrites&) = delete;
  PacedWrites& operator=(const PacedWrites&) = delete;

  static bool covers(int fd) { return current != nullptr && current->fd_ == fd; }
  static bool before_write(int fd, std::size_t bytes);

 private:
  static inline thread_local PacedWrites* current = nullptr;

  int fd_;
  WritePacer pacer_;
};

}  // namespace capstan::lmdb
