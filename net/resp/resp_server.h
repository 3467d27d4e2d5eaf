// The Redis protocol on one client connection: net/resp/resp_text.h for the bytes, net/resp/resp_commands.h
// for what commands on keys mean; this file keeps what belongs to a connection: order, MULTI,
// WATCH, who is logged in, which version of the protocol is spoken.
//
// Requests may be pipelined, and each sees what those before it did. In CP mode, a read behind a
// write runs at its place among the writes (cp/engine/ordered_reads.h), or waits for them. Commands
// that wait stay in the stream, unless the client reads no replies.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

#include "net/service/session.h"

namespace capstan::net {

inline constexpr std::size_t kRespPipelineMax = 1024;          // asked and not yet answered
inline constexpr std::size_t kRespWaitingBytes = 1024 * 1024;  // of answers; then it asks no more
inline constexpr std::size_t kRespHeardBytes = 64 * 1024;      // of messages, ahead of the client
// A subscriber is closed if its unsent output exceeds this fraction of the client memory. The
// default is 32 MiB, as in Redis.
inline constexpr std::size_t kSubscriberMemoryShare = 8;

std::shared_ptr<Session> make_resp_session(DoorContext& context, std::function<void()> wake);

}  // namespace capstan::net
