#include "cp/state/orphan_store.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "tests/cp/state/machine_store.h"
#include "tests/cp/state/outdated_orphans.h"

namespace capstan::cp {
namespace {

TEST_CASE_FIXTURE(test::MachineStore, "orphan store: a report counts once and survives a restart") {
  Mvcc mvcc(table);
  OrphanStore store(table, mvcc, machine.leases()), restarted(table, mvcc, machine.leases());
  KeyspaceRule rule{.without = {{2}, {3}}};
  store.exclude_absent(rule, {{1}, {2}});
  KeyspaceStep step;
  step.copy.member = {3};
  step.orphans = {{{3}, "k", "v"}};
  CHECK(store.add_report(rule, step));
  CHECK(!store.add_report(rule, step));
  std::string row;
  store.encode(row);
  Reader in(row);
  restarted.decode(in);
  CHECK(restarted.count(rule) == 1);
  CHECK(!restarted.resolve(KeyspaceRules(Mode::kCp), rule, true));
  CHECK(mvcc.get("k").value().value == "v");
  CHECK(restarted.unresolved(rule).value().reason == Reason::kRecovering);  // n3 has more
}

TEST_CASE_FIXTURE(test::MachineStore, "orphan store: a restart during a merge loses no TTL") {
  Mvcc mvcc(table);
  OrphanStore store(table, mvcc, machine.leases()), restarted(table, mvcc, machine.leases());
  KeyspaceRule rule{.without = {{3}}};
  store.exclude_absent(rule, {{1}, {2}});
  KeyspaceStep step;
  step.copy.member = {3};
  for (int i = 0; i < 1000; ++i) step.orphans.push_back({{3}, "k" + std::to_string(i), "v"});
  constexpr std::int64_t kYear2100 = 4'102'444'800'000;
  step.orphans.push_back(OrphanExpiry::orphan_of({3}, "k7", kYear2100, false));
  REQUIRE(store.add_report(rule, step));
  const KeyspaceRules rules(Mode::kCp);
  REQUIRE(!store.resolve(rules, rule, true));
  REQUIRE(store.count(rule) == 1);

  std::string row;
  store.encode(row);
  Reader in(row);
  restarted.decode(in);
  REQUIRE(!restarted.resolve(rules, rule, true));
  const std::vector<Orphan> pending = restarted.expiry().pending(rule, 10);
  REQUIRE(pending.size() == 1);
  CHECK(pending.front().value == std::to_string(kYear2100));
  table.scan(Space::kMeta, "cp/orphan-merged/", "cp/orphan-merged0", [](ByteView name, ByteView) {
    FAIL_CHECK("the merge has left the row " << name);
    return true;
  });
}

TEST_CASE("orphan store: a merge revives no removed key without its TTL") {
  CHECK(test::outdated_orphans_stay_listed());
}

}  // namespace
}  // namespace capstan::cp
