// XXH3 for checksums, digests and buckets. Only hash.cc and hash_avx2.cc include xxHash.
#pragma once

#include <cstdint>

#include "core/util/types.h"

namespace capstan {

struct Hash128 {
  std::uint64_t low = 0;
  std::uint64_t high = 0;
  friend auto operator<=>(const Hash128&, const Hash128&) = default;
};

// 8 ns at 16 B, 16 ns at 256 B on the class of machine in docs/benchmarks.md.
std::uint64_t xxh3(ByteView bytes, std::uint64_t seed = 0);
Hash128 xxh3_128(ByteView bytes, std::uint64_t seed = 0);

}  // namespace capstan
