// Calls to etcd's JSON gateway, which Capstan serves too.
#pragma once

#include "lab/bench/bench_loop.h"
#include "lab/bench/bench_plan.h"

namespace capstan::lab {

// errors  kNotFound  no endpoint is the leader
Result<NodeAddress> find_leader(BenchLoop& loop, const std::vector<NodeAddress>& endpoints);

// Stores a token for the plan's user in each endpoint that has authentication enabled.
//   errors  kInvalid   the login was refused
//           kNotFound  any other cause
Status fetch_tokens(BenchLoop& loop, BenchPlan& plan);

}  // namespace capstan::lab
