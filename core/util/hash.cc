#include "core/util/hash.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/util/hash_avx2.h"

namespace capstan {
namespace {

bool hashes_with_avx2([[maybe_unused]] ByteView bytes) {
#ifdef __x86_64__
  return bytes.size() > XXH3_MIDSIZE_MAX && __builtin_cpu_supports("avx2");
#else
  return false;
#endif
}

}  // namespace

[[gnu::noinline]] std::uint64_t xxh3(ByteView bytes, std::uint64_t seed) {
  if (hashes_with_avx2(bytes)) return xxh3_avx2(bytes.data(), bytes.size(), seed);
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

Hash128 xxh3_128(ByteView bytes, std::uint64_t seed) {
  if (hashes_with_avx2(bytes)) return xxh3_128_avx2(bytes.data(), bytes.size(), seed);
  const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes.data(), bytes.size(), seed);
  return {hash.low64, hash.high64};
}

}  // namespace capstan
