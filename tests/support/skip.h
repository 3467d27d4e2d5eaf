// Skipping a check at run time, which doctest does not support.
#pragma once

#include <string_view>

namespace capstan::test {

// Records that the running test case omits a check. Unless the case fails, the summary of the
// program counts it as skipped. The caller decides whether to return or to run the other checks.
void skip(std::string_view reason);

}  // namespace capstan::test
