// What the engine can tell about the consistency levels without a request.
#include <optional>
#include <string>

#include "ap/engine/engine_state.h"

namespace capstan::ap {

std::optional<std::string> Engine::level_shortage(Consistency levels) const {
  using enum ConsistencyLevel;
  State& s = *state_;
  const bool is_too_old = levels.read == kBounded && !s.levels.is_fresh(levels.max_age());
  if (levels.read == kAll || levels.write == kAll || is_too_old) return s.quorums.shortage(kAll);
  if (levels.read == kQuorum || levels.write == kQuorum) return s.quorums.shortage(kQuorum);
  return std::nullopt;
}

bool Engine::counts_in_quorums() const { return state_->quorums.is_intact(); }

}  // namespace capstan::ap
