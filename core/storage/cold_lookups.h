// Finds out whether the reads of an LMDB backend need the disk, and loads their pages in advance.
//
// A check for missing pages costs more than the read, so it is made only if pages were missing
// recently. A sample of all reads detects a change. The backend is cold from a missing page until
// kColdReads reads have passed without one.
//
// Invariant: all state is a hint. It never changes the result of a read.
// Only on_loaded() is thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "core/storage/lmdb_reader.h"
#include "core/storage/page_loader.h"

namespace capstan::lmdb {

class ColdLookups {
 public:
  static constexpr std::uint64_t kColdReads = 100'000;

  bool is_cold() const { return reads_ < cold_until_; }
  // The backend calls this before each read.
  void count_read(const TxnReader& reader, Space space, ByteView key, Lookup lookup);
  // Starts to read all pages of a large value that the caller is about to copy.
  void read_value(const TxnReader& reader, Space space, ByteView key);
  // See Base. Every call must name the same file.
  PageLoad load(const TxnReader& reader, int fd, Space space, ByteView key, Lookup lookup);
  void on_loaded(std::function<void()> notify) { loader_.on_loaded(std::move(notify)); }

 private:
  std::vector<FileExtent> check(const TxnReader& reader, Space space, ByteView key, Lookup lookup);

  std::uint64_t reads_ = 0, cold_until_ = 0;
  std::vector<std::uint32_t> loaded_keys_;  // the hashes of lookups that need no load
  PageLoader loader_;
};

}  // namespace capstan::lmdb
