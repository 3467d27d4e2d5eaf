// What watches read in CP mode: the store's own history.
#pragma once

#include <cstdint>

#include "cp/state/mvcc.h"
#include "engine/watches.h"

namespace capstan::cp {

class MvccHistory final : public WatchHistory {
 public:
  explicit MvccHistory(const Mvcc& mvcc) : mvcc_(mvcc) {}

  Revision now() const override { return mvcc_.facts().revision; }
  bool may_begin(std::uint64_t revision) const override {
    return revision >= mvcc_.facts().compacted.value;
  }
  Revision begins() const override { return mvcc_.facts().compacted; }
  // What is compacted can be read until it is swept away.
  Revision kept_from() const override { return mvcc_.sweep_state().target; }
  void changes(Revision from, Revision upto, const Visitor& visit) const override;

 private:
  const Mvcc& mvcc_;
};

}  // namespace capstan::cp
