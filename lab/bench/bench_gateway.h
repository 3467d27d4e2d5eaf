// Calls to etcd's JSON gateway, which Capstan serves too. `tls` must offer http/1.1.
#pragma once

#include "lab/bench/bench_loop.h"
#include "lab/bench/bench_plan.h"

namespace capstan::lab {

// errors  kNotFound  no endpoint is the leader
Result<BenchEndpoint> find_leader(BenchLoop& loop, const std::vector<BenchEndpoint>& endpoints,
                                  const std::shared_ptr<net::TlsContext>& tls);

// Stores a token for the plan's user in each endpoint that has authentication enabled.
//   errors  kInvalid   the login was refused
//           kNotFound  any other cause
Status fetch_tokens(BenchLoop& loop, BenchPlan& plan, const std::shared_ptr<net::TlsContext>& tls);

}  // namespace capstan::lab
