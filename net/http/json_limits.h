// Bounds the JSON of a request in one pass, before a parser builds anything from it. These
// functions do not validate the syntax.
#pragma once

#include <cstddef>

#include "core/util/result.h"
#include "core/util/types.h"

namespace capstan::net {

inline constexpr std::size_t kJsonBodyDepthMax = 64;
// Array elements and object fields in total: eight for each operation of the largest transaction.
inline constexpr std::size_t kJsonBodyElementsMax = 524'288;
// Per object. The parser searches an object's fields linearly.
inline constexpr std::size_t kJsonBodyFieldsMax = 64;
// Top-level objects, which are the messages of a streaming call.
inline constexpr std::size_t kJsonBodyMessagesMax = 1024;

// Fails with kTooLarge and a message that names the limit.
Status check_json_limits(ByteView text);

// Removes the first top-level object and the whitespace after it from `text`, and returns the
// object. Takes all of the text if the object does not end.
ByteView take_json_message(ByteView& text);

}  // namespace capstan::net
