// Appends the fields of core/util/coding.h. A key has dozens of small ones, and each append to a
// std::string is a call into the library.
//
// Invariant: bytes() is valid until the next append.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>

#include "ap/wire/field_buffer.h"
#include "core/util/types.h"

namespace capstan::ap {

class ByteBuffer {
 public:
  explicit ByteBuffer(std::size_t capacity = kSmallBytes)
      : data_(std::make_unique_for_overwrite<char[]>(capacity)),
        end_(data_.get()),
        limit_(end_ + capacity) {}

  ByteView bytes() const { return {data_.get(), end_}; }
  std::size_t size() const { return static_cast<std::size_t>(end_ - data_.get()); }
  void clear() { end_ = data_.get(); }

  [[gnu::always_inline]] void number(std::uint64_t value) {
    char* at = room(kVarintBytesMax);
    for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>(value | 0x80);
    *at = static_cast<char>(value);
    end_ = at + 1;
  }
  void fixed(std::uint64_t value) {
    char* const at = room(sizeof value);
    end_ = at + sizeof value;
    std::memcpy(at, &value, sizeof value);
  }
  void raw(ByteView value) {
    char* const at = room(value.size());
    end_ = at + value.copy(at, value.size());
  }
  void field(ByteView value) {
    number(value.size());
    raw(value);
  }
  // Leaves room for a number that is known only later. Returns the position after it.
  std::size_t reserve_number() {
    number(0);
    return size();
  }
  // This can move the bytes from `position` on.
  void set_number(std::size_t position, std::uint64_t value) {
    if (value < 0x80) {
      data_[position - 1] = static_cast<char>(value);
    } else {
      widen_number(position, value);
    }
  }
  // As field() for the bytes that `write` appends.
  void field_of(const auto& write) {
    const std::size_t begin = reserve_number();
    write();
    set_number(begin, size() - begin);
  }

 private:
  static constexpr std::size_t kSmallBytes = 128, kVarintBytesMax = 10;

  [[gnu::always_inline]] char* room(std::size_t count) {
    if (static_cast<std::size_t>(limit_ - end_) < count) grow(2 * size() + count + kSmallBytes);
    return end_;
  }
  [[gnu::noinline]] void grow(std::size_t capacity) {
    auto larger = std::make_unique_for_overwrite<char[]>(capacity);
    end_ = std::copy(data_.get(), end_, larger.get());
    limit_ = larger.get() + capacity;
    data_ = std::move(larger);
  }
  void widen_number(std::size_t begin, std::uint64_t value) {
    const FieldBuffer prefix(value);
    const std::size_t more = prefix.bytes().size() - 1, length = size() - begin;
    end_ = room(more) + more;
    std::memmove(&data_[begin + more], &data_[begin], length);
    std::ranges::copy(prefix.bytes(), &data_[begin - 1]);
  }

  std::unique_ptr<char[]> data_;
  char *end_, *limit_;
};

}  // namespace capstan::ap
