// Little-endian integers, LEB128 varints and length-prefixed bytes: the one encoding of everything
// we write to disk inside a record, and of the packed fields between nodes.
//
// A Reader never reads past its end and never trusts a length: the first bad byte makes it fail for
// good, every later read gives zero or empty, and the caller asks ok() once at the end.
//
// Comments that describe a layout list its fields in order, without padding. A stored row appears
// as `"sub-database": key`, followed by its value. docs/formats.md has an index of the layouts.
//
//   u8 to u128, i64  Little-endian integer
//   be64             Big-endian 64-bit integer
//   v, s             Unsigned LEB128 varint, zigzag varint
//   b                A v length, then that many bytes
//   rest             All remaining bytes
//   list(x)          A v count, then that many x
//   [x]              A field that is present only under the stated condition
//   actor            u64 node ID, v incarnation
//   write_id         actor, v sequence number
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string>

#include "core/util/types.h"

namespace capstan {

static_assert(std::endian::native == std::endian::little, "formats are little-endian in memory");

inline void put_u8(std::string& out, std::uint8_t v) { out.push_back(static_cast<char>(v)); }
inline void put_u32(std::string& out, std::uint32_t v) {
  out.append(reinterpret_cast<const char*>(&v), sizeof v);
}
inline void put_u64(std::string& out, std::uint64_t v) {
  out.append(reinterpret_cast<const char*>(&v), sizeof v);
}
// Big-endian: for keys, where byte order must be number order.
inline void put_u64_be(std::string& out, std::uint64_t v) { put_u64(out, std::byteswap(v)); }
inline void put_varint(std::string& out, std::uint64_t v) {
  if (v < 0x80) return put_u8(out, static_cast<std::uint8_t>(v));
  char bytes[10];
  std::size_t size = 0;
  for (; v >= 0x80; v >>= 7) bytes[size++] = static_cast<char>(v | 0x80);
  bytes[size++] = static_cast<char>(v);
  out.append(bytes, size);
}
// Maps signed numbers to unsigned ones so that small magnitudes make short varints.
inline std::uint64_t zigzag(std::int64_t v) {
  return (static_cast<std::uint64_t>(v) << 1) ^ static_cast<std::uint64_t>(v >> 63);
}
inline std::int64_t unzigzag(std::uint64_t v) {
  return static_cast<std::int64_t>(v >> 1) ^ -static_cast<std::int64_t>(v & 1);
}
inline void put_bytes(std::string& out, ByteView bytes) {
  put_varint(out, bytes.size());
  out.append(bytes);
}
// So that none begins another and they sort as the bytes do: 00 as 00 ff, and 00 01 behind.
inline void put_name(std::string& out, ByteView name) {
  for (std::size_t zero; (zero = name.find('\0')) != name.npos; name.remove_prefix(zero + 1)) {
    out.append(name.substr(0, zero + 1)).push_back('\xff');
  }
  out.append(name);
  out.append("\0\1", 2);
}

class Reader {
 public:
  explicit Reader(ByteView bytes) : at_(bytes.data()), end_(at_ + bytes.size()), limit_(end_) {}

  std::uint8_t u8() { return fixed<std::uint8_t>(); }
  std::uint32_t u32() { return fixed<std::uint32_t>(); }
  std::uint64_t u64() { return fixed<std::uint64_t>(); }
  std::uint64_t u64_be() { return std::byteswap(u64()); }
  std::uint64_t varint() {
    if (at_ == limit_ || static_cast<std::uint8_t>(*at_) >= 0x80) return long_varint();
    return static_cast<std::uint8_t>(*at_++);
  }
  // A view into what was given; length checked against what is left.
  ByteView bytes() { return raw(varint()); }
  ByteView raw(std::uint64_t size) {
    if (size > readable()) {
      reject();
      return {};
    }
    at_ += size;
    return {at_ - size, size};
  }
  // As put_name() has it.
  std::string name() {
    std::string out;
    while (ok_) {
      const std::size_t size = ByteView(at_, left()).find('\0');
      out += raw(size);
      if (raw(1).empty() || u8() == 1) break;
      out += '\0';
    }
    return out;
  }
  // How many items may follow if each takes at least `bytes_each`: bounds a reserve().
  bool plausible(std::uint64_t count, std::uint64_t bytes_each = 1) {
    if (count > left() / bytes_each) reject();
    return ok_;
  }

  bool ok() const { return ok_; }
  bool done() const { return ok_ && at_ == end_; }
  std::size_t left() const { return static_cast<std::size_t>(end_ - at_); }
  void reject() {
    ok_ = false;
    limit_ = at_;
  }

 private:
  std::size_t readable() const { return static_cast<std::size_t>(limit_ - at_); }
  template <class T>
  T fixed() {
    T v{};
    if (sizeof v > readable()) {
      reject();
      return v;
    }
    std::memcpy(&v, at_, sizeof v);
    at_ += sizeof v;
    return v;
  }
  [[gnu::noinline]] std::uint64_t long_varint() {
    constexpr std::uint64_t kHighBits = 0x8080'8080'8080'8080;
    std::uint64_t v = kHighBits;
    if (readable() >= sizeof v) std::memcpy(&v, at_, sizeof v);
    if (const std::uint64_t ends = ~v & kHighBits; ends != 0) {
      // The number ends within these eight bytes. Each step joins neighbouring groups of bits.
      at_ += std::countr_zero(ends) / 8 + 1;
      v &= (ends ^ (ends - 1)) & ~kHighBits;
      v = (v & 0x007f'007f'007f'007f) | (v & 0x7f00'7f00'7f00'7f00) >> 1;
      v = (v & 0x0000'3fff'0000'3fff) | (v & 0x3fff'0000'3fff'0000) >> 2;
      return (v & 0x0fff'ffff) | (v >> 32) << 28;
    }
    v = 0;
    for (std::size_t i = 0; i < readable(); ++i) {
      const auto byte = static_cast<std::uint8_t>(at_[i]);
      if (i == 9 && byte > 1) break;  // would not fit 64 bits
      v |= static_cast<std::uint64_t>(byte & 0x7f) << 7 * i;
      if (byte >= 0x80) continue;
      at_ += i + 1;
      return v;
    }
    reject();
    return 0;
  }

  const char *at_, *end_;
  const char* limit_;  // equals at_ after a failure, and end_ before
  bool ok_ = true;
};

// A flag byte with only the bits we know.
inline std::uint8_t read_flags(Reader& in, std::uint8_t known) {
  const std::uint8_t flags = in.u8();
  if ((flags & ~known) != 0) in.reject();
  return flags;
}
// `last`: the greatest that is known.
template <class E>
E read_enum(Reader& in, E last) {
  const std::uint8_t v = in.u8();
  if (v > static_cast<std::uint8_t>(last)) in.reject();
  return in.ok() ? static_cast<E>(v) : E{};
}

}  // namespace capstan
