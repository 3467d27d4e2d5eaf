// All rows of a CP state in a frozen view of the base, in slices: what is sent to a member that is
// far behind.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/storage/base_walk.h"
#include "cp/state/state_machine.h"

namespace capstan::cp {

class StateWalk {
 public:
  // Nullopt: the view holds no state (StateMachine::save).
  static std::optional<StateWalk> open(std::unique_ptr<BaseView> view);

  const StateMachine::Position& position() const { return position_; }
  Revision revision() const { return position_.revision; }
  // Appends rows of about `bytes`, sorted as the base wants them within one slice; the facts come
  // in the last one. False: that was the last.
  Result<bool> next(std::size_t bytes, std::vector<Change>& out) { return rows_.next(bytes, out); }

 private:
  StateWalk(StateMachine::Position position, BaseWalk rows)
      : position_(std::move(position)), rows_(std::move(rows)) {}

  StateMachine::Position position_;
  BaseWalk rows_;
};

}  // namespace capstan::cp
