// Fills one step of an excluded member's report (node/machine/orphan_report.h), up to the size of a
// Raft entry. The arguments must outlive the object.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "core/storage/table.h"
#include "core/util/cluster_version.h"
#include "cp/state/keyspaces.h"
#include "crdt/version_vector.h"

namespace capstan::node {

class OrphanStep {
 public:
  OrphanStep(const cp::Keyspaces& log, const KeyspaceRule& rule, KeyspaceStep& step,
             ClusterVersion version)
      : log_(log), rule_(rule), step_(step), version_(version) {}

  // `row_bytes`: the size of the next row, which is about what its orphan would add.
  bool has_room(std::size_t row_bytes);
  void add(Orphan orphan);
  void add_outline(const std::string& name, std::string outline);
  // The orphans of this name that are no increments are left to an operator.
  void needs_operator(const std::string& name) { step_.gone.push_back(name); }

  // In Unix milliseconds, or kNever.
  std::int64_t logged_deadline(const std::string& key) const;
  // `had_deadline`: the key's contents had one at the switch.
  void add_deadline(const std::string& key, std::int64_t deadline, bool had_deadline);

  // For an addition to a remove-wins set (ap/engine/removal_markers.h). `rows` and `seen` are those
  // of the excluded member.
  bool had_removal_marker(const std::string& name) const;
  bool loses_to_removal(const std::string& name, const Table& rows,
                        const VersionVector& seen) const;

 private:
  const cp::Keyspaces& log_;
  const KeyspaceRule& rule_;
  KeyspaceStep& step_;
  ClusterVersion version_;
  std::size_t rows_ = 0, bytes_ = 0;
};

}  // namespace capstan::node
