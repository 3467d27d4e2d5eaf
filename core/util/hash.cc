#include "core/util/hash.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#ifdef CAPSTAN_XXHASH_DISPATCH
// The shared library selects AVX2 or AVX-512 at run time. Its header cannot be combined with
// XXH_INLINE_ALL.
extern "C" {
XXH64_hash_t XXH3_64bits_withSeed_dispatch(const void* input, size_t size, XXH64_hash_t seed);
XXH128_hash_t XXH3_128bits_withSeed_dispatch(const void* input, size_t size, XXH64_hash_t seed);
}
#endif

namespace capstan {

std::uint64_t xxh3(ByteView bytes, std::uint64_t seed) {
#ifdef CAPSTAN_XXHASH_DISPATCH
  if (bytes.size() > XXH3_MIDSIZE_MAX) {
    return XXH3_64bits_withSeed_dispatch(bytes.data(), bytes.size(), seed);
  }
#endif
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

Hash128 xxh3_128(ByteView bytes, std::uint64_t seed) {
#ifdef CAPSTAN_XXHASH_DISPATCH
  if (bytes.size() > XXH3_MIDSIZE_MAX) {
    const XXH128_hash_t wide = XXH3_128bits_withSeed_dispatch(bytes.data(), bytes.size(), seed);
    return {wide.low64, wide.high64};
  }
#endif
  const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes.data(), bytes.size(), seed);
  return {hash.low64, hash.high64};
}

}  // namespace capstan
