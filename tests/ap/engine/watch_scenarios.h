// Watch scenarios on real AP engines. Each returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <cstddef>
#include <string>
#include <utility>

#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

// A watch must scan more history than one turn allows, while a long command is suspended. Like a
// connection, the reader polls the stream only after it was woken.
inline std::string watch_catches_up_during_long_command() {
  EngineWorld world(1);
  fill_set(world, 0, "s", 3000);
  WatchRequest request;
  request.range = {"last", ""};
  request.start_revision = static_cast<std::int64_t>(world.put(0, "k", "").header.revision.value);
  for (std::size_t i = 0; i < WatchBounds().scan_changes; ++i) world.put(0, "k", "");
  world.put(0, "last", "v");
  world.slow_jobs(0, true);
  world.submit(0, redis_txn("copy s a replace; copy s b replace"));
  REQUIRE(world.engine(0).busy());

  bool woken = true;
  const auto stream = world.engine(0).watch({.ready = [&] { woken = true; }});
  stream->create(request);
  for (; world.engine(0).busy(); world.run(1)) {
    if (!std::exchange(woken, false)) continue;
    while (const auto message = stream->next()) {
      if (!message->events.empty()) return "";
    }
  }
  return "the event waits for the command";
}

}  // namespace capstan::ap::test
