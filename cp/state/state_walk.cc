#include "cp/state/state_walk.h"

#include <utility>

namespace capstan::cp {
namespace {

// The facts come last: a state without them is no state.
constexpr Space kSpaces[] = {Space::kHistory, Space::kGone,     Space::kNow,
                             Space::kLease,   Space::kLeaseKey, Space::kTally,
                             Space::kOrder,   Space::kRequests, Space::kMeta};

}  // namespace

std::optional<StateWalk> StateWalk::open(std::unique_ptr<BaseView> view) {
  std::optional<StateMachine::Position> position;
  const Status scanned =
      view->scan(Space::kMeta, StateMachine::kStateKey, [&](ByteView key, ByteView value) {
        if (key == StateMachine::kStateKey) position = StateMachine::parse(value);
        return false;
      });
  if (!scanned || !position) return std::nullopt;
  // Within a piece the base wants its own order, in which the facts come first.
  return StateWalk(*std::move(position), BaseWalk(std::move(view), kSpaces, "cp/"));
}

}  // namespace capstan::cp
