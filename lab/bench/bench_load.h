// A load generator for Capstan, etcd and Redis, so that all are measured by the same code. One
// thread, one loop.
//
// Closed loop   every connection keeps `inflight` requests open; latency is from send to answer.
// Fixed rate    request i is due at i / rate. Latency counts from when it was due, so that a stall
//               of the store is charged to every request that had to wait for it, sent or not
//               (coordinated omission).
//
// A lost connection is opened again every 100 ms, except in a growth run. Each of its `inflight`
// slots counts at most one failed request per attempt.
#pragma once

#include "lab/bench/bench_loop.h"
#include "lab/bench/bench_plan.h"
#include "lab/bench/bench_requests.h"

namespace capstan::lab {

// Connects, preloads, warms up, measures, and waits for the open requests. If the loop is
// interrupted, the result covers the time until then. A window without a reply is extended.
// The plan's app replaces `requests`. Its cleanup also follows an interruption or a failed preload.
//   errors  kNotFound  an endpoint is unreachable, or the preload failed
//           kMismatch  the server refused the preload of an app
//           kInvalid   the login was refused
Result<BenchResult> run_bench(BenchLoop& loop, const BenchPlan& plan, BenchRequests& requests);

}  // namespace capstan::lab
