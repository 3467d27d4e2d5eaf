// Restores one salvaged row in a store of rows, by the rules of ap/replica/rebuild.h. A salvaged
// expiry time also returns if it wins over the current one.
#pragma once

#include <optional>
#include <string>

#include "ap/legacy/expiry_sealer.h"
#include "ap/legacy/legacy.h"

namespace capstan::ap::legacy {

// The arguments must outlive the object.
class RowRestorer : private ReplicaParts {
 public:
  RowRestorer(const ReplicaParts& parts, ExpirySealer& sealer, const RowExpiry::MovedTest& moved)
      : ReplicaParts(parts), sealer_(sealer), has_moved_(moved) {}

  void restore(const std::string& row, const Cell& salvaged);

 private:
  std::optional<Cell> salvaged_expiry(const std::string& row) const;
  bool has_expired(const std::string& row, const Cell& salvaged) const;
  std::string restored_time(const std::string& salvaged) const;
  void restore_register(const std::string& row, const Cell& salvaged, bool expired);
  bool replaces_expiry(const std::string& name, const Sibling& salvaged,
                       const Siblings& current) const;
  void restore_expiry(const std::string& row, const Dot& original, const Dot& restored);
  bool has_missing_expiry(const std::string& row) const;
  void repeat_reset(const std::string& key, const Counter& salvaged);
  void restore_slot(const std::string& key, const CounterSlot& slot, bool expired);

  ExpirySealer& sealer_;
  const RowExpiry::MovedTest& has_moved_;
};

}  // namespace capstan::ap::legacy
