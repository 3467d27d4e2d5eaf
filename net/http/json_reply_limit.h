// Applies the reply limit to JSON, which can be six times as large as the data in it.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/api/reply.h"

namespace capstan::net {

enum class JsonBytes : std::uint8_t { kBase64, kTextIfUtf8 };

// Turns `reply` into an error if its JSON would exceed about `limit` bytes. The outcome of an
// applied write becomes unknown, because `failed` would invite a retry.
void limit_json_reply(Reply& reply, bool writes, JsonBytes encoding, std::size_t limit);

}  // namespace capstan::net
