// Reads the buckets of a bbolt file that may be damaged.
//
// Every offset is checked against its page and against the file. A scan reads no more pages than
// the file has, so it ends even if pages form a cycle. The free list is not read.
//
// Memory  one record, and up to 64 KiB for each level of the tree
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "core/util/result.h"
#include "core/util/types.h"

namespace capstan::node {

struct BoltSource {
  std::uint64_t size = 0;
  // Returns exactly `bytes` bytes. The range lies within `size`.
  std::function<Result<std::string>(std::uint64_t offset, std::size_t bytes)> read;
};

class BoltReader {
 public:
  // Whether either meta page has bbolt's magic number.
  static bool recognizes(const BoltSource& source);
  // Reads the meta pages and the list of buckets.
  static Result<BoltReader> open(BoltSource source);

  // A meta page was invalid, so the last transaction may be missing.
  bool lost_meta_page() const { return lost_meta_page_; }

  // BoltWriter ends with transaction 1. Any use by etcd or its tools adds one.
  bool is_as_written() const { return transaction_ <= 1; }

  struct Bucket {
    std::uint64_t root = 0;   // 0: the bucket is stored in its parent's page
    std::string inline_page;  // if `root` is 0
  };
  const std::map<std::string, Bucket, std::less<>>& buckets() const { return buckets_; }

  // Visits the records of a bucket in ascending key order, and stops at the first error. A missing
  // bucket is empty. A nested bucket is an error, because etcd creates none.
  using RecordVisitor = std::function<Status(ByteView key, ByteView value)>;
  // The scan omits the keys below `from`.
  Status scan(ByteView bucket, const RecordVisitor& visit, ByteView from = {}) const;

 private:
  class Walk;

  explicit BoltReader(BoltSource source) : source_(std::move(source)) {}

  BoltSource source_;
  std::uint64_t page_bytes_ = 0;
  std::uint64_t pages_ = 0, transaction_ = 0;
  bool lost_meta_page_ = false;
  std::map<std::string, Bucket, std::less<>> buckets_;
};

}  // namespace capstan::node
