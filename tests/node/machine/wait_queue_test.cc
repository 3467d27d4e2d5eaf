#include "node/machine/wait_queue.h"

#include <doctest/doctest.h>

#include <string>
#include <utility>

#include "engine/write_timeout.h"

namespace capstan::node {
namespace {

struct Waits {
  // The request wakes when `open` contains its name. "r" then waits again, as "a".
  void add(const std::string& name, Micros limit) {
    Request request;
    request.body = PutRequest{name, ""};
    const auto is_over = [this, name](const Request&) { return open.contains(name); };
    queue.add(
        std::move(request),
        [this, name](Reply&& reply) { log += name + ":" + std::string(to_text(reply.reason)); },
        {is_over, limit, {Reason::kRecovering, ""}},
        [this, name](Request&&, const Answer&) {
          log += name;
          if (name == "r") add("a", 0);
        });
  }
  std::string wake(Micros now) {
    queue.begin_turn({now, 0});
    queue.wake();
    return std::exchange(log, {});
  }

  WaitQueue queue{"n1"};
  std::string open, log;
};

}  // namespace

TEST_CASE_FIXTURE(Waits, "wait queue: a request leaves once, by its condition or its deadline") {
  for (const char* name : {"a", "b", "c", "d"}) add(name, 10);
  CHECK(queue.bytes() == 4);
  open = "ca";
  CHECK(wake(9) == "ac");
  open = "b";
  CHECK(wake(10) == "bd:recovering");
  CHECK(queue.size() == 0);
}

TEST_CASE_FIXTURE(Waits, "wait queue: a request that waits again is left for the next call") {
  open = "ra";
  add("r", 10);
  CHECK(wake(0) == "r");
  CHECK(wake(0) == "a");
}

TEST_CASE("wait queue: a wait uses up a timeout, and preserves the special values") {
  const auto left_after_one_second = [](Micros timeout) {
    WaitQueue queue{"n1"};
    Request request;
    request.timeout = timeout;
    Micros left = kSecond;
    queue.add(
        std::move(request), [](const Reply&) {},
        {[](const Request&) { return true; }, 5 * kSecond, {Reason::kRecovering, ""}},
        [&](const Request& resumed, const Answer&) { left = resumed.timeout; });
    queue.begin_turn({kSecond, 0});
    queue.wake();
    return left;
  };
  CHECK(left_after_one_second(3 * kSecond) == 2 * kSecond);
  CHECK(left_after_one_second(kSecond) == kTick);
  CHECK(left_after_one_second(0) == 0);
  CHECK(left_after_one_second(kUntilDecided) == kUntilDecided);
}

TEST_CASE_FIXTURE(Waits, "wait queue: a full or stopped queue refuses requests") {
  for (std::size_t i = 0; i <= kPendingRequestsMax; ++i) add("a", 10);
  CHECK(wake(0) == "a:overloaded");
  queue.stop();
  CHECK(queue.size() == 0);
  CHECK(wake(0).starts_with("a:shutting_down"));
  add("b", 10);
  CHECK(log == "b:shutting_down");
}

}  // namespace capstan::node
