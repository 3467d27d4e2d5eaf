#include "core/storage/lmdb_file.h"

#include <sys/resource.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <set>
#include <vector>

#include "core/storage/lmdb_page.h"

namespace capstan::lmdb {
namespace {

// Byte offsets of LMDB 0.9 on 64-bit systems (MDB_meta in mdb.c).
constexpr std::size_t kPageSizeAt = 40, kFreeRootAt = 80, kLastPageAt = 136, kTransactionAt = 144;
constexpr std::size_t kVersionAt = 20, kMetaBytes = 152;
constexpr std::uint32_t kMetaMagic = 0xBEEFC0DE;

struct PagedFile {
  File& file;
  std::size_t page_bytes;
  std::uint64_t pages;  // complete ones
};

// The value of a leaf node, or as much of it as the file has.
Result<std::string> node_value(const PagedFile& in, const Page& page, std::size_t node) {
  const std::optional<std::uint64_t> overflow = page.overflow_page(node);
  if (!overflow) return std::string(page.inline_value(node));
  const std::uint64_t first = *overflow, size = page.value_size(node);
  if (first >= in.pages || size > (in.pages - first) * in.page_bytes) return std::string();
  return in.file.read(first * in.page_bytes + Page::kHeaderBytes, size);
}

// A free-list value is a count followed by that many page numbers.
std::uint64_t count_pages_from(ByteView list, std::uint64_t first) {
  constexpr std::size_t kWord = sizeof(std::uint64_t);
  std::uint64_t found = 0;
  for (std::size_t i = 1; i <= field<std::uint64_t>(list, 0) && i < list.size() / kWord; ++i) {
    if (field<std::uint64_t>(list, i * kWord) >= first) ++found;
  }
  return found;
}

Result<std::uint64_t> free_pages_past_end(const PagedFile& in, std::uint64_t root) {
  std::uint64_t found = 0;
  std::set<std::uint64_t> visited;
  for (std::vector<std::uint64_t> pending = {root}; !pending.empty();) {
    const std::uint64_t number = pending.back();
    pending.pop_back();
    if (number >= in.pages || !visited.insert(number).second) continue;
    const Result<std::string> bytes = in.file.read(number * in.page_bytes, in.page_bytes);
    if (!bytes) return std::unexpected(bytes.error());
    const Page page(*bytes);
    for (std::size_t node = 0; node < page.nodes(); ++node) {
      if (page.is_branch()) {
        pending.push_back(page.child(node));
        continue;
      }
      const Result<std::string> list = node_value(in, page, node);
      if (!list) return std::unexpected(list.error());
      found += count_pages_from(*list, in.pages);
    }
  }
  return found;
}

// Commits alternate between two meta pages. Any other pair could hide the last commit.
Result<std::string> newest_meta(File& file, const std::string& name) {
  Result<std::string> even = file.read(0, kMetaBytes);
  if (!even) return even;
  const auto page_bytes = field<std::uint32_t>(*even, kPageSizeAt);
  Result<std::string> odd = file.read(page_bytes, kMetaBytes);
  if (!odd) return odd;
  const auto valid = [&](ByteView meta) {
    return meta.size() == kMetaBytes &&
           field<std::uint32_t>(meta, Page::kHeaderBytes) == kMetaMagic &&
           field<std::uint32_t>(meta, kVersionAt) == field<std::uint32_t>(*even, kVersionAt) &&
           field<std::uint32_t>(meta, kPageSizeAt) == page_bytes;
  };
  if (valid(*even) && valid(*odd)) {
    const auto even_id = field<std::uint64_t>(*even, kTransactionAt);
    const auto odd_id = field<std::uint64_t>(*odd, kTransactionAt);
    if (even_id == odd_id + 1) return even;
    if (odd_id == even_id + 1) return odd;
  }
  return fail(ErrorCode::kCorrupt, name + " has a truncated or invalid header");
}

}  // namespace

Status check_file(Directory& directory, const std::string& name, std::uint64_t commit_min) {
  const Result<std::unique_ptr<File>> file = directory.open(name);
  if (!file && file.error().code == ErrorCode::kNotFound) {
    return fail(ErrorCode::kCorrupt, name + " is missing");
  }
  if (!file) return std::unexpected(file.error());
  const Result<std::uint64_t> size = (*file)->size();
  if (!size) return std::unexpected(size.error());
  if (*size == 0) return fail(ErrorCode::kCorrupt, name + " is empty");
  const Result<std::string> meta = newest_meta(**file, name);
  if (!meta) return std::unexpected(meta.error());
  if (const auto last = field<std::uint64_t>(*meta, kTransactionAt); last < commit_min) {
    return fail(ErrorCode::kCorrupt, name + " is older than the WAL: it ends at commit " +
                                         std::to_string(last) + ", and the WAL needs commit " +
                                         std::to_string(commit_min));
  }
  const std::size_t page_bytes = field<std::uint32_t>(*meta, kPageSizeAt);
  const PagedFile in{.file = **file, .page_bytes = page_bytes, .pages = *size / page_bytes};
  const std::uint64_t pages = field<std::uint64_t>(*meta, kLastPageAt) + 1;
  if (in.pages >= pages) return {};
  // An intact file can be short: LMDB does not write pages that one commit allocates and frees.
  const auto unused = free_pages_past_end(in, field<std::uint64_t>(*meta, kFreeRootAt));
  if (!unused) return std::unexpected(unused.error());
  if (in.pages + *unused == pages) return {};
  return fail(ErrorCode::kCorrupt, name + " is truncated: " + std::to_string(*size) +
                                       " bytes instead of " + std::to_string(pages * page_bytes));
}

std::uint64_t address_space_share() {
  // 64 keyspaces take an eighth of the address space, which leaves room for growth and the heap.
  constexpr std::uint64_t kShares = 512;
  // Stacks lie near the top of the address space, whose width depends on the CPU and the kernel.
  std::uint64_t bytes = std::bit_ceil(std::bit_cast<std::uintptr_t>(__builtin_frame_address(0)));
  if (rlimit limit{}; ::getrlimit(RLIMIT_AS, &limit) == 0) {
    bytes = std::min<std::uint64_t>(bytes, limit.rlim_cur);
  }
  return std::bit_floor(bytes / kShares);
}

}  // namespace capstan::lmdb
