// Runs a request in the form that a Redis connection uses (core/api/command_batch.h), so that all
// oracles check that path too.
#pragma once

#include <functional>

#include "node/machine/machine.h"

namespace capstan::sim {

// Returns false, and leaves `answer` alone, if the request has no such form or the node declines
// it.
bool run_in_batch(node::Machine& machine, const Request& request, Answer& answer);

// Repeats a successful linearizable read as a batch, and answers with the values of that.
Answer repeating_in_batch(node::Machine& machine, const Request& request, Answer answer,
                          std::function<void()> ran);

}  // namespace capstan::sim
