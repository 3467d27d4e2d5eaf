// Compares an excluded member's replica with the outlines in the log, and builds its report.
//
// node/machine/key_orphans.h does so for the outlines of keys. A leader that stores rows writes the
// outlines of rows instead. The first pass then visits the rows of clients, and the second one the
// expiry rows. What has expired when the report starts is reported as a deletion, or not at all.
//
// The log must apply each step before next() is called again. If a step is lost, start a new
// report: the outlines then leave out what has been reported.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "core/storage/table.h"
#include "core/util/cluster_version.h"
#include "core/util/time.h"
#include "cp/state/keyspaces.h"
#include "crdt/version_vector.h"
#include "node/machine/key_orphans.h"

namespace capstan::node {

// The version vector of the members that took part in the keyspace's switch to CP mode.
VersionVector cutover_vector(const KeyspaceRule& rule);
// The same for the switch that ended an AP store. Nullopt if its keyspace was dropped.
std::optional<VersionVector> cutover_vector(const cp::Keyspaces& log, Epoch store);
// The writes that excluded members have reported. Before cluster version 4, it covers only the
// founding AP store.
VersionVector reported_vector(const cp::Keyspaces& log);

class OrphanReport {
 public:
  // The replica of the excluded member.
  struct Store {
    const Table& table;
    const Table& rows;  // through ap/replica/row_view.h
    const VersionVector& seen;
    NodeId disk;
  };

  OrphanReport(MemberId self, Micros wall, ClusterVersion version)
      : self_(self), now_ms_(wall / kMillisecond), version_(version) {}

  // Visits a bounded number of rows. A step that is not the last and has no outlines need not be
  // logged.
  KeyspaceStep next(const cp::Keyspaces& log, const KeyspaceRule& rule, const Store& store);
  // The only step of a member that has no replica.
  KeyspaceStep empty(const cp::Keyspaces& log, const KeyspaceRule& rule) const;

 private:
  MemberId self_;
  std::int64_t now_ms_;
  ClusterVersion version_;
  KeyOrphans keys_;
  bool second_pass_ = false;
  std::string next_;    // row
  std::string vector_;  // of the replica when the report began
};

}  // namespace capstan::node
