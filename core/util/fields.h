// Field lists: one function describes a binary layout (core/util/coding.h) for both directions.
//
//   void lease_fields(auto io, Like<Lease> auto& lease) {
//     io.varint(lease.ttl, kLeaseTtlMax);
//     io.bytes(lease.owner);
//   }
//
// lease_fields(Fields(out), lease) appends to the string `out`. lease_fields(Fields(in), lease)
// fills a default-constructed value from the Reader `in`. Only reading checks limits and
// conditions. A violation rejects the Reader, and the value is then unspecified.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "core/util/coding.h"
#include "core/util/overloaded.h"

namespace capstan {

// One of `Types`, const or not.
template <class T, class... Types>
concept Like = OneOf<std::remove_const_t<T>, Types...>;

template <OneOf<Reader, std::string> Stream>
class Fields {
 public:
  static constexpr bool kReads = std::same_as<Stream, Reader>;

  explicit Fields(Stream& stream) : stream_(stream) {}

  // `field` is an integer, an enumeration, or a struct with an integer `value`. It is stored as an
  // unsigned number. A wider number is truncated, and a bool is true for any number but 0.
  void u8(auto& field, std::uint8_t max = UINT8_MAX) { number<put_u8, &Reader::u8>(field, max); }
  void u64(auto& field, std::uint64_t max = UINT64_MAX) {
    number<put_u64, &Reader::u64>(field, max);
  }
  void varint(auto& field, std::uint64_t max = UINT64_MAX) {
    number<put_varint, &Reader::varint>(field, max);
  }
  // For numbers that are usually small and can be negative.
  void signed_varint(Like<std::int64_t> auto& field) {
    std::uint64_t stored = zigzag(field);
    varint(stored);
    assign(field, unzigzag(stored));
  }
  // One byte. `last` is the greatest valid enumerator.
  void enumeration(auto& field, auto last) { u8(field, std::to_underlying(last)); }
  // One byte, with the first flag in the lowest bit. Other bits are invalid.
  void flags(Like<bool> auto&... flag) {
    unsigned bits = 0, place = 0;
    ((bits |= unsigned{flag} << place++), ...);
    u8(bits, (1U << sizeof...(flag)) - 1);
    ((assign(flag, (bits & 1) != 0), bits >>= 1), ...);
  }
  // One byte that has no other valid value.
  void constant(std::uint8_t expected) {
    std::uint8_t stored = expected;
    u8(stored);
    require(stored == expected);
  }
  // A ByteView refers to the input afterwards.
  void bytes(auto& field) {
    custom(field, put_bytes, [](Reader& in) { return in.bytes(); });
  }
  void custom(auto& field, const auto& put, const auto& read) {
    if constexpr (kReads) {
      field = read(stream_);
    } else {
      put(stream_, field);
    }
  }

  // A count, then `each(io, item)` for every item of a vector or set. An item takes at least a
  // byte.
  template <class Items>
  void list(Items& items, const auto& each, std::optional<std::size_t> max = {}) {
    std::size_t count = items.size();
    varint(count, max.value_or(SIZE_MAX));
    if constexpr (kReads) {
      if (!stream_.plausible(count)) return;
      if constexpr (requires { items.reserve(count); }) {
        if (max) items.reserve(count);
      }
      for (; count > 0 && stream_.ok(); --count) {
        typename Items::value_type item{};
        each(*this, item);
        items.insert(items.end(), std::move(item));
      }
    } else {
      for (const auto& item : items) each(*this, item);
    }
  }
  // A count, then the key and the value of every entry.
  template <class Map>
  void map(Map& entries, const auto& each_key, const auto& each_value) {
    std::size_t count = entries.size();
    varint(count);
    if constexpr (kReads) {
      for (; count > 0 && stream_.ok(); --count) {
        typename Map::key_type key{};
        each_key(*this, key);
        each_value(*this, entries[std::move(key)]);
      }
    } else {
      for (const auto& [key, value] : entries) {
        each_key(*this, key);
        each_value(*this, value);
      }
    }
  }

  void require(bool valid) {
    if constexpr (kReads) {
      if (!valid) stream_.reject();
    }
  }
  // Sets a field that is stored indirectly. It has no effect while writing.
  void assign(auto& field, const auto& value) {
    if constexpr (kReads) field = value;
  }
  // The content of an optional that is stored.
  auto& content(auto& field) {
    if constexpr (kReads) field.emplace();
    return *field;
  }
  // True if the optional last part of a layout is stored. Only writing uses `present`.
  bool has_tail(bool present) const {
    if constexpr (kReads) present = stream_.ok() && !stream_.done();
    return present;
  }

 private:
  template <auto kPut, auto kRead, class T, class Stored>
  void number(T& field, Stored max) {
    if constexpr (std::is_class_v<T>) {
      number<kPut, kRead>(field.value, max);
    } else if constexpr (kReads) {
      const Stored stored = (stream_.*kRead)();
      require(stored <= max);
      field = static_cast<T>(stored);
    } else {
      kPut(stream_, static_cast<Stored>(field));
    }
  }

  Stream& stream_;
};
using FieldReader = Fields<Reader>;
using FieldWriter = Fields<std::string>;

// Common items of lists and maps.
inline constexpr auto kAsU8 = [](auto io, auto& item) { io.u8(item); };
inline constexpr auto kAsU64 = [](auto io, auto& item) { io.u64(item); };
inline constexpr auto kAsVarint = [](auto io, auto& item) { io.varint(item); };
inline constexpr auto kAsBytes = [](auto io, auto& item) { io.bytes(item); };
inline constexpr auto kAsBytesPair = [](auto io, auto& pair) {
  io.bytes(pair.first);
  io.bytes(pair.second);
};

void actor_fields(auto io, Like<Actor> auto& actor, std::uint64_t incarnation_max = UINT64_MAX) {
  io.u64(actor.node);
  io.varint(actor.incarnation, incarnation_max);
}
void write_id_fields(auto io, Like<WriteId> auto& id, std::uint64_t incarnation_max = UINT64_MAX) {
  actor_fields(io, id.actor, incarnation_max);
  io.varint(id.sequence);
}

}  // namespace capstan
