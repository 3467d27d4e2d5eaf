// A protocol session without a socket, in front of a fake node whose watches the test scripts.
#pragma once

#include <memory>
#include <string>

#include "net/service/session.h"
#include "tests/support/fake_handler.h"
#include "tests/support/scripted_watch.h"

namespace capstan::test {

struct SessionScript {
  template <class Make>
  explicit SessionScript(Make make) : session(make(context, [] {})) {
    handler.open_watch = watches.opener();
  }

  // Returns all bytes that the session can send now.
  std::string drain() {
    std::string out;
    for (std::size_t before = 1; before != out.size();) {
      before = out.size();
      session->produce(out, std::size_t{64} * 1024);
    }
    return out;
  }
  void advance(Micros time) {
    context.now += time;
    session->tick();
    context.leader_waits->tick(context.now);
  }
  // Deletes a key and reports that to the newest watch.
  void erase(const std::string& key) {
    handler.ask(DeleteRangeRequest{.range = {key, ""}});
    WatchEvent& event = watches.say.emplace_back().events.emplace_back();
    event.deleted = true;
    event.kv.key = key;
    watches.ready();
  }

  WatchScript watches;
  FakeHandler handler;
  net::DoorOptions options;
  net::DoorContext context{handler, handler, options, {}, 1000};
  std::shared_ptr<net::Session> session;
};

}  // namespace capstan::test
