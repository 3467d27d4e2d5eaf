// The flags of `capstan bench`, and the syntax of their values.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "lab/bench/bench_plan.h"
#include "node/config/options.h"

namespace capstan::lab {

inline constexpr std::uint64_t kOpenRequestsMax = 1'000'000;
inline constexpr std::uint32_t kBenchClientsMax = 10'000, kBenchInflightMax = 10'000;
inline constexpr char kBenchOperationWords[] = "put, get, mixed, set, hset, zadd or incr";

// One item of --loads: OP:CLIENTSxINFLIGHT.
struct BenchLoad {
  BenchOperation operation = {};
  std::uint32_t clients = 1, inflight = 1;

  std::string label() const {
    return std::string(to_text(operation)) + ':' + std::to_string(clients) + 'x' +
           std::to_string(inflight);
  }
};

std::span<const node::Option> bench_options();
// Empty if the item is malformed or exceeds the limits above.
std::optional<BenchLoad> parse_bench_load(std::string_view item);

}  // namespace capstan::lab
