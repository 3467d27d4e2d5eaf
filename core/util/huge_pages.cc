#include "core/util/huge_pages.h"

#include <sys/mman.h>

#include <bit>
#include <cstdint>
#include <new>

namespace capstan {
namespace {

constexpr std::align_val_t kCacheLineAlignment{64};

std::size_t round_to_huge_pages(std::size_t bytes) {
  return (bytes + kHugePageBytes - 1) / kHugePageBytes * kHugePageBytes;
}

}  // namespace

// The heap cannot be used, because the advice would outlast the allocation.
void* allocate_array(std::size_t bytes) {
  if (bytes < kHugePageBytes) return ::operator new(bytes, kCacheLineAlignment);
  bytes = round_to_huge_pages(bytes);
  void* const mapped = ::mmap(nullptr, bytes + kHugePageBytes, PROT_READ | PROT_WRITE,
                              MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (mapped == MAP_FAILED) throw std::bad_alloc();
  const auto address = std::bit_cast<std::uintptr_t>(mapped);
  const std::size_t before = round_to_huge_pages(address) - address;
  char* const array = static_cast<char*>(mapped) + before;
  if (before > 0) ::munmap(mapped, before);
  ::munmap(array + bytes, kHugePageBytes - before);
  ::madvise(array, bytes, MADV_HUGEPAGE);  // fails if the kernel has no huge pages
  return array;
}

void free_array(void* array, std::size_t bytes) {
  if (bytes < kHugePageBytes) return ::operator delete(array, kCacheLineAlignment);
  ::munmap(array, round_to_huge_pages(bytes));
}

}  // namespace capstan
