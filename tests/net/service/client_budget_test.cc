#include "net/service/client_budget.h"

#include <doctest/doctest.h>

namespace capstan::net {
namespace {

constexpr std::ptrdiff_t kBudgetUnit = kClientMemoryMin / 16;

TEST_CASE("client budget: a connection waits for its own unsent replies and is woken") {
  ClientBudget budget(kClientMemoryMin);
  int wakes = 0;
  ClientAccount slow(budget, [&] { ++wakes; });
  ClientAccount other(budget, [] {});
  slow.add_output(kBudgetUnit);
  CHECK_FALSE(slow.admit_request());
  CHECK(slow.admit_reply() == ReplyGate::State::kWait);
  CHECK(other.admit_request());
  CHECK_FALSE(budget.settle());
  slow.add_output(-kBudgetUnit);
  CHECK(budget.settle());
  CHECK(wakes == 1);
  CHECK(slow.admit_request());
}

TEST_CASE("client budget: the reply that others queue behind is not held back") {
  ClientBudget budget(kClientMemoryMin);
  ClientAccount account(budget, [] {});
  account.add_output(kBudgetUnit);
  account.set_needs_reply(true);
  CHECK(account.admit_reply() == ReplyGate::State::kOpen);
}

TEST_CASE("client budget: beyond the limit only the largest connection is closed") {
  ClientBudget budget(kClientMemoryMin);
  ClientAccount small(budget, [] {});
  ClientAccount large(budget, [] {});
  small.add(MemoryUse::kState, 7 * kBudgetUnit);
  large.add(MemoryUse::kState, 10 * kBudgetUnit);
  budget.settle();
  CHECK(large.closed());
  CHECK_FALSE(small.closed());
  large.detach();
  CHECK(budget.usage().total() == small.usage().total());
}

TEST_CASE("client budget: a stalled connection is closed only while another one waits") {
  ClientBudget budget(kClientMemoryMin);
  ClientAccount stalled(budget, [] {});
  ClientAccount other(budget, [] {});
  stalled.add_output(9 * kBudgetUnit);
  for (int i = 0; i < 100; ++i) budget.tick();
  CHECK_FALSE(stalled.closed());
  CHECK_FALSE(other.admit_request());
  budget.tick();
  CHECK(stalled.closed());
  stalled.detach();
  CHECK(other.admit_request());
}

}  // namespace
}  // namespace capstan::net
