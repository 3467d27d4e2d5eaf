// The arithmetic of INCRBYFLOAT and HINCRBYFLOAT.
//
// Redis computes in `long double`, whose precision depends on the CPU. Every replica must store the
// same bytes, so this file computes in the 80-bit format of x86-64 on all CPUs.
#pragma once

#include <optional>
#include <string>

namespace capstan::data {

// Returns the sum with at most 17 decimals, no exponent and no trailing zeros, or nullopt if it is
// not finite. score_of() must accept both arguments. The time is linear in their length.
std::optional<std::string> float_sum(const std::string& left, const std::string& right);

}  // namespace capstan::data
