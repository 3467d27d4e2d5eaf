// Helpers for the components of the machine that hold, forward or create requests.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "engine/engine.h"

namespace capstan::node {

using Submit = std::function<void(Request&&, Answer)>;

// A request of the node itself, which needs no permission.
inline Request internal_request(RequestBody body) {
  Request request;
  request.caller.node_itself = true;
  request.body = std::move(body);
  return request;
}

// Tracks the internal requests of one component. Their answers may outlive the object.
class InternalRequests {
 public:
  void submit(Engine& engine, RequestBody body, std::function<void(bool applied)> done = nullptr) {
    ++state_->open;
    engine.submit(internal_request(std::move(body)),
                  [state = state_, done = std::move(done)](const Reply& reply) {
                    --state->open;
                    state->succeeded = reply.outcome == Outcome::kOk;
                    state->refused = state->refused || !state->succeeded;
                    if (done) done(state->succeeded);
                  });
  }
  bool waits() const { return state_->open > 0; }
  bool succeeded() const { return state_->succeeded; }  // the request that was answered last
  // Whether a request has failed or had an unknown outcome since the last call.
  bool take_refused() { return std::exchange(state_->refused, false); }

 private:
  struct State {
    int open = 0;
    bool refused = false, succeeded = false;
  };
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

inline Reply shutting_down(const std::string& node_name) {
  return refused(Reason::kShuttingDown,
                 "refused: " + node_name + " is shutting down. Not applied; use another node.");
}

}  // namespace capstan::node
