// Include this before any header of Cap'n Proto.
#pragma once

#ifdef __clang__
// Cap'n Proto 0.9 compares StringPtr with literals in both orders, which C++20 finds ambiguous.
#include <kj/string.h>
namespace kj {
inline bool operator==(const char* a, const StringPtr& b) { return b == StringPtr(a); }
inline bool operator!=(const char* a, const StringPtr& b) { return !(b == StringPtr(a)); }
}  // namespace kj
#endif
