// XXH3 for long inputs, compiled for AVX2 on x86-64. The caller must check that the CPU has it.
//
// The library's own dispatcher would select AVX-512. Some Xeon processors then lower their clock
// rate for all code on the core, which costs far more than the hash gains.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/util/hash.h"

namespace capstan {

std::uint64_t xxh3_avx2(const char* bytes, std::size_t size, std::uint64_t seed);
Hash128 xxh3_128_avx2(const char* bytes, std::size_t size, std::uint64_t seed);

}  // namespace capstan
