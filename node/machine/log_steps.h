// What a node puts into the log by itself while keyspaces change their mode (KeyspaceStep). Whoever
// says something waits for the answer; it may come after he is gone.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "cp/engine/engine.h"
#include "node/machine/requests.h"

namespace capstan::node {

class LogSteps {
 public:
  // The engine outlives it.
  explicit LogSteps(cp::Engine& log) : log_(log) {}

  void say(KeyspaceStep step, std::function<void(bool applied)> done = nullptr) {
    ++state_->open;
    log_.submit(internal_request(std::move(step)),
                [state = state_, done = std::move(done)](const Reply& reply) {
                  --state->open;
                  state->refused = state->refused || reply.outcome != Outcome::kOk;
                  if (done) done(reply.outcome == Outcome::kOk);
                });
  }
  bool waits() const { return state_->open > 0; }
  // Was one of them refused, or lost, since this was asked last?
  bool take_refused() { return std::exchange(state_->refused, false); }

 private:
  struct State {
    int open = 0;
    bool refused = false;
  };
  cp::Engine& log_;
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace capstan::node
