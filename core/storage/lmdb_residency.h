// Finds the pages of an LMDB tree that a read needs and the page cache lacks. LMDB has no such
// call, so this class follows the tree itself, and asks mincore() before it reads a page.
//
// The results are hints. A wrong one costs a page fault or a useless read, and changes no data.
// One thread at a time may use an object, while a transaction protects the trees.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/lmdb_page.h"
#include "core/storage/page_loader.h"

namespace capstan::lmdb {

class Residency {
 public:
  Residency(std::span<char> map, std::size_t page_bytes) : map_(map), page_bytes_(page_bytes) {}

  // The first absent pages on the way from the page `root` to the value of `key`.
  std::optional<FileExtent> first_missing(std::uint64_t root, ByteView key, Lookup lookup);
  // Starts to read about kReadAheadBytes of the records from `key` on. Does not wait for them.
  static constexpr std::size_t kReadAheadBytes = 256 * std::size_t{1024};
  void read_ahead(std::uint64_t root, ByteView key);
  void start_reading(FileExtent extent) const;

 private:
  struct Position {
    Page page;
    std::size_t node = 0;
  };
  struct Path {
    Position parent, leaf;
    std::optional<FileExtent> missing;
    std::optional<std::uint64_t> next_subtree;  // it holds the keys above those of the leaf
  };

  Path descend(std::uint64_t root, ByteView key);
  std::optional<FileExtent> pages(std::uint64_t first, std::uint64_t bytes) const;
  std::optional<FileExtent> overflow(const Page& leaf, std::size_t node) const;
  bool is_resident(FileExtent extent);

  std::span<char> map_;
  std::size_t page_bytes_;
  std::vector<std::uint64_t> resident_;  // a hash table of the offsets that were checked recently
  std::uint64_t checks_ = 0;
};

}  // namespace capstan::lmdb
