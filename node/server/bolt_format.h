// The layout of a bbolt file, which is etcd's database.
//
// The file is an array of pages. Pages 0 and 1 are meta pages. The one with the later transaction
// points to a B+tree of buckets, and each bucket is a B+tree of keys and values.
//
// Source  etcd-io/bbolt, file format version 2, as written on a little-endian machine
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/util/types.h"

namespace capstan::node::bolt {

inline constexpr std::uint32_t kMagic = 0xED0CDAED;
inline constexpr std::uint32_t kVersion = 2;

inline constexpr std::size_t kPageHeaderBytes = 16;  // u64 ID, u16 type, u16 count, u32 overflow
inline constexpr std::size_t kElementBytes = 16;
inline constexpr std::size_t kBucketHeaderBytes = 16;  // u64 root page (0: inline), u64 sequence
inline constexpr std::size_t kMetaHashedBytes = 56;

inline constexpr std::uint32_t kBranchPage = 1, kLeafPage = 2, kMetaPage = 4, kFreelistPage = 16;
inline constexpr std::uint32_t kBucketElement = 1;

// FNV-1a, 64 bits.
inline std::uint64_t meta_checksum(ByteView bytes) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char byte : bytes) hash = (hash ^ static_cast<std::uint8_t>(byte)) * 0x100000001b3;
  return hash;
}

}  // namespace capstan::node::bolt
