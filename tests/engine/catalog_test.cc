#include "engine/catalog.h"

#include <doctest/doctest.h>

#include "tests/support/request_ops.h"

namespace capstan {

TEST_CASE("catalog: a route depends only on the snapshot and the request") {
  struct NoUsers final : Auth {
  } users;
  KeyspaceRules rules;
  rules.set({.prefix = "n/", .mode = Mode::kAp, .merge = MergeRule::kCounter, .epoch = {4}});
  const Catalog catalog({}, rules, users);
  rules.erase("n/");
  const auto check = [&](RequestBody body, Epoch epoch, GroupId group, Reason reason) {
    Request request;
    request.body = std::move(body);
    request.epoch = epoch;
    const Route found = route(catalog, request);
    CHECK(found.rule.group() == group);
    CHECK(found.refusal.value_or(Refusal()).reason == reason);
  };
  using namespace test;
  const GroupId counters = ap_group({4});
  check(put_of("k"), {}, kRaftGroup, Reason::kNone);
  check(txn_of({get("n/1")}), {4}, counters, Reason::kNone);
  check(txn_of({get("n/1")}), {3}, counters, Reason::kWrongEpoch);
  check(put_of("n/1"), {}, counters, Reason::kInvalid);
  check(txn_of({get("k"), get("n/1")}), {}, kRaftGroup, Reason::kNotSupported);
  check(BooksRequest(), {4}, counters, Reason::kNone);
  check(AuthRequest(), {4}, kRaftGroup, Reason::kWrongEpoch);
}

}  // namespace capstan
