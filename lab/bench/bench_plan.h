// The settings and the result of one measurement by the load generator.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/api/consistency.h"
#include "core/util/metrics.h"
#include "core/util/password.h"
#include "core/util/time.h"
#include "lab/bench/machine_load.h"
#include "lab/run/client_transport.h"
#include "lab/run/outcome_counts.h"
#include "lab/run/workload.h"

namespace capstan::lab {

// The operations from kSet on exist only in RESP. kHset and kZadd use one collection, in which the
// plan's keys are the fields or members.
enum class BenchOperation : std::uint8_t { kPut, kGet, kMixed, kSet, kHset, kZadd, kIncr };
inline constexpr std::string_view kBenchOperations[] = {"put",  "get",  "mixed", "set",
                                                        "hset", "zadd", "incr"};
inline std::string_view to_text(BenchOperation operation) {
  return kBenchOperations[static_cast<std::size_t>(operation)];
}
inline bool requires_resp(BenchOperation operation) { return operation >= BenchOperation::kSet; }
// The operation that creates the data which `operation` uses.
inline BenchOperation preloaded_by(BenchOperation operation) {
  return operation > BenchOperation::kSet ? operation : BenchOperation::kPut;
}

enum class BenchProtocol : std::uint8_t { kGrpc, kResp, kBoth };
inline std::string_view to_text(BenchProtocol protocol) {
  if (protocol == BenchProtocol::kBoth) return "grpc+resp";
  return protocol == BenchProtocol::kGrpc ? "grpc" : "resp";
}

// The replies within one progress interval.
struct BenchPart {
  double from = 0, seconds = 0;  // of the measured time
  Histogram latency = {};        // microseconds, of successful operations
  std::uint64_t not_ok = 0;
  std::uint64_t not_found = 0;  // successful reads that found no key
};

inline constexpr std::uint64_t kGrowthParts = 5;

struct BenchAppType;  // lab/bench/bench_app.h

struct BenchPlan {
  std::vector<NodeAddress> endpoints = {};    // connections are assigned round robin
  std::shared_ptr<net::TlsContext> tls = {};  // for the load; that of an endpoint offers HTTP/1.1
  BenchProtocol protocol = BenchProtocol::kGrpc;
  std::string user = {};  // no login if it is empty
  Password password = {};
  bool serializable = false;     // gRPC reads use the node's local state
  Consistency consistency = {};  // sent with every request

  std::optional<Workload> workload = {};  // replaces the next five fields
  BenchOperation operation = BenchOperation::kPut;
  int get_percent = 50;  // kMixed
  std::uint64_t keys = 100'000;
  std::uint32_t key_bytes = 16;
  std::uint32_t value_bytes = 256;
  bool preload = false;  // write every key once before the warm-up
  std::uint64_t seed = 1;
  // Inserts `keys` distinct random keys in a closed loop, however long that takes. Calls on_part
  // after each of kGrowthParts equal shares. Requires no warm-up.
  bool grow = false;

  const BenchAppType* app = nullptr;  // replaces `operation`, `key_bytes` and `preload`
  std::string prefix = {};            // of all keys of the app; unique to the run
  Micros ttl = 0;                     // if the app's keys expire
  bool cleans_up = false;             // the app deletes its keys at the end

  std::uint32_t clients = 64;  // connections
  std::uint32_t inflight = 1;  // open requests per connection; a limit at a fixed rate
  std::uint64_t rate = 0;      // operations per second in total; 0: closed loop
  Micros warmup = kSecond;
  Micros duration = 5 * kSecond;
  Micros deadline = 5 * kSecond;  // of one request

  Micros part = 0;  // the interval of on_part; 0: never
  std::function<void(const BenchPart&)> on_part = {};
  std::function<void()> before_warmup = {};         // optional; may run the loop
  std::function<double()> server_cpu_seconds = {};  // optional; a running total
};

inline std::string bench_levels_text(const BenchPlan& plan) {
  return "CP uses the consistency " + to_text(plan.consistency.served_in(Mode::kCp)) +
         ", and AP uses " + to_text(plan.consistency.served_in(Mode::kAp)) + '.';
}

// Microseconds.
struct BenchLatency {
  Histogram all = {}, puts = {}, gets = {};  // `all` includes operations that were never sent
  Histogram refused = {};                    // of failed requests, from the actual send time
  Histogram send_lag = {};  // fixed rate: from when a request could be sent until it was sent
  // An app's requests by name. "watch" is the time from sending a write until its event arrives.
  std::map<std::string_view, Histogram> by_request = {};
};

inline constexpr char kNoReplyMessage[] =
    "no reply arrived in the measured time; raise --duration or --warmup";

struct BenchResult : OutcomeCounts {
  double seconds = 0;            // measured
  std::uint64_t declined = 0;    // part of `ok`: a bounded counter refused a decrement
  std::uint64_t not_found = 0;   // part of `ok`: a read found no key
  std::uint64_t never_sent = 0;  // fixed rate: due in the measured time, but not sent by its end
  std::uint64_t reconnects = 0;  // lost connections that were opened again
  std::uint64_t wrong = 0;       // replies and events that contradict the model of an app
  BenchLatency latency = {};
  // Counts of failed and unknown requests and of lost connections, by message.
  std::map<std::string, std::uint64_t> errors = {};
  double cpu_seconds = 0, server_cpu_seconds = 0;  // during the measured time
  MachineTimes machine = {};                       // likewise
  bool answered_in_ap_mode = false;                // known only with gRPC

  bool has_no_reply() const { return ok == 0 && errors.empty(); }
  double per_second() const { return seconds > 0 ? static_cast<double>(ok) / seconds : 0; }
  double generator_cores() const { return seconds > 0 ? cpu_seconds / seconds : 0; }
  // The generator's thread was saturated, or its own delay explains half of the tail latency.
  bool generator_limited() const {
    const std::uint64_t lag = latency.send_lag.quantile(0.99);
    return generator_cores() > 0.9 || (lag > 1000 && 2 * lag > latency.all.quantile(0.99));
  }
};

}  // namespace capstan::lab
