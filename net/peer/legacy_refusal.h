// Releases before 0.4.0 refuse a handshake with plain text. No other code inspects that text.
#pragma once

#include <string>

#include "core/api/peer_greeting.h"

namespace capstan::net {

PeerRefusal legacy_refusal(std::string text);

}  // namespace capstan::net
