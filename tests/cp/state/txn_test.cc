#include "cp/state/txn.h"

#include <doctest/doctest.h>

#include "core/util/random.h"
#include "engine/request_traits.h"
#include "tests/cp/state/machine_store.h"
#include "tests/support/request_ops.h"

using namespace capstan;
using namespace capstan::cp;
using namespace capstan::test;

namespace {

Compare compare(std::string key, CompareTarget target, CompareResult result, std::int64_t number,
                std::string value = "", std::string end = "") {
  return {result, target, {std::move(key), std::move(end)}, number, std::move(value)};
}

struct TxnStore : test::MachineStore {
  void put(std::string key, std::string value) { run(put_of(std::move(key), std::move(value))); }
  bool holds(Compare c) {
    TxnRequest request;
    request.compare = {std::move(c)};
    return std::get<TxnResult>(run(request).body).succeeded;
  }
};

}  // namespace

TEST_CASE("txn: every compare target, on a key and on none") {
  using enum CompareTarget;
  using enum CompareResult;
  TxnStore store;
  store.put("a", "1");
  store.put("k", "v1");
  store.put("k", "v2");  // create 3, mod 4, version 2
  struct Row {
    Compare compare;
    bool want;
  };
  const Row rows[] = {
      {compare("k", kVersion, kEqual, 2), true},
      {compare("k", kVersion, kGreater, 2), false},
      {compare("k", kVersion, kLess, 3), true},
      {compare("k", kVersion, kNotEqual, 2), false},
      {compare("k", kCreate, kEqual, 3), true},
      {compare("k", kMod, kEqual, 4), true},
      {compare("k", kMod, kGreater, 3), true},
      {compare("k", kLease, kEqual, 0), true},
      {compare("k", kValue, kEqual, 0, "v2"), true},
      {compare("k", kValue, kGreater, 0, "v1"), true},
      {compare("k", kValue, kNotEqual, 0, "v2"), false},
      // A missing key is all zeroes, and has no value at all.
      {compare("none", kVersion, kEqual, 0), true},
      {compare("none", kCreate, kEqual, 0), true},
      {compare("none", kMod, kLess, 1), true},
      {compare("none", kLease, kEqual, 0), true},
      {compare("none", kValue, kEqual, 0, ""), false},
      {compare("none", kValue, kNotEqual, 0, "x"), false},
      // A range: all keys in it; an empty one is one missing key.
      {compare("a", kVersion, kGreater, 0, "", "z"), true},
      {compare("a", kVersion, kEqual, 1, "", "z"), false},
      {compare("x", kVersion, kEqual, 0, "", "z"), true},
      {compare("x", kVersion, kGreater, 0, "", "z"), false},
  };
  for (const Row& row : rows) {
    CAPTURE(&row - rows);
    CHECK(store.holds(row.compare) == row.want);
  }
}

TEST_CASE("txn: what cannot be done on the chosen path leaves everything as it was") {
  TxnStore store;
  store.put("k", "v");
  const RangeRequest future{.range = {"k", ""}, .revision = 99};
  TxnRequest request = txn_of({put("k", "w"), RequestOp{future}});
  Applied done = store.run(request);
  REQUIRE(done.refusal);
  CHECK(done.refusal->reason == Reason::kFutureRevision);
  CHECK(store.machine.revision() == Revision{2});
  // On the path not taken it is nobody's business.
  request.failure = request.success;
  request.success = {put("k", "w")};
  CHECK(!store.run(request).refusal);

  const PutRequest keep{.key = "absent", .value = "", .ignore_value = true};
  request.success = {put("l"), txn({RequestOp{keep}})};
  done = store.run(request);
  REQUIRE(done.refusal);
  CHECK(done.refusal->reason == Reason::kKeyNotFound);
  const PutRequest leased{.key = "k", .value = "", .lease = 5};
  CHECK(store.run(leased).refusal->reason == Reason::kLeaseNotFound);
}

TEST_CASE(
    "txn: one that writes nothing adds no revision, and nested compares see the state before") {
  TxnStore store;
  store.put("k", "v");
  TxnRequest request = txn_of({get("k"), del("none")});
  CHECK(store.run(request).revision == Revision{2});
  TxnRequest inner;
  inner.compare = {compare("k", CompareTarget::kValue, CompareResult::kEqual, 0, "v")};
  inner.success = {put("inner", "yes")};
  inner.failure = {put("inner", "no")};
  request.success = {put("k", "changed"), RequestOp{inner}};
  store.run(request);
  const RangeRequest read{.range = {"inner", ""}};
  RangeResult out;
  CHECK(!store.machine.read(read, out));
  CHECK(out.kvs[0].value == "yes");
}

TEST_CASE("txn: one in order decides what is within it when its turn comes") {
  TxnStore store;
  TxnRequest within;
  within.compare = {compare("k", CompareTarget::kValue, CompareResult::kEqual, 0, "2")};
  within.success = {put("seen", "yes")};
  within.failure = {put("seen", "no")};
  TxnRequest request =
      txn_of({put("k", "1"), put("k", "2"), RequestOp{within}, del("k"), get("k")});
  for (const bool in_order : {false, true}) {
    request.in_order = in_order;
    const Applied done = store.run(request);
    const auto& result = std::get<TxnResult>(done.body);
    CHECK(std::get<TxnResult>(result.responses[2].result).succeeded == in_order);
    CHECK(std::get<RangeResult>(result.responses[4].result).kvs.empty());
  }
}

TEST_CASE("txn: a key written again in one revision has one change there, the last") {
  TxnStore store;
  store.put("old", "1");
  const auto run = [&](std::vector<RequestOp> ops) {
    TxnRequest request = txn_of(std::move(ops));
    request.in_order = true;
    return store.run(request);
  };
  const auto changes_at = [&](Revision revision) {
    std::string all;
    store.machine.mvcc().changes(revision, revision, [&](Place, const ChangeView& change) {
      all += std::string(change.key) + (change.head ? "=" + std::string(change.value) : "!") + " ";
      return true;
    });
    return all;
  };
  PutRequest again = put_of("new", "3");
  again.prev_kv = true;
  const Applied done = run({put("new", "1"),
                            put("old", "2"),
                            put("new", "2"),
                            {again},
                            del("old"),
                            put("old", "3"),
                            put("gone", "1"),
                            del("gone")});
  const auto& result = std::get<TxnResult>(done.body);
  CHECK(std::get<PutResult>(result.responses[3].result).prev->value == "2");
  CHECK(std::get<DeleteRangeResult>(result.responses[7].result).deleted == 1);
  CHECK(changes_at(done.revision) == "new=3 old=3 ");
  const auto facts = store.machine.mvcc().facts();
  CHECK(facts.keys == 2);
  const auto old = store.machine.mvcc().get("old");
  CHECK(old->version == 2);
  CHECK(old->create_revision == Revision{2});

  // What comes to nothing is no revision; the digest is that of the last change there is.
  CHECK(run({put("gone", "1"), del("gone")}).revision == done.revision);
  CHECK(store.machine.mvcc().facts().digest == facts.digest);
  store.put("next", "1");
  CHECK(store.machine.mvcc().digest_at(done.revision) == facts.digest);
}

TEST_CASE("txn: what is read-only and what may be served locally") {
  TxnRequest request;
  CHECK(!is_write(request));
  CHECK(!is_serializable(request));  // its compares would be answered from old state
  const RangeRequest range{.range = {"k", ""}, .serializable = true};
  request.success = {RequestOp{range}};
  CHECK(is_serializable(request));
  request.failure = {get("k")};
  CHECK(!is_serializable(request));
  request.failure = {txn({del("k")})};
  CHECK(is_write(request));
  // Commands that read go with such a range; alone they have no way to say so.
  const auto with = [&](std::vector<RequestOp> ops) {
    return is_serializable(txn_of(std::move(ops)));
  };
  CHECK(with({{range}, {DataRequest{{"smembers", "s"}}}}));
  CHECK(!with({{DataRequest{{"smembers", "s"}}}}));
  CHECK(!with({{range}, {DataRequest{{"sadd", "s", "a"}}}}));
}

TEST_CASE("txn: operations run in order in one revision, and a get sees what came before it") {
  TxnStore store;
  store.put("k", "old");
  TxnRequest request = txn_of({get("k"), put("k", "new"), get("k"), put("l"), del("k")});
  const Applied done = store.run(request);
  CHECK(done.revision == Revision{3});
  const auto& result = std::get<TxnResult>(done.body);
  // `k` is put and inside no deleted range but its own: etcd refuses that statically; here it is
  // only the order that is looked at.
  REQUIRE(result.responses.size() == 5);
  CHECK(std::get<RangeResult>(result.responses[0].result).kvs[0].value == "old");
  CHECK(result.responses[0].revision == Revision{2});
  CHECK(std::get<RangeResult>(result.responses[2].result).kvs[0].value == "new");
  CHECK(result.responses[2].revision == Revision{3});
  CHECK(std::get<DeleteRangeResult>(result.responses[4].result).deleted == 1);
  RangeRequest past{.range = {"k", ""}, .revision = 2};
  RangeResult out;
  CHECK(!store.machine.read(past, out));
  REQUIRE(out.kvs.size() == 1);
  CHECK(out.kvs[0].value == "old");
  past.revision = 3;
  CHECK(!store.machine.read(past, out));
  CHECK(out.kvs.empty());
}

TEST_CASE("command: what is encoded is decoded, and no mutation crashes or reads past the end") {
  TxnRequest request;
  request.compare = {compare("k", CompareTarget::kValue, CompareResult::kLess, -3, "x", "z")};
  request.success = {put("a"), get("b", "c"), txn({del("d")}, {RequestOp{}})};
  const WriteId id{{NodeId{~0ull}, 0xffffffffu}, {12}};
  const std::string bytes = encode_command(id, "request", request);
  const auto decoded = decode_command(bytes);
  REQUIRE(decoded);
  CHECK(decoded->id == id);
  CHECK(decoded->request_id == "request");
  CHECK(encode_command(id, "request", std::get<TxnRequest>(decoded->body)) == bytes);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!decode_command(ByteView(bytes).substr(0, size)));
  }
  Rng rng{3};
  for (int i = 0; i < 20'000; ++i) {
    std::string mutated = bytes;
    for (auto flips = 1 + rng.below(4); flips > 0; --flips) {
      mutated[rng.below(mutated.size())] = static_cast<char>(rng.next());
    }
    if (const auto command = decode_command(mutated)) {
      TxnStore store;
      store.machine.apply(mutated, {1});  // decodes to something else: fine, if it can be applied
    }
  }
}
