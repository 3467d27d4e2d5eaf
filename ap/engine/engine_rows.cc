// The node's direct access to the cells, for rows that move between replication groups.
#include "ap/engine/engine_state.h"

namespace capstan::ap {

const Table& Engine::rows() const {
  state_->jobs.finish();
  return state_->table;
}

}  // namespace capstan::ap
