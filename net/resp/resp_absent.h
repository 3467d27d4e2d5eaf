// Commands of Redis that are missing for a reason, and what to do in their place.
#pragma once

#include <string_view>

#include "core/util/types.h"

namespace capstan::net {

// Empty: `name` is none of them.
std::string_view why_absent(ByteView name);

}  // namespace capstan::net
