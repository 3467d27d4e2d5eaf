// This file must call no inline function or template that other files use. The linker could keep
// its AVX2 copy for them.
#include "core/util/hash_avx2.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace capstan {

std::uint64_t xxh3_avx2(const char* bytes, std::size_t size, std::uint64_t seed) {
  return XXH3_64bits_withSeed(bytes, size, seed);
}

Hash128 xxh3_128_avx2(const char* bytes, std::size_t size, std::uint64_t seed) {
  const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes, size, seed);
  return {hash.low64, hash.high64};
}

}  // namespace capstan
