#include "engine/request_check.h"

#include <doctest/doctest.h>

#include "core/util/limits.h"
#include "tests/support/request_ops.h"

using namespace capstan;
using namespace capstan::test;

namespace {

TxnRequest nested(std::size_t depth) {
  TxnRequest txn;
  if (depth > 1) txn.success.push_back({nested(depth - 1)});
  return txn;
}

Reason reason_of(const RequestBody& body) {
  const auto refusal = check_request(body);
  return refusal ? refusal->reason : Reason::kNone;
}
Reason static_check(std::vector<RequestOp> success, std::vector<RequestOp> failure = {}) {
  return reason_of(txn_of(std::move(success), std::move(failure)));
}

}  // namespace

TEST_CASE("request check: requests that make no sense are refused whatever the data say") {
  CHECK(reason_of(put_of("k", "v")) == Reason::kNone);
  CHECK(reason_of(put_of("")) == Reason::kKeyMissing);
  CHECK(reason_of(RangeRequest{}) == Reason::kKeyMissing);
  CHECK(reason_of(DeleteRangeRequest{}) == Reason::kKeyMissing);
  PutRequest both = put_of("k", "v");
  both.ignore_value = true;
  CHECK(reason_of(both) == Reason::kValueProvided);
  PutRequest lease = put_of("k", "");
  lease.lease = 1;
  lease.ignore_lease = true;
  CHECK(reason_of(lease) == Reason::kLeaseProvided);
  CHECK(reason_of(txn_of({RequestOp{}})) == Reason::kKeyNotFound);
  TxnRequest no_key;
  no_key.compare.emplace_back();
  CHECK(reason_of(no_key) == Reason::kKeyMissing);
  CHECK(reason_of(StatusRequest{}) == Reason::kNone);
}

TEST_CASE("request check: bounds hold at the bound and break one above it") {
  CHECK(reason_of(put_of(std::string(kKeyBytesMax, 'k'))) == Reason::kNone);
  CHECK(reason_of(put_of(std::string(kKeyBytesMax + 1, 'k'))) == Reason::kTooLarge);
  CHECK(reason_of(put_of("k", std::string(kRequestBytesMax - 1, 'v'))) == Reason::kNone);
  CHECK(reason_of(put_of("k", std::string(kRequestBytesMax, 'v'))) == Reason::kTooLarge);
  TxnRequest txn;
  for (std::size_t i = 0; i < kTxnOpsMax; ++i) txn.success.push_back(get("k"));
  CHECK(reason_of(txn) == Reason::kNone);
  txn.success.push_back(get("k"));
  CHECK(reason_of(txn) == Reason::kTooManyOps);
  txn.in_order = true;
  CHECK(reason_of(txn) == Reason::kNone);
  txn.success.resize(kTxnOpsMaxInOrder + 1, get("k"));
  CHECK(reason_of(txn) == Reason::kTooManyOps);
  CHECK(reason_of(nested(kTxnDepthMax)) == Reason::kNone);
  CHECK(reason_of(nested(kTxnDepthMax + 1)) == Reason::kTooManyOps);
}

TEST_CASE(
    "request check: a large value split over a transaction's operations still counts as a whole") {
  TxnRequest txn;
  for (int i = 0; i < 4; ++i) {
    txn.success.push_back(put("k", std::string(kRequestBytesMax / 4, 'v')));
  }
  CHECK(reason_of(txn) == Reason::kTooLarge);
  CHECK(request_bytes(txn) == kRequestBytesMax + 4);
}

TEST_CASE("request check: in order a key may be written again, and nothing may fail half-way") {
  TxnRequest txn;
  txn.in_order = true;
  txn.success = {put("a"), del("a"), put("a"), {txn_of({put("b"), get("a")})}};
  CHECK(reason_of(txn) == Reason::kNone);
  const auto with = [&](RequestOp op) {
    TxnRequest more = txn;
    more.success.push_back({txn_of({std::move(op)})});
    return reason_of(more);
  };
  PutRequest lease = put_of("a", "1");
  lease.lease = 7;
  CHECK(with({lease}) == Reason::kInvalid);
  RangeRequest past;
  past.range.key = "a";
  past.revision = 3;
  CHECK(with({past}) == Reason::kInvalid);
  CHECK(with(put("a")) == Reason::kNone);
}

TEST_CASE("request check: the name of an element is no longer than a key may be") {
  const auto asks = [](std::vector<std::string> args) {
    TxnRequest txn;
    txn.in_order = true;
    txn.success.push_back({DataRequest{std::move(args)}});
    return reason_of(txn);
  };
  const std::string half(kKeyBytesMax / 2 - 4, 'k');
  CHECK(asks({"sadd", half, ""}) == Reason::kNone);
  CHECK(asks({"sadd", half, "e"}) == Reason::kTooLarge);
  for (const char* command : {"pfadd", "pfmerge"}) {
    CHECK(asks({command, half}) == Reason::kNone);
    CHECK(asks({command, half + "k"}) == Reason::kTooLarge);
  }
  CHECK(asks({"incr", half + half}) == Reason::kNone);
  CHECK(asks({"incr"}) == Reason::kInvalid);
  CHECK(asks({"incr", "\xff\xff"}) == Reason::kInvalid);
}

TEST_CASE("request check: the static checks are etcd's") {
  struct Row {
    const char* what;
    std::vector<RequestOp> success, failure;
    Reason want;
  };
  const Row rows[] = {
      {"two keys", {put("a"), put("b")}, {}, Reason::kNone},
      {"one key twice", {put("a"), put("a")}, {}, Reason::kDuplicateKey},
      {"in both branches", {put("a")}, {put("a")}, Reason::kNone},
      {"put inside a deleted range", {put("b"), del("a", "c")}, {}, Reason::kDuplicateKey},
      {"put beside a deleted range", {put("c"), del("a", "c")}, {}, Reason::kNone},
      {"put behind an open deleted range",
       {del("a", std::string(1, '\0')), put("z")},
       {},
       Reason::kDuplicateKey},
      {"overlapping deletes", {del("a", "c"), del("b", "d")}, {}, Reason::kNone},
      {"then and else of one nested", {txn({put("a")}, {put("a")})}, {}, Reason::kNone},
      {"nested and sibling put", {txn({put("a")}), put("a")}, {}, Reason::kDuplicateKey},
      {"two nested siblings", {txn({put("a")}), txn({}, {put("a")})}, {}, Reason::kDuplicateKey},
      {"nested put, outer delete", {txn({put("b")}), del("a", "c")}, {}, Reason::kDuplicateKey},
      {"empty key", {put("")}, {}, Reason::kKeyMissing},
      {"empty key in a get", {}, {get("")}, Reason::kKeyMissing},
      {"empty key in a delete", {txn({del("")})}, {}, Reason::kKeyMissing},
      {"nothing in an op", {RequestOp{}}, {}, Reason::kKeyNotFound},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(static_check(row.success, row.failure) == row.want);
  }
}

TEST_CASE("request check: operations are bounded, nested ones by what is left") {
  std::vector<RequestOp> many;
  for (std::size_t i = 0; i < kTxnOpsMax; ++i) many.push_back(get("k"));
  CHECK(static_check(many) == Reason::kNone);
  CHECK(static_check({txn(many)}) == Reason::kTooManyOps);
  many.push_back(get("k"));
  CHECK(static_check(many) == Reason::kTooManyOps);
  RequestOp deep = get("k");
  for (std::size_t i = 0; i <= kTxnDepthMax; ++i) deep = txn({deep});
  CHECK(static_check({deep}) == Reason::kTooManyOps);
}
