#include "node/server/bolt_reader.h"

#include <algorithm>
#include <bit>

#include "core/util/coding.h"
#include "node/server/bolt_format.h"

namespace capstan::node {
namespace {

constexpr std::uint64_t kBoltPageBytesMin = 512, kBoltPageBytesMax = std::uint64_t{16} << 20;
constexpr std::uint64_t kBoltCachedBytes = std::uint64_t{64} << 10;
constexpr std::uint64_t kBoltKeyBytesMax = 32'768;
constexpr std::uint64_t kBoltValueBytesMax = std::uint64_t{32} << 20;
constexpr std::size_t kBoltDepthMax = 64;
constexpr std::size_t kBoltBucketsMax = 64;

struct BoltMeta {
  bool has_magic = false, valid = false;
  std::uint32_t version = 0;
  std::uint64_t page_bytes = 0, root = 0, pages = 0, transaction = 0;
};

Result<BoltMeta> read_bolt_meta(const BoltSource& source, std::uint64_t offset) {
  constexpr std::size_t kBytes = bolt::kMetaHashedBytes + sizeof(std::uint64_t);
  BoltMeta meta;
  if (offset + bolt::kPageHeaderBytes + kBytes > source.size) return meta;
  const Result<std::string> bytes = source.read(offset + bolt::kPageHeaderBytes, kBytes);
  if (!bytes) return std::unexpected(bytes.error());
  Reader in(*bytes);
  meta.has_magic = in.u32() == bolt::kMagic;
  meta.version = in.u32();
  meta.page_bytes = in.u32();
  in.u32();  // flags
  meta.root = in.u64();
  in.raw(2 * sizeof(std::uint64_t));  // the root's sequence and the free list
  meta.pages = in.u64();
  meta.transaction = in.u64();
  meta.valid =
      meta.has_magic &&
      in.u64() == bolt::meta_checksum(ByteView(*bytes).substr(0, bolt::kMetaHashedBytes)) &&
      std::has_single_bit(meta.page_bytes) && meta.page_bytes >= kBoltPageBytesMin &&
      meta.page_bytes <= kBoltPageBytesMax && (offset == 0 || offset == meta.page_bytes);
  return meta;
}

// Without a valid first meta page, the page size is unknown and each possible one is tried.
Result<BoltMeta> read_second_bolt_meta(const BoltSource& source, const BoltMeta& first) {
  if (first.valid) return read_bolt_meta(source, first.page_bytes);
  for (std::uint64_t offset = kBoltPageBytesMin; offset <= kBoltPageBytesMax; offset *= 2) {
    Result<BoltMeta> meta = read_bolt_meta(source, offset);
    if (!meta || meta->valid) return meta;
  }
  return BoltMeta();
}

}  // namespace

// One traversal of one tree.
class BoltReader::Walk {
 public:
  Walk(const BoltReader& file, bool holds_buckets, const RecordVisitor& visit, ByteView from = {})
      : file_(file),
        holds_buckets_(holds_buckets),
        visit_(visit),
        from_(from),
        pages_left_(file.pages_) {}

  Status run(const Bucket& bucket) {
    if (bucket.root != 0) return visit_page(bucket.root, 0);
    const Node node{.bytes = bucket.inline_page.size(), .cached = bucket.inline_page};
    return visit_node(node, 0);
  }

 private:
  // A page with its overflow pages, or an inline page, which has the ID 0 and is cached whole.
  struct Node {
    std::uint64_t id = 0, bytes = 0;
    std::string cached;
  };

  static std::unexpected<Error> damaged(std::uint64_t id, const std::string& problem) {
    return fail(ErrorCode::kCorrupt,
                "it is corrupted: " + (id == 0 ? "an inline page" : "page " + std::to_string(id)) +
                    " " + problem);
  }

  Result<std::string> read(const Node& node, std::uint64_t at, std::uint64_t bytes) const {
    if (at + bytes > node.bytes) return damaged(node.id, "has an element beyond its end");
    if (at + bytes <= node.cached.size()) return node.cached.substr(at, bytes);
    return file_.source_.read(node.id * file_.page_bytes_ + at, bytes);
  }

  Status visit_page(std::uint64_t id, std::size_t depth) {
    if (id < 2 || id >= file_.pages_) {
      return fail(ErrorCode::kCorrupt,
                  "it is corrupted: a tree points to the invalid page " + std::to_string(id));
    }
    Result<std::string> start =
        file_.source_.read(id * file_.page_bytes_, std::min(file_.page_bytes_, kBoltCachedBytes));
    if (!start) return std::unexpected(start.error());
    Reader header(*start);
    if (header.u64() != id) return damaged(id, "has the ID of another page");
    header.u32();
    const std::uint64_t pages = std::uint64_t{header.u32()} + 1;
    if (pages > file_.pages_ - id) return damaged(id, "extends beyond the last page");
    if (pages > pages_left_ || depth >= kBoltDepthMax) return damaged(id, "is part of a cycle");
    pages_left_ -= pages;
    return visit_node({id, pages * file_.page_bytes_, *std::move(start)}, depth);
  }

  Status visit_node(const Node& node, std::size_t depth) {
    Reader header(node.cached);
    header.u64();
    const std::uint32_t type_and_count = header.u32();
    const std::uint32_t type = type_and_count & 0xffff, count = type_and_count >> 16;
    const bool branch = type == bolt::kBranchPage && node.id != 0 && count > 0;
    if (!branch && type != bolt::kLeafPage) return damaged(node.id, "is not a valid tree page");

    // Elements may not overlap, so the work is proportional to the size of the page.
    std::uint64_t data_from = bolt::kPageHeaderBytes + count * bolt::kElementBytes;
    for (std::uint64_t i = 0; i < count; ++i) {
      const std::uint64_t at = bolt::kPageHeaderBytes + i * bolt::kElementBytes;
      const Result<std::string> element = read(node, at, bolt::kElementBytes);
      if (!element) return std::unexpected(element.error());
      Reader in(*element);
      const std::uint32_t flags = branch ? 0 : in.u32();
      const std::uint64_t key_at = at + in.u32(), key_bytes = in.u32();
      const std::uint64_t value_bytes = branch ? 0 : in.u32();
      if (key_at < data_from) return damaged(node.id, "has overlapping elements");
      data_from = key_at + key_bytes + value_bytes;
      if (data_from > node.bytes) return damaged(node.id, "has an element beyond its end");
      if (key_bytes == 0 || key_bytes > kBoltKeyBytesMax) {
        return damaged(node.id, "has a key of " + std::to_string(key_bytes) + " bytes");
      }
      if (value_bytes > kBoltValueBytesMax) {
        return fail(ErrorCode::kTooLarge, "page " + std::to_string(node.id) + " has a record of " +
                                              std::to_string(value_bytes) +
                                              " bytes, which is too large to import");
      }
      if (branch && i + 1 < count && starts_at_or_before_from(node, at + bolt::kElementBytes))
        continue;
      Status visited = branch ? visit_page(in.u64(), depth + 1)
                              : visit_record(node, flags, key_at, {key_bytes, value_bytes});
      if (!visited) return visited;
    }
    return {};
  }

  // False also for a damaged element, which the walk reports when it gets there.
  bool starts_at_or_before_from(const Node& node, std::uint64_t element_at) const {
    if (from_.empty()) return false;
    const std::string element = read(node, element_at, bolt::kElementBytes).value_or("");
    Reader in(element);
    const std::uint64_t key_at = element_at + in.u32(), key_bytes = in.u32();
    if (!in.ok() || key_bytes > kBoltKeyBytesMax) return false;
    const Result<std::string> key = read(node, key_at, key_bytes);
    return key && *key <= from_;
  }

  struct RecordBytes {
    std::uint64_t key, value;
  };
  Status visit_record(const Node& node, std::uint32_t flags, std::uint64_t at, RecordBytes size) {
    if (flags != (holds_buckets_ ? bolt::kBucketElement : 0)) {
      return damaged(node.id, "has an element of an unexpected type");
    }
    const Result<std::string> record = read(node, at, size.key + size.value);
    if (!record) return std::unexpected(record.error());
    const ByteView key = ByteView(*record).substr(0, size.key);
    if (key <= last_key_) return damaged(node.id, "has keys that are out of order");
    last_key_ = key;
    return key < from_ ? Status() : visit_(key, ByteView(*record).substr(size.key));
  }

  const BoltReader& file_;
  bool holds_buckets_;
  const RecordVisitor& visit_;
  ByteView from_;
  std::uint64_t pages_left_;
  std::string last_key_;
};

bool BoltReader::recognizes(const BoltSource& source) {
  const Result<BoltMeta> first = read_bolt_meta(source, 0);
  return first &&
         (first->has_magic || read_second_bolt_meta(source, *first).value_or(BoltMeta()).valid);
}

Result<BoltReader> BoltReader::open(BoltSource source) {
  const Result<BoltMeta> first = read_bolt_meta(source, 0);
  if (!first) return std::unexpected(first.error());
  const Result<BoltMeta> second = read_second_bolt_meta(source, *first);
  if (!second) return std::unexpected(second.error());
  const bool uses_second =
      second->valid && (!first->valid || second->transaction > first->transaction);
  const BoltMeta& meta = uses_second ? *second : *first;
  if (!meta.valid) return fail(ErrorCode::kCorrupt, "it is corrupted: no meta page is valid");
  if (meta.version != bolt::kVersion) {
    return fail(ErrorCode::kMismatch, "its bbolt format is " + std::to_string(meta.version) +
                                          ", but only format 2 is supported");
  }
  if (meta.pages > source.size / meta.page_bytes) {
    return fail(ErrorCode::kCorrupt, "it is truncated: it has " +
                                         std::to_string(source.size / meta.page_bytes) + " of " +
                                         std::to_string(meta.pages) + " pages");
  }

  BoltReader file(std::move(source));
  file.page_bytes_ = meta.page_bytes;
  file.pages_ = meta.pages;
  file.transaction_ = meta.transaction;
  file.lost_meta_page_ = !first->valid || !second->valid;
  const RecordVisitor add_bucket = [&file](ByteView name, ByteView value) -> Status {
    Reader in(value);
    const std::uint64_t root = in.u64();
    in.u64();  // the sequence
    // bbolt stores a bucket inline only if it takes at most a quarter of a page.
    if (!in.ok() || in.left() > std::min(file.page_bytes_, kBoltCachedBytes) ||
        (root == 0 ? in.left() < bolt::kPageHeaderBytes : in.left() > 0)) {
      return fail(ErrorCode::kCorrupt, "it is corrupted: a bucket has an invalid header");
    }
    if (file.buckets_.size() == kBoltBucketsMax) {
      return fail(ErrorCode::kMismatch, "it has too many buckets for an etcd database");
    }
    file.buckets_.emplace(name, Bucket{root, std::string(in.raw(in.left()))});
    return {};
  };
  if (Status listed = Walk(file, true, add_bucket).run({meta.root, {}}); !listed) {
    return std::unexpected(listed.error());
  }
  return file;
}

Status BoltReader::scan(ByteView bucket, const RecordVisitor& visit, ByteView from) const {
  const auto found = buckets_.find(bucket);
  return found == buckets_.end() ? Status() : Walk(*this, false, visit, from).run(found->second);
}

}  // namespace capstan::node
