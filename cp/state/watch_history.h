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
  Revision begins_in(const KeyBounds& keys, std::uint64_t wanted) const override {
    return events_begin(keys, wanted, mvcc_.redis_history().released());
  }
  Revision kept_in(const KeyBounds& keys, std::uint64_t wanted) const override {
    return events_begin(keys, wanted, mvcc_.redis_sweep_state().target);
  }
  void changes(Revision from, Revision upto, const Visitor& visit) const override;

 private:
  // A sweep also erases the deletes before its target, which a read does not need.
  Revision events_begin(const KeyBounds& keys, std::uint64_t wanted, Revision target) const {
    const Revision whole = mvcc_.redis_history_begins(keys, wanted, target);
    return whole && whole < target ? next(whole) : whole;
  }

  const Mvcc& mvcc_;
};

}  // namespace capstan::cp
