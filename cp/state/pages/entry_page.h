// Entries in one buffer, which is also their stored form (notation: core/util/coding.h):
//
//   (b name, b value) up to the end
//
// The caller keeps the names in ascending order. A view is valid until the next change.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/util/types.h"

namespace capstan::cp {

class EntryPage {
 public:
  // The backend has verified the checksum, so bytes that do not decode are a bug.
  void assign(ByteView bytes);
  ByteView bytes() const { return bytes_; }

  std::size_t size() const { return starts_.size(); }
  std::size_t bytes_before(std::size_t at) const {
    return at < size() ? starts_[at] : bytes_.size();
  }
  ByteView name(std::size_t at) const { return field_at(bytes_.data() + starts_[at]); }
  ByteView value(std::size_t at) const { return field_at(name(at).end()); }
  // The first position from `first` on whose name is not less than `name`.
  std::size_t lower_bound(ByteView name, std::size_t first = 0) const;

  // No argument may be a view of this page.
  void insert(std::size_t at, ByteView name, ByteView value);
  void set_value(std::size_t at, ByteView value);
  void set_name(std::size_t at, ByteView name);
  void erase(std::size_t at);
  void append(const EntryPage& other);
  // Moves the entries from `at` on to the result.
  EntryPage split_off(std::size_t at);

 private:
  // Every search decodes these lengths, so they are not checked again after assign().
  static ByteView field_at(const char* at) {
    std::size_t size = 0;
    for (int shift = 0;; shift += 7) {
      const auto byte = static_cast<std::uint8_t>(*at++);
      size |= std::size_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return {at, size};
    }
  }
  // Gives `size` bytes to [begin, end), which lies before the entry `next`. Returns their address.
  char* resize(std::size_t begin, std::size_t end, std::size_t size, std::size_t next);

  std::string bytes_;
  std::vector<std::uint32_t> starts_;
};

}  // namespace capstan::cp
