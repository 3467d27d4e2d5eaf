#include "core/util/hash.h"

#include <doctest/doctest.h>

#include <string>

#define XXH_VECTOR 0  // the library's portable code
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/util/random.h"

namespace capstan {
namespace {

TEST_CASE("hash: the vector code agrees with the portable code at every length") {
  Rng rng(1);
  for (std::string bytes; bytes.size() < 4200; bytes += static_cast<char>(rng.next())) {
    for (const std::uint64_t seed : {std::uint64_t{0}, rng.next()}) {
      const XXH128_hash_t wide = XXH3_128bits_withSeed(bytes.data(), bytes.size(), seed);
      REQUIRE(xxh3_128(bytes, seed) == Hash128{wide.low64, wide.high64});
      REQUIRE(xxh3(bytes, seed) == XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed));
    }
  }
}

}  // namespace
}  // namespace capstan
