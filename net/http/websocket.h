// Serves a stream of messages over a WebSocket (RFC 6455). wslay does the framing.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>

#include "net/service/http_message.h"

namespace capstan::net {

// Enough for a watch request with two keys of the largest size.
inline constexpr std::size_t kWebSocketMessageBytesMax = std::size_t{256} * 1024;

// The error reply, if `offer` is not a valid handshake.
std::optional<HttpReply> websocket_refusal(const WebSocketOffer& offer);

// Completes a valid handshake. Each piece of `messages` is sent as a text message without its
// final newline, and each message of the client goes to its receive().
HttpReply accept_websocket(const WebSocketOffer& offer, std::unique_ptr<HttpStream> messages);

}  // namespace capstan::net
