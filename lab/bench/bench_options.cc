#include "lab/bench/bench_options.h"

#include <charconv>

#include "lab/run/user_input.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kBenchOptions[] = {
    {"endpoints", OptionKind::kText, "HOST:PORT,...", "127.0.0.1:2379", "",
     "endpoints to spread connections over; https:// enables TLS"},
    {"cacert", OptionKind::kText, "FILE", "", "", "CA certificates in PEM (default: system CAs)"},
    {"cert", OptionKind::kText, "FILE", "", "", "TLS client certificate"},
    {"key", OptionKind::kText, "FILE", "", "", "private key for --cert"},
    {"insecure-skip-tls-verify", OptionKind::kSwitch, "", "", "",
     "do not verify server certificates (insecure)"},
    {"leader", OptionKind::kSwitch, "", "", "", "send only to the leader"},
    {"op", OptionKind::kText, "OP", "put", "",
     "put, get or mixed; over RESP also set, hset, zadd or incr", "", false, node::kAnyCase},
    {"get-percent", OptionKind::kNumber, "N", "50", "",
     "percentage of gets; each --app has its own default"},
    {"consistency", OptionKind::kText, "l|s|LEVELS", "l", "",
     "etcd's linearizable or serializable reads, or Capstan's levels, such as quorum", "", false,
     node::kAnyCase},
    {"clients", OptionKind::kNumber, "N", "64", "", "number of connections"},
    {"inflight", OptionKind::kNumber, "N", "1", "", "open requests per connection"},
    {"rate", OptionKind::kNumber, "N", "0", "", "total requests per second; 0: closed loop"},
    {"keys", OptionKind::kNumber, "N", "100000", "", "number of distinct keys"},
    {"key-bytes", OptionKind::kBytes, "SIZE", "16", "", "key size"},
    {"value-bytes", OptionKind::kBytes, "SIZE", "256", "", "value size"},
    {"duration", OptionKind::kDuration, "TIME", "5s", "s", "measurement time"},
    {"warmup", OptionKind::kDuration, "TIME", "1s", "s", "unmeasured warm-up time"},
    {"every", OptionKind::kDuration, "TIME", "0s", "s", "progress report interval; 0: off"},
    {"preload", OptionKind::kSwitch, "", "", "", "write every key once first"},
    {"seed", OptionKind::kNumber, "N", "1", "", "random seed"},
    {"json", OptionKind::kSwitch, "", "", "", "print JSON Lines"},
    {"protocol", OptionKind::kText, "grpc|resp", "", "",
     "client protocol (default: grpc, or resp if the run needs it)"},
    {"user", OptionKind::kText, "NAME[:PASSWORD]", "", "",
     "log in; prompts if no password is given"},
    {"password", OptionKind::kText, "PASSWORD", "", "", "password for --user"},
    {"workload", OptionKind::kText, "NAME", "", "",
     "ycsb-a to ycsb-f or a TOML file; preloads its keys"},
    {"app", OptionKind::kText, "NAME", "", "",
     "sustained load: sessions, queue, leaderboard or kubernetes", "", false, node::kAnyCase},
    {"session-ttl", OptionKind::kDuration, "TIME", "30s", "s", "TTL of the keys of --app=sessions"},
    {"key-prefix", OptionKind::kText, "PREFIX", "bench/", "", "prefix of the keys of --app"},
    {"scenario", OptionKind::kText, "none", "", "",
     "run a workload without its faults and invariants", "", false, node::kAnyCase},
    {"compare", OptionKind::kSwitch, "", "", "",
     "start and compare local clusters; the flags below need it"},
    {"against", OptionKind::kText, "STORE[=PROGRAM],...", "", "",
     "add etcd, redis, valkey or capstan (another build); redis and valkey imply --leader"},
    {"loads", OptionKind::kText, "OP:NxM,...", "", "",
     "measure only these closed loops, each with N connections and M open requests on each", "",
     false, node::kAnyCase},
    {"grow", OptionKind::kSwitch, "", "", "",
     "insert --keys random new keys; measure rate, disk writes and memory"},
    {"idle", OptionKind::kDuration, "TIME", "1m", "s", "wait after --grow before the last reading"},
    {"modes", OptionKind::kText, "MODE,...", "cp,ap", "",
     "modes to measure with --loads, --grow or --app", "", false, node::kAnyCase},
    {"serve-flags", OptionKind::kText, "FLAG,...", "", "",
     "further flags for the nodes of this build, not for --against"},
    {"nodes", OptionKind::kNumber, "N", "3", "", "nodes per cluster"},
    {"durability", OptionKind::kText, "sync|interval|none", "sync", "",
     "fsync policy of every store"},
    {.name = "rtt",
     .kind = OptionKind::kDuration,
     .value = "TIME",
     .fallback = "0",
     .unit = "ms",
     .help = "round-trip time between nodes",
     .range = "0 to 500ms"},
    {"repeat", OptionKind::kNumber, "N", "1", "", "alternating rounds; reports medians and ranges"},
    {"quick", OptionKind::kSwitch, "", "", "", "fewer and shorter measurements, about 15 s"},
    {"out", OptionKind::kText, "DIR", "out", "", "directory for the reports"},
};

}  // namespace

std::span<const node::Option> bench_options() { return kBenchOptions; }

std::optional<BenchLoad> parse_bench_load(std::string_view item) {
  const auto count = [](std::string_view digits, std::uint32_t high) {
    std::uint32_t value = 0;
    const char* end = std::from_chars(digits.begin(), digits.end(), value).ptr;
    return end == digits.end() && value <= high ? value : 0;
  };
  const std::size_t colon = item.find(':'), times = item.find('x', colon);
  BenchOperation operation = {};
  if (!take_word(kBenchOperations, item.substr(0, colon), operation) ||
      times == std::string_view::npos)
    return std::nullopt;
  const BenchLoad load{operation,
                       count(item.substr(colon + 1, times - colon - 1), kBenchClientsMax),
                       count(item.substr(times + 1), kBenchInflightMax)};
  const std::uint64_t open = std::uint64_t{load.clients} * load.inflight;
  return open > 0 && open <= kOpenRequestsMax ? std::optional(load) : std::nullopt;
}

}  // namespace capstan::lab
