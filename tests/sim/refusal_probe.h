// Checks that a node changes nothing while it refuses a request.
//
// The probe sees every request that a node refuses within the call that submits it. Nothing else
// runs during that call, so the request caused any new AP write, changed cell or Raft entry. For
// the later refusals, see refused_writes.h.
#pragma once

#include "node/machine/machine.h"
#include "tests/sim/counters.h"
#include "tests/sim/world.h"

namespace capstan::sim {

void submit_with_probe(World& world, Counters& counters, node::Machine& machine, Request request,
                       Answer answer);

}  // namespace capstan::sim
