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
  explicit Reader(ByteView bytes) : rest_(bytes) {}

  std::uint8_t u8() { return fixed<std::uint8_t>(); }
  std::uint32_t u32() { return fixed<std::uint32_t>(); }
  std::uint64_t u64() { return fixed<std::uint64_t>(); }
  std::uint64_t u64_be() { return std::byteswap(u64()); }
  std::uint64_t varint() {
    if (ok_ && !rest_.empty() && static_cast<std::uint8_t>(rest_.front()) < 0x80) return u8();
    std::uint64_t v = 0;
    for (std::size_t i = 0; ok_ && i < rest_.size(); ++i) {
      const auto byte = static_cast<std::uint8_t>(rest_[i]);
      if (i == 9 && byte > 1) break;  // would not fit 64 bits
      v |= static_cast<std::uint64_t>(byte & 0x7f) << 7 * i;
      if (byte >= 0x80) continue;
      rest_.remove_prefix(i + 1);
      return v;
    }
    ok_ = false;
    return 0;
  }
  // A view into what was given; length checked against what is left.
  ByteView bytes() { return raw(varint()); }
  ByteView raw(std::uint64_t size) {
    if (!ok_ || size > rest_.size()) {
      ok_ = false;
      return {};
    }
    ByteView out = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return out;
  }
  // As put_name() has it.
  std::string name() {
    std::string out;
    while (ok_) {
      const std::size_t size = rest_.find('\0');
      out += raw(size);
      if (raw(1).empty() || u8() == 1) break;
      out += '\0';
    }
    return out;
  }
  // How many items may follow if each takes at least `bytes_each`: bounds a reserve().
  bool plausible(std::uint64_t count, std::uint64_t bytes_each = 1) {
    if (ok_ && count > rest_.size() / bytes_each) ok_ = false;
    return ok_;
  }

  bool ok() const { return ok_; }
  bool done() const { return ok_ && rest_.empty(); }
  std::size_t left() const { return rest_.size(); }
  void reject() { ok_ = false; }

 private:
  template <class T>
  T fixed() {
    T v{};
    const ByteView from = raw(sizeof v);
    if (ok_) std::memcpy(&v, from.data(), sizeof v);
    return v;
  }
  ByteView rest_;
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
