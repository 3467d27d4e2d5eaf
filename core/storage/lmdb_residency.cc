#include "core/storage/lmdb_residency.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>

namespace capstan::lmdb {
namespace {

constexpr int kTreeDepthMax = 32;  // a damaged tree can have a cycle
constexpr std::size_t kResidentSlots = 4096;
constexpr std::uint64_t kResidentLifetime = 16 * kResidentSlots;  // in checks

std::uint64_t system_page_bytes() {
  static const auto kBytes = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  return kBytes;
}

// The file may come from a system with smaller pages.
FileExtent aligned_to_system_page(FileExtent extent) {
  const std::uint64_t excess = extent.offset % system_page_bytes();
  return {extent.offset - excess, extent.bytes + excess};
}

}  // namespace

// Returns nullopt outside the map. The root of an empty tree lies there.
std::optional<FileExtent> Residency::pages(std::uint64_t first, std::uint64_t bytes) const {
  const std::uint64_t all = map_.size() / page_bytes_, count = (bytes - 1) / page_bytes_ + 1;
  if (first >= all || count > all - first) return std::nullopt;
  return FileExtent{first * page_bytes_, count * page_bytes_};
}

std::optional<FileExtent> Residency::overflow(const Page& leaf, std::size_t node) const {
  const std::optional<std::uint64_t> first = leaf.overflow_page(node);
  return first ? pages(*first, Page::kHeaderBytes + leaf.value_size(node)) : std::nullopt;
}

bool Residency::is_resident(FileExtent extent) {
  if (checks_++ % kResidentLifetime == 0) resident_.assign(kResidentSlots, 0);
  std::uint64_t& slot = resident_[extent.offset / page_bytes_ % kResidentSlots];
  if (slot == extent.offset) return true;
  std::array<unsigned char, 64> states;
  const auto [offset, bytes] = aligned_to_system_page(extent);
  const std::uint64_t step = states.size() * system_page_bytes();
  for (std::uint64_t at = 0; at < bytes; at += step) {
    const std::uint64_t size = std::min(step, bytes - at);
    if (::mincore(&map_[offset + at], size, states.data()) != 0) break;  // the reader will wait
    const auto filled = std::span(states).first((size - 1) / system_page_bytes() + 1);
    if (std::ranges::any_of(filled, [](unsigned state) { return state % 2 == 0; })) return false;
  }
  slot = extent.offset;
  return true;
}

Residency::Path Residency::descend(std::uint64_t root, ByteView key) {
  Path path;
  std::optional<FileExtent> next = pages(root, page_bytes_);
  for (int depth = 0; next && depth < kTreeDepthMax; ++depth) {
    if (!is_resident(*next)) {
      path.missing = next;
      break;
    }
    const Page page(ByteView(&map_[next->offset], page_bytes_));
    const std::size_t node = page.search(key);
    (page.is_branch() ? path.parent : path.leaf) = {page, node};
    if (!page.is_branch()) break;
    if (node + 1 < page.nodes()) path.next_subtree = page.child(node + 1);
    next = pages(page.child(node), page_bytes_);
  }
  return path;
}

std::optional<FileExtent> Residency::first_missing(std::uint64_t root, ByteView key,
                                                   Lookup lookup) {
  Path path = descend(root, key);
  const auto& [leaf, node] = path.leaf;
  if (!path.missing && node == leaf.nodes() && lookup == Lookup::kFirstFrom && path.next_subtree) {
    path = descend(*path.next_subtree, key);
  }
  if (node == leaf.nodes()) return path.missing;
  if (lookup == Lookup::kExact && leaf.key(node) != key) return std::nullopt;
  const std::optional<FileExtent> value = overflow(leaf, node);
  return value && !is_resident(*value) ? value : std::nullopt;
}

void Residency::read_ahead(std::uint64_t root, ByteView key) {
  std::vector<FileExtent> extents;
  std::uint64_t bytes = 0;
  const auto add = [&](std::optional<FileExtent> extent) {
    if (extent) extents.push_back(*extent);
    // The reader passes a large value in one step.
    if (extent) bytes += std::min(extent->bytes, kReadAheadBytes / 4);
  };
  const auto add_values = [&](const Position& from) {
    for (std::size_t i = from.node; i < from.page.nodes() && bytes < kReadAheadBytes; ++i) {
      add(overflow(from.page, i));
    }
  };
  const Path path = descend(root, key);
  add_values(path.leaf);
  if (path.next_subtree) {
    const Path next = descend(*path.next_subtree, key);
    add(next.missing);
    add_values(next.leaf);
  }
  const auto& [parent, node] = path.parent;
  for (std::size_t i = node; i < parent.nodes() && bytes < kReadAheadBytes; ++i) {
    add(pages(parent.child(i), page_bytes_));
  }
  // Adjacent pages form one request.
  std::ranges::sort(extents, {}, &FileExtent::offset);
  for (auto at = extents.begin(); at != extents.end();) {
    FileExtent joined = *at;
    for (; at != extents.end() && at->offset <= joined.offset + joined.bytes; ++at) {
      joined.bytes = std::max(joined.bytes, at->offset + at->bytes - joined.offset);
    }
    start_reading(joined);
  }
}

// The kernel limits one request to the device's read-ahead size, which is 128 KiB by default.
void Residency::start_reading(FileExtent extent) const {
  constexpr std::uint64_t kRequestBytes = 128 * std::uint64_t{1024};
  const auto [offset, bytes] = aligned_to_system_page(extent);
  for (std::uint64_t at = 0; at < bytes; at += kRequestBytes) {
    ::madvise(&map_[offset + at], std::min(kRequestBytes, bytes - at), MADV_WILLNEED);
  }
}

}  // namespace capstan::lmdb
