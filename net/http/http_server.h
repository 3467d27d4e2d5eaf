// HTTP/1.1 on one client connection: net/http/http_reader.h parses, and net/http/http_routes.h dispatches.
// Requests may be pipelined; answers leave in the order of the requests.
//
// Bounded: line, headers, body, requests in the pipe, time for a request to arrive and time a
// connection may idle.
#pragma once

#include <functional>
#include <memory>

#include "net/service/http_message.h"
#include "net/service/session.h"

namespace capstan::net {

inline constexpr std::size_t kHttpPipelineMax = 64;

std::shared_ptr<Session> make_http_session(DoorContext& context, std::function<void()> wake);

}  // namespace capstan::net
