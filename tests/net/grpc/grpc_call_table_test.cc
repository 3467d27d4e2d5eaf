#include "net/grpc/grpc_call_table.h"

#include <doctest/doctest.h>

namespace capstan::net {

TEST_CASE("call table: requests start in order, and a closed call neither starts nor expires") {
  ClientBudget budget(kClientMemoryDefault);
  ClientAccount account(budget, [] {});
  CallTable calls(account);
  account.add_output(2 << 20);  // above the connection's window
  for (const std::int32_t stream : {1, 3, 5}) {
    Call& call = calls.open(stream);
    calls.set_deadline(call, stream);
    CHECK(!calls.admit_request(call));
  }
  calls.close(*calls.live().front());
  CHECK(calls.each_expired(4, [](Call& call) { CHECK(call.stream == 3); }));
  CHECK(!calls.each_expired(4, [](Call&) {}));
  CHECK(calls.next_admitted_request() == nullptr);
  account.add_output(-(2 << 20));
  for (const std::int32_t stream : {3, 5}) CHECK(calls.next_admitted_request()->stream == stream);
}

}  // namespace capstan::net
