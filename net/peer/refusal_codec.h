// The payload of a refuse frame. A node sends the typed form only if the peer's hello asks for it.
#pragma once

#include <string>

#include "core/api/peer_greeting.h"

namespace capstan::net {

std::string encode_refusal(const PeerRefusal& refusal);
// Accepts the typed form and plain text. The text of the result is printable. A malformed payload
// has the cause kOther.
PeerRefusal decode_refusal(ByteView payload);

}  // namespace capstan::net
