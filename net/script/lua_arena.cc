#include "net/script/lua_arena.h"

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <new>

#include "core/util/check.h"

namespace capstan::net::script {
namespace {

constexpr std::size_t kAlignment = std::size_t{1} << 32, kCommitStep = std::size_t{1} << 20;
constexpr int kMapping = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;

struct SizeClass {
  std::size_t index, bytes;
};

// Steps of 16 bytes up to 128, and then four classes per power of two.
constexpr SizeClass size_class(std::size_t bytes) {
  const auto shift = static_cast<std::size_t>(std::bit_width((bytes - 1) | 127U)) - 3;
  const std::size_t steps = (bytes - 1) >> shift;
  return {steps + 4 * (shift - 4), (steps + 1) << shift};
}

}  // namespace

struct alignas(16) LuaArena::Header {
  std::size_t used = sizeof(Header);
  std::array<void*, size_class(kBytes).index + 1> free = {};
};

// An aligned part of a larger mapping would need 4 GiB of address space. This function instead asks
// for the aligned addresses around the one that the kernel offers.
char* LuaArena::map(std::size_t usable_bytes) {
  constexpr std::uintptr_t kAttempts = 1 << 16;
  std::uintptr_t origin = 0, hint = 0;
  for (std::uintptr_t attempt = 0; attempt < kAttempts; ++attempt) {
    void* const mapped = mmap(std::bit_cast<void*>(hint), kBytes, PROT_NONE, kMapping, -1, 0);
    if (mapped == MAP_FAILED) break;
    const auto address = std::bit_cast<std::uintptr_t>(mapped);
    const bool is_aligned = address % kAlignment == 0;
    if (is_aligned && mprotect(mapped, usable_bytes, PROT_READ | PROT_WRITE) == 0 &&
        mprotect(mapped, usable_bytes, PROT_NONE) == 0) {
      return static_cast<char*>(mapped);
    }
    munmap(mapped, kBytes);
    if (is_aligned) break;
    if (attempt == 0) origin = address - address % kAlignment;
    // Some layouts, such as that of Valgrind, have no room below.
    const std::uintptr_t distance = attempt * kAlignment;
    hint = distance < origin ? origin - distance : distance + kAlignment;
  }
  return nullptr;
}

LuaArena::LuaArena(char* base) : base_(base) {
  commit(sizeof(Header));
  new (base_) Header();
}

LuaArena::~LuaArena() { munmap(base_, kBytes); }

LuaArena::Header& LuaArena::header() const { return *reinterpret_cast<Header*>(base_); }

std::size_t LuaArena::used() const { return header().used; }

bool LuaArena::contains(const void* address) const {
  return reinterpret_cast<std::uintptr_t>(address) - reinterpret_cast<std::uintptr_t>(base_) <
         kBytes;
}

// A member that is out of memory must stop, because the others run the script to its end.
void LuaArena::commit(std::size_t bytes) {
  if (bytes <= committed_) return;
  committed_ = (bytes + kCommitStep - 1) / kCommitStep * kCommitStep;
  const bool has_memory = mprotect(base_, committed_, PROT_READ | PROT_WRITE) == 0;
  CAPSTAN_ASSERT(has_memory);
}

void* LuaArena::resize(void* block, std::size_t before, std::size_t after, std::size_t limit) {
  CAPSTAN_ASSERT(limit <= kBytes);
  Header& state = header();
  void* const failure = after <= before ? block : nullptr;
  void* moved = nullptr;
  if (after > limit) return failure;
  if (after > 0) {
    const SizeClass wanted = size_class(after);
    if (block != nullptr && wanted.index == size_class(before).index) return block;
    moved = state.free[wanted.index];
    if (moved != nullptr) {
      state.free[wanted.index] = *static_cast<void**>(moved);
    } else {
      if (state.used + wanted.bytes > limit) return failure;
      moved = base_ + state.used;
      commit(state.used += wanted.bytes);
    }
    if (block != nullptr) std::memcpy(moved, block, before < after ? before : after);
  }
  if (block != nullptr) {
    void*& head = state.free[size_class(before).index];
    *static_cast<void**>(block) = head;
    head = block;
  }
  return moved;
}

LuaArena::Image LuaArena::image() const {
  constexpr std::size_t kGapMin = 256, kLinkBytes = sizeof(void*);
  std::vector<Image::Span> gaps{{used(), 0}};
  for (SizeClass each = size_class(kGapMin); each.bytes < used();
       each = size_class(each.bytes + 1)) {
    for (void* block = header().free[each.index]; block != nullptr;
         block = *static_cast<void**>(block)) {
      const auto offset = static_cast<std::size_t>(static_cast<char*>(block) - base_);
      gaps.push_back({offset + kLinkBytes, each.bytes - kLinkBytes});
    }
  }
  std::ranges::sort(gaps, {}, &Image::Span::offset);
  Image image;
  std::size_t from = 0;
  for (const Image::Span& gap : gaps) {
    CAPSTAN_ASSERT(from <= gap.offset);
    image.spans.push_back({from, gap.offset - from});
    image.bytes.append(base_ + from, gap.offset - from);
    from = gap.offset + gap.size;
  }
  image.bytes.shrink_to_fit();
  return image;
}

void LuaArena::restore(const Image& image) {
  const std::size_t end = image.spans.back().offset + image.spans.back().size;
  commit(end);
  const char* bytes = image.bytes.data();
  for (const auto& [offset, size] : image.spans) {
    std::memcpy(base_ + offset, bytes, size);
    bytes += size;
  }
  CAPSTAN_ASSERT(used() == end);
}

void LuaArena::release() {
  if (committed_ <= kCommitStep) return;
  const void* const mapped =
      mmap(base_ + kCommitStep, committed_ - kCommitStep, PROT_NONE, kMapping | MAP_FIXED, -1, 0);
  CAPSTAN_ASSERT(mapped != MAP_FAILED);
  committed_ = kCommitStep;
}

}  // namespace capstan::net::script
