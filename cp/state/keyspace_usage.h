// The sizes of CP data (datatypes/data_size.h): of each keyspace that has a quota, and of the
// growth that the running command causes.
//
// The size of a keyspace is local to a member and is not stored. A walk adds up the existing rows
// between two commands, and each later change behind the walk adds its difference.
//
// A keyspace is added up again only if its own keys change with the rules. Its last size applies
// until that walk ends, so its quota does not lapse.
//
// Invariant: a size is the sum of the keyspace's rows before the walk's position.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/api/keyspace.h"
#include "cp/state/live_rows.h"

namespace capstan::cp {

class KeyspaceUsage {
 public:
  explicit KeyspaceUsage(const LiveRows& rows) : rows_(rows) {}

  // Call it when the rules have changed. With `rows_replaced`, all sizes are unknown.
  void follow(const KeyspaceRules& rules, bool rows_replaced);
  // Returns false if every size is complete.
  bool count_some(std::size_t rows_max);
  std::uint64_t bytes_of(const KeyspaceRule& rule) const;

  // The running command calls changed() if is_wanted(), and ends with commit() or roll_back().
  void measure_growth() { measures_growth_ = true; }
  bool is_wanted() const { return measures_growth_ || has_quota_; }
  // `row` is null if it does not exist.
  std::uint64_t size_of(ByteView name, const NowRow* row) const;
  // `keeps_old`: the old value stays in the history, so it does not make up for the new one.
  void changed(ByteView name, std::uint64_t was, std::uint64_t is, bool keeps_old = false);
  std::int64_t growth() const { return growth_; }
  void commit();
  void roll_back();

 private:
  struct Keyspace {
    std::string prefix;
    bool has_quota = false;
    std::optional<std::string> next = {};            // the walk's position; nullopt: it is complete
    std::uint64_t bytes = 0, pending = 0;            // `pending` wraps around
    std::vector<std::string> inner = {};             // the prefixes that extend this one
    std::uint64_t assumed = 0, assumed_pending = 0;  // the size during a repeated walk, or 0
  };

  Keyspace& keyspace_of(ByteView name);

  const LiveRows& rows_;
  std::vector<Keyspace> keyspaces_;  // in the order of the rules
  bool has_quota_ = false, measures_growth_ = false;
  std::int64_t growth_ = 0;
};

}  // namespace capstan::cp
