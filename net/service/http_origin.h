// Protects a node from web pages in a browser that can reach it.
//
// A page of another origin is refused unless --cors lists that origin. With DNS rebinding, a page
// has the node's origin under a name that the page's author controls. A browser must therefore use
// an IP address, localhost or a configured name. TLS makes that rule unnecessary, because the
// browser checks the name against the certificate. Other clients may send any Host, unless
// --host-whitelist is set.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "net/service/door_options.h"
#include "net/service/http_message.h"

namespace capstan::net {

// Returns the error message if the request must be refused.
std::optional<std::string> browser_refusal(const DoorOptions& options, const HttpRequest& request);

// Returns the reply if the listener does not serve the request's path or host name.
std::optional<HttpReply> listener_refusal(const DoorOptions& options, const HttpRequest& request);

bool is_cors_origin(const DoorOptions& options, std::string_view origin);
// Lets pages of `origin` read the reply.
HttpAnswer with_cors_headers(const std::string& origin, HttpAnswer answer);
HttpReply cors_preflight_reply();

}  // namespace capstan::net
