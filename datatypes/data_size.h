// The size of live data, as the quota of a keyspace counts it in both modes. History, tombstones
// and TTLs do not count.
//
// Invariant: a write that moves an element, changes a number or sets a TTL changes no size. A full
// store therefore runs it. These sizes decide CP commands, so they are part of the Raft log format.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "datatypes/element.h"

namespace capstan {

// A full disk refuses a longer write unseen, because it would take the WAL space of deletes.
inline constexpr std::size_t kFullDiskRequestBytesMax = 4096;

inline std::uint64_t value_size(std::size_t value_bytes) {
  constexpr std::size_t kEntryBytes = 16, kNumberBytes = 24;
  return kEntryBytes + std::max(value_bytes, kNumberBytes);
}

// The position of a list element does not count.
inline std::uint64_t element_size(DataType type, std::size_t name_bytes, std::size_t value_bytes) {
  return (type == DataType::kList ? 0 : name_bytes) + value_size(value_bytes);
}

// A string also counts its name.
inline std::uint64_t string_size(std::size_t key_bytes, std::size_t value_bytes) {
  return key_bytes + value_size(value_bytes);
}

// The size of a string or an element, by the name of its row. Internal rows have none.
inline std::uint64_t row_size(ByteView name, std::size_t value_bytes) {
  if (!is_element(name)) return string_size(name.size(), value_bytes);
  const ByteView collection = collection_prefix(name);
  if (!is_client_collection(collection)) return 0;
  return element_size(static_cast<DataType>(collection.back()), name.size() - collection.size(),
                      value_bytes);
}

}  // namespace capstan
