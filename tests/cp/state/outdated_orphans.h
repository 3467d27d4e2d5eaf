// Orphans whose key a client has changed since the switch to CP mode.
#pragma once

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "cp/state/orphan_store.h"
#include "cp/state/txn.h"
#include "tests/cp/state/machine_store.h"

namespace capstan::test {

// Each orphan adds 1 to a counter. The name of a key says what a client has done to it.
inline bool outdated_orphans_stay_listed() {
  MachineStore node;
  cp::Mvcc mvcc(node.table);
  const cp::Leases& leases = node.machine.leases();
  cp::OrphanStore store(node.table, mvcc, leases);
  KeyspaceRule rule{.without = {{3}}};
  const auto deleted = {"deleted", "deleted without a TTL"};
  mvcc.begin(true);
  for (const char* key : deleted) cp::put_row(mvcc, leases, key, "5");
  mvcc.end();
  store.exclude_absent(rule, {{1}, {2}});
  mvcc.begin(true);
  for (const char* key : deleted) cp::erase_row(mvcc, leases, key);
  for (const char* key : {"written", "written and renewed"}) cp::put_row(mvcc, leases, key, "5");
  mvcc.end();
  KeyspaceStep step;
  step.copy.member = {3};
  const auto add = [&](const char* key, bool is_renewed, bool has_deadline) {
    step.orphans.push_back({{3}, key, {}, 1, {}, is_renewed, has_deadline});
  };
  add("deleted", false, true);
  add("deleted without a TTL", false, false);
  add("nothing", true, true);
  add("written", false, true);
  add("written and renewed", true, false);
  REQUIRE(store.add_report(rule, step));
  REQUIRE(!store.resolve(KeyspaceRules(Mode::kCp), rule, true));
  std::vector<std::string> listed;
  for (const Orphan& orphan : store.list(rule, KeyspaceRequest::Action::kOrphans)) {
    listed.push_back(orphan.name);
  }
  return listed == std::vector<std::string>{"deleted", "written and renewed"};
}

}  // namespace capstan::test
