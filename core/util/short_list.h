// A list of plain values that allocates only when it has more than kInline of them. A cluster has
// few actors, and each AP command builds several lists of them.
//
// absl::InlinedVector copies its unused slots, which GCC 12 reports as uninitialized reads.
//
// Invariant: the values are either all inline, or all on the heap.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <type_traits>
#include <utility>

namespace capstan {

template <class T, std::size_t kInline>
class ShortList {
  static_assert(std::is_trivially_copyable_v<T>);

 public:
  ShortList() {}  // NOLINT(modernize-use-equals-default): `= {}` would zero the unused slots
  ShortList(const ShortList& other) { assign(other); }
  ShortList(ShortList&& other) noexcept { take(other); }
  ShortList& operator=(const ShortList& other) {
    if (this != &other) assign(other);
    return *this;
  }
  ShortList& operator=(ShortList&& other) noexcept {
    if (this != &other) take(other);
    return *this;
  }
  ~ShortList() { release(); }

  bool empty() const { return size_ == 0; }
  std::size_t size() const { return size_; }
  T* begin() { return data_; }
  T* end() { return data_ + size_; }
  const T* begin() const { return data_; }
  const T* end() const { return data_ + size_; }
  const T& operator[](std::size_t at) const { return data_[at]; }
  const T& front() const { return data_[0]; }
  const T& back() const { return data_[size_ - 1]; }

  void reserve(std::size_t count) {
    if (count > capacity_) grow(count);
  }
  void clear() { size_ = 0; }
  T& push_back(T value) {
    if (size_ == capacity_) grow(2 * size());
    return *std::construct_at(data_ + size_++, value);
  }
  T& insert(const T* before, T value) {
    const auto position = before - begin();
    T* at = &push_back(value);
    for (; at != begin() + position; --at) *at = at[-1];
    return *at = value;
  }
  void erase(T* first, T* last) {
    size_ = static_cast<std::uint32_t>(std::copy(last, end(), first) - begin());
  }
  void erase_if(const auto& is_erased) { erase(std::remove_if(begin(), end(), is_erased), end()); }

  friend bool operator==(const ShortList& a, const ShortList& b) {
    return std::ranges::equal(a, b);
  }

 private:
  union Slots {
    Slots() {}  // NOLINT(modernize-use-equals-default): that would delete it

    T values[kInline];
  };

  void assign(const ShortList& other) {
    const std::uint32_t count = other.size_;
    if (count > capacity_) {
      clear();
      grow(count);
    }
    if (count == 1) {
      std::construct_at(data_, other.front());
    } else if (count > 1) {
      std::memcpy(static_cast<void*>(data_), other.data_, count * sizeof(T));
    }
    size_ = count;
  }
  void take(ShortList& other) {
    if (other.capacity_ == kInline) {
      assign(other);
    } else {
      release();
      data_ = std::exchange(other.data_, other.inline_.values);
      capacity_ = std::exchange(other.capacity_, kInline);
      size_ = other.size_;
    }
    other.size_ = 0;
  }
  void release() {
    if (capacity_ != kInline) std::allocator<T>().deallocate(data_, capacity_);
  }
  [[gnu::noinline]] void grow(std::size_t capacity) {
    T* const heap = std::allocator<T>().allocate(capacity);
    std::uninitialized_copy(begin(), end(), heap);
    release();
    data_ = heap;
    capacity_ = static_cast<std::uint32_t>(capacity);
  }

  Slots inline_;
  T* data_ = inline_.values;
  std::uint32_t size_ = 0, capacity_ = kInline;
};

}  // namespace capstan
