// Log entries that this version cannot decode.
#include <doctest/doctest.h>

#include "cp/engine/records.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/state/machine_store.h"

using namespace capstan;
using test::CpCluster;
using test::Elected;

namespace {

// Passes check_request(), and release 0.1.0 logs it.
TxnRequest oversized_nested_txn() {
  TxnRequest nested;
  nested.success.resize(kTxnOpsMax + 1, {PutRequest{.key = "k", .value = "v"}});
  return {{}, {{nested}}, {}, true};
}

}  // namespace

TEST_CASE_FIXTURE(Elected, "undecodable: a follower stops once the entry is committed") {
  cluster.run(10);
  const cp::EntryId last = cluster.engine(follower).raft().log().last();
  cp::Entry entry{last.term, next(last.index), cp::EntryKind::kCommands, shared_bytes("\2\77\1")};
  SUBCASE("command format") {}
  SUBCASE("command length") { entry.data = shared_bytes("\77\1"); }
  SUBCASE("configuration") { entry.kind = cp::EntryKind::kConfig; }
  SUBCASE("entry kind") { entry.kind = cp::EntryKind{9}; }
  cluster.inject(leader, follower, {last.term, cp::Append{last, last.index, {entry}}});
  cluster.settle();
  CHECK(cluster.halted.empty());
  cluster.inject(leader, follower, {last.term, cp::Append{last, entry.index, {entry}}});
  cluster.run(10);
  CHECK(cluster.halted[follower].contains("entry " + std::to_string(entry.index.value)));
  CHECK(cluster.engine(follower).applied() == last.index);
}

TEST_CASE("undecodable: a configuration in the WAL stops the start") {
  CpCluster cluster(1);
  const cp::EntryId last = cluster.engine(cluster.elect()).raft().log().last();
  cluster.crash(1);
  const cp::Entry entry{last.term, next(last.index), cp::EntryKind::kConfig, shared_bytes("\77")};
  cluster.disk(1).append({cp::entry_record(entry)}, [](std::uint64_t) {});
  cluster.disk(1).work();
  cluster.start(1);
  CHECK(cluster.halted.contains(1));
}

TEST_CASE_FIXTURE(Elected, "undecodable: no request or forwarded command gets into the log") {
  const std::vector<RequestBody> requests{
      oversized_nested_txn(), AlarmRequest{AlarmRequest::Action::kRaise, {1}, AlarmType{9}},
      MemberChangeRequest{MemberChangeRequest::Action::kRemove, {2}, std::string(9'999, 'x')}};
  for (const RequestBody& request : requests) {
    for (int n = 1; n <= 3; ++n) {
      CHECK(cluster.ask(n, request).reason == Reason::kInvalid);
    }
  }
  cluster.inject(leader % 3 + 1, leader,
                 {cluster.engine(leader).raft().term(), cp::Forward{{{5}, 1}, 1, {"\77"}}});
  cluster.run(10);
  CHECK(cluster.halted.empty());
}

TEST_CASE("undecodable: an invalid request that release 0.1.0 logged is still skipped") {
  test::MachineStore store;
  CHECK(store.run(oversized_nested_txn()).refusal);
  CHECK(!store.run(oversized_nested_txn()).undecodable);
  CHECK(store.machine.apply("\77", {1}).undecodable);
  store.machine.apply(cp::encode_command(cp::WallTime{}), {1});
  CHECK(store.run(oversized_nested_txn()).undecodable);
}
