// A scripted HTTP/1.1 client against a session: text in, text out.
#pragma once

#include <string>

#include "net/http/http_server.h"
#include "tests/net/session_script.h"

namespace capstan::test {

class HttpScript : public SessionScript {
 public:
  HttpScript() : SessionScript(net::make_http_session) {}

  std::string hear() { return drain(); }
  std::string say(std::string_view bytes) {
    session->receive(bytes);
    return hear();
  }
  std::string get(const std::string& target) {
    return say("GET " + target + " HTTP/1.1\r\nHost: x\r\n\r\n");
  }
  std::string post(const std::string& target, const std::string& body) {
    return say("POST " + target + " HTTP/1.1\r\nHost: x\r\nContent-Length: " +
               std::to_string(body.size()) + "\r\n\r\n" + body);
  }
};

// 200 in "HTTP/1.1 200 OK..."; 0 if that is not how the text begins.
int status_in(const std::string& response);
std::string body_in(const std::string& response);

}  // namespace capstan::test
