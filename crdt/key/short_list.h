// A list of plain values that allocates only when it has more than kInline of them. A key has few
// writers, and each command builds several lists of them.
//
// absl::InlinedVector copies its unused slots, which GCC 12 reports as uninitialized reads.
//
// Invariant: the values are either all inline, or all on the heap.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <type_traits>
#include <vector>

namespace capstan {

template <class T, std::size_t kInline>
class ShortList {
  static_assert(std::is_trivially_copyable_v<T>);

 public:
  bool empty() const { return size() == 0; }
  std::size_t size() const { return heap_.empty() ? size_ : heap_.size(); }
  T* begin() { return heap_.empty() ? inline_.data() : heap_.data(); }
  T* end() { return begin() + size(); }
  const T* begin() const { return heap_.empty() ? inline_.data() : heap_.data(); }
  const T* end() const { return begin() + size(); }
  const T& operator[](std::size_t at) const { return begin()[at]; }
  const T& back() const { return end()[-1]; }

  // Takes effect only on the heap.
  void reserve(std::size_t count) {
    if (count > kInline) heap_.reserve(count);
  }
  void push_back(T value) {
    if (heap_.empty() && size_ < kInline) {
      inline_[size_++] = value;
    } else {
      push_to_heap(value);
    }
  }
  void insert(const T* before, T value) {
    const auto at = before - begin();
    push_back(value);
    std::rotate(begin() + at, end() - 1, end());
  }
  void erase(T* first, T* last) {
    const auto left = static_cast<std::size_t>(std::copy(last, end(), first) - begin());
    if (heap_.empty()) {
      size_ = left;
    } else {
      heap_.resize(left);
    }
  }

  friend bool operator==(const ShortList& a, const ShortList& b) {
    return std::ranges::equal(a, b);
  }

 private:
  [[gnu::noinline]] void push_to_heap(T value) {
    if (heap_.empty()) heap_.assign(inline_.begin(), inline_.end());
    size_ = 0;
    heap_.push_back(value);
  }

  std::array<T, kInline> inline_ = {};
  std::size_t size_ = 0;  // of the inline values
  std::vector<T> heap_;
};

}  // namespace capstan
