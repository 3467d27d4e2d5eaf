#include "ap/engine/heartbeat_trigger.h"

#include <doctest/doctest.h>

namespace capstan::ap {

TEST_CASE("heartbeat trigger: news waits for the interval, but a filling send window does not") {
  Beats beats(10, 8);
  HeartbeatTrigger trigger(beats);
  CHECK(trigger.take_due(0, {}, 0));
  CHECK(!trigger.take_due(9, {}, 1));
  CHECK(!trigger.take_due(10, {}, 0));
  CHECK(trigger.take_due(10, {}, 1));
  for (const std::size_t bytes : {kInflightBytesMax / 8, std::size_t{1}}) {
    trigger.stored(bytes);
    CHECK(trigger.take_due(11, {}, 1) == (bytes == 1));
  }
}

}  // namespace capstan::ap
