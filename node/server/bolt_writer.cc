#include "node/server/bolt_writer.h"

#include <span>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "node/server/bolt_format.h"

namespace capstan::node {
namespace {

// bbolt panics if it has to rebalance below a branch with one child.
constexpr std::size_t kBoltNodeElementsMin = 2;
constexpr std::uint64_t kBoltFreelistPageId = 2;

struct BoltPageHeader {
  std::uint64_t id;
  std::uint32_t type;
  std::size_t count = 0, overflow = 0;
};

std::string begin_bolt_page(const BoltPageHeader& header) {
  std::string page;
  put_u64(page, header.id);
  put_u32(page, header.type | static_cast<std::uint32_t>(header.count << 16));
  put_u32(page, static_cast<std::uint32_t>(header.overflow));
  return page;
}

}  // namespace

void BoltWriter::add(std::string key, std::string value) {
  const std::vector<Element>& leaf = levels_.front().elements;
  CAPSTAN_ASSERT(key > (leaf.empty() ? ByteView() : ByteView(leaf.back().key)));
  push(0, {std::move(key), std::move(value)});
}

// A level holds back enough elements for its last node.
void BoltWriter::push(std::size_t level, Element element) {
  if (level == levels_.size()) levels_.emplace_back();
  Level& pending = levels_[level];
  pending.bytes += bolt::kElementBytes + element.key.size() + element.value.size();
  pending.elements.push_back(std::move(element));
  const std::size_t count = pending.elements.size();
  const std::size_t held = level == 0 ? 1 : kBoltNodeElementsMin;
  if (bolt::kPageHeaderBytes + pending.bytes > kPageBytes && count >= kBoltNodeElementsMin + held) {
    push(level + 1, write_node(level, count - held));
  }
}

BoltWriter::Element BoltWriter::write_node(std::size_t level, std::size_t count) {
  Level& pending = levels_[level];
  const std::span<const Element> elements = std::span(pending.elements).first(count);
  const bool leaf = level == 0;
  std::string table, data;
  for (const Element& element : elements) {
    if (leaf) put_u32(table, leaf_flags_);
    // A key's position counts from the start of its element.
    const std::size_t following = count - table.size() / bolt::kElementBytes;
    put_u32(table, static_cast<std::uint32_t>(following * bolt::kElementBytes + data.size()));
    put_u32(table, static_cast<std::uint32_t>(element.key.size()));
    if (leaf) put_u32(table, static_cast<std::uint32_t>(element.value.size()));
    if (!leaf) put_u64(table, element.child);
    data.append(element.key).append(element.value);
  }
  const std::size_t bytes = table.size() + data.size();
  const std::size_t pages = (bolt::kPageHeaderBytes + bytes + kPageBytes - 1) / kPageBytes;
  std::string node =
      begin_bolt_page({next_page_, leaf ? bolt::kLeafPage : bolt::kBranchPage, count, pages - 1});
  node.append(table).append(data).resize(pages * kPageBytes);
  sink_(node);

  Element parent{count > 0 ? elements.front().key : std::string(), {}, next_page_};
  next_page_ += pages;
  pending.bytes -= bytes;
  pending.elements.erase(pending.elements.begin(),
                         pending.elements.begin() + static_cast<std::ptrdiff_t>(count));
  return parent;
}

std::uint64_t BoltWriter::end_tree() {
  for (std::size_t level = 0;; ++level) {
    Element parent = write_node(level, levels_[level].elements.size());
    if (level + 1 == levels_.size()) {
      levels_.resize(1);
      return parent.child;
    }
    push(level + 1, std::move(parent));
  }
}

void BoltWriter::end_bucket(const std::string& name) {
  const bool is_new = roots_.emplace(name, end_tree()).second;
  CAPSTAN_ASSERT(is_new);
}

std::string BoltWriter::finish() {
  leaf_flags_ = bolt::kBucketElement;
  for (const auto& [name, root] : roots_) {
    std::string bucket;
    put_u64(bucket, root);
    bucket.resize(bolt::kBucketHeaderBytes);
    add(name, std::move(bucket));
  }
  const std::uint64_t root = end_tree();

  std::string header;
  for (const std::uint64_t page : {0U, 1U}) {
    std::string meta;
    put_u32(meta, bolt::kMagic);
    put_u32(meta, bolt::kVersion);
    put_u32(meta, kPageBytes);
    put_u32(meta, 0);  // flags
    put_u64(meta, root);
    put_u64(meta, 0);  // the root's sequence
    put_u64(meta, kBoltFreelistPageId);
    put_u64(meta, next_page_);
    put_u64(meta, page);  // transaction N belongs on page N % 2
    put_u64(meta, bolt::meta_checksum(meta));
    header += begin_bolt_page({page, bolt::kMetaPage}) + meta;
    header.resize((page + 1) * kPageBytes);
  }
  header += begin_bolt_page({kBoltFreelistPageId, bolt::kFreelistPage});
  header.resize(kHeaderPages * kPageBytes);
  return header;
}

}  // namespace capstan::node
