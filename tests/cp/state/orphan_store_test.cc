#include "cp/state/orphan_store.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/cp/state/machine_store.h"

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

}  // namespace
}  // namespace capstan::cp
