// A scripted client against a session of the Redis protocol.
#pragma once

#include <memory>
#include <string>

#include "net/resp/resp_server.h"
#include "tests/support/fake_handler.h"

namespace capstan::net {

// Lines as a person types them, replies as they come.
struct RespScript {
  explicit RespScript(Mode mode = Mode::kCp) {
    options.mode = handler.mode = mode;
    session = make_resp_session(context, [] {});
  }

  std::string hear() {
    std::string out;
    for (std::size_t before = 1; before != out.size();) {
      before = out.size();
      session->produce(out, 64 * 1024);
    }
    return out;
  }
  std::string say(const std::string& line) {
    session->receive(line + "\r\n");
    return hear();
  }

  test::FakeHandler handler;
  DoorOptions options;
  DoorContext context{handler, handler, options, {}, 1000};
  std::shared_ptr<Session> session;
};

}  // namespace capstan::net
