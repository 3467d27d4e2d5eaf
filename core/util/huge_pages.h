// An allocator for large arrays with random access. With 4 KiB pages, most such accesses miss the
// TLB as well as the cache. Arrays of 2 MiB or more therefore ask for transparent huge pages.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

namespace capstan {

inline constexpr std::size_t kHugePageBytes = std::size_t{2} << 20;

// The memory is aligned to a cache line.
void* allocate_array(std::size_t bytes);
void free_array(void* array, std::size_t bytes);

template <class T>
struct HugePageAllocator {
  using value_type = T;

  HugePageAllocator() = default;
  template <class Other>
  explicit HugePageAllocator(const HugePageAllocator<Other>&) {}

  T* allocate(std::size_t count) { return static_cast<T*>(allocate_array(count * sizeof(T))); }
  void deallocate(T* array, std::size_t count) { free_array(array, count * sizeof(T)); }
  friend bool operator==(const HugePageAllocator&, const HugePageAllocator&) = default;
};

template <class T>
using HugeVector = std::vector<T, HugePageAllocator<T>>;

// Uninitialized bytes.
class HugeBuffer {
 public:
  HugeBuffer() = default;
  explicit HugeBuffer(std::size_t size)
      : data_(static_cast<char*>(allocate_array(size))), size_(size) {}
  HugeBuffer(HugeBuffer&& other) noexcept { *this = std::move(other); }
  HugeBuffer& operator=(HugeBuffer&& other) noexcept {
    std::swap(data_, other.data_);
    std::swap(size_, other.size_);
    return *this;
  }
  ~HugeBuffer() {
    if (data_ != nullptr) free_array(data_, size_);
  }

  char* data() const { return data_; }
  std::size_t size() const { return size_; }

 private:
  char* data_ = nullptr;
  std::size_t size_ = 0;
};

}  // namespace capstan
