// Bytes in JSON: UTF-8 or base64.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/util/types.h"

namespace capstan::net {

// Well-formed UTF-8, as RFC 3629: no overlong forms, no surrogates, nothing above U+10FFFF.
bool is_utf8(ByteView bytes);
// The standard alphabet with padding.
std::string base64_encoded(ByteView bytes);
// Both alphabets, padding optional, line breaks ignored; nullopt for anything else.
std::optional<std::string> base64_decoded(std::string_view text);

}  // namespace capstan::net
