// Writes a bbolt file from sorted records, bucket by bucket, and builds each tree from its leaves.
//
// The file is the header that finish() returns, followed by the output of the sink.
//
// Memory  four records or one page for each level of the tree, and the bucket names
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/util/types.h"

namespace capstan::node {

class BoltWriter {
 public:
  static constexpr std::size_t kPageBytes = 4096;
  static constexpr std::uint64_t kHeaderPages = 3;  // two meta pages and an empty free list

  explicit BoltWriter(std::function<void(ByteView pages)> sink) : sink_(std::move(sink)) {}

  // Adds a record to the current bucket. Keys must ascend and have 1 to 32,768 bytes.
  void add(std::string key, std::string value);
  // Names the current bucket, which may be empty, and begins the next one.
  void end_bucket(const std::string& name);
  // Two buckets can be open. This makes the other one the current bucket.
  void switch_bucket() { levels_.swap(other_levels_); }
  // Writes the list of buckets and returns the header.
  std::string finish();

 private:
  struct Element {
    std::string key;
    std::string value;        // in a leaf
    std::uint64_t child = 0;  // in a branch
  };
  struct Level {
    std::vector<Element> elements;
    std::size_t bytes = 0;
  };

  void push(std::size_t level, Element element);
  // Writes the first `count` elements of a level as one node, and returns its parent's element.
  Element write_node(std::size_t level, std::size_t count);
  std::uint64_t end_tree();

  std::function<void(ByteView)> sink_;
  std::vector<Level> levels_{1}, other_levels_{1};  // leaves first
  std::map<std::string, std::uint64_t> roots_;
  std::uint64_t next_page_ = kHeaderPages;
  std::uint32_t leaf_flags_ = 0;
};

}  // namespace capstan::node
