#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include <unistd.h>

#include "cli/subcommand.h"
#include "lab/bench/bench_figures.h"
#include "lab/bench/bench_gateway.h"
#include "lab/bench/bench_load.h"
#include "lab/bench/bench_report.h"
#include "lab/bench/bench_tables.h"
#include "lab/report/formatted.h"
#include "lab/run/child_process.h"

namespace capstan::lab {
namespace {

// Names a consistency level only if the requests set it or the replies show it.
std::string what(const BenchPlan& plan, const BenchResult& result) {
  std::string name = bench_load_name(plan);
  if (!plan.consistency.empty()) return name + " (" + to_text(plan.consistency) + ')';
  if (plan.protocol != BenchProtocol::kGrpc || result.latency.gets.count() == 0) return name;
  if (result.answered_in_ap_mode) return name + " (AP, local)";
  return name + (plan.serializable ? " (serializable)" : " (linearizable)");
}

std::string json_text(const BenchPlan& plan, const BenchResult& result) {
  nlohmann::ordered_json json{{"v", 1},
                              {"kind", "bench"},
                              {"op", what(plan, result)},
                              {"endpoints", plan.endpoints.size()},
                              {"clients", plan.clients},
                              {"inflight", plan.inflight},
                              {"rate", plan.rate},
                              {"keys", plan.keys},
                              {"key_bytes", plan.key_bytes},
                              {"value_bytes", plan.value_bytes},
                              {"seconds", result.seconds},
                              {"ok", result.ok},
                              {"failed", result.failed},
                              {"unknown", result.unknown},
                              {"never_sent", result.never_sent},
                              {"per_second", result.per_second()},
                              {"generator_cpu_seconds", result.cpu_seconds},
                              {"latency", bench_latency_json(result.latency.all)},
                              {"latency_put", bench_latency_json(result.latency.puts)},
                              {"latency_get", bench_latency_json(result.latency.gets)},
                              {"latency_refused", bench_latency_json(result.latency.refused)},
                              {"errors", result.errors},
                              {"protocol", to_text(plan.protocol)},
                              {"declined", result.declined},
                              {"not_found", result.not_found},
                              {"reconnects", result.reconnects},
                              {"send_lag", bench_latency_json(result.latency.send_lag)},
                              {"generator_limited", result.generator_limited()}};
  if (plan.app != nullptr) {
    json["key_bytes"] = nullptr;
    json["key_prefix"] = plan.prefix;
    json.update(app_result_json(result));
  }
  if (plan.workload) {
    json["keys"] = json["key_bytes"] = json["value_bytes"] = nullptr;
    json["data"] = bench_data_text(plan);
  }
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
}

void print_part(const BenchPart& part, bool json) {
  const double per_second = static_cast<double>(part.latency.count()) / part.seconds;
  if (json) {
    const nlohmann::ordered_json out{{"v", 1},
                                     {"kind", "bench_part"},
                                     {"from", part.from},
                                     {"per_second", per_second},
                                     {"not_ok", part.not_ok},
                                     {"not_found", part.not_found},
                                     {"latency", bench_latency_json(part.latency)}};
    std::printf("%s\n", out.dump().c_str());
  } else {
    std::printf("%6.1f s %9.0f/s ok %9llu errors   p50 %.2f   p99 %.2f   max %.2f ms", part.from,
                per_second, static_cast<unsigned long long>(part.not_ok),
                quantile_ms(part.latency, 0.5), quantile_ms(part.latency, 0.99),
                quantile_ms(part.latency, 1));
    if (part.not_found > 0) std::printf("   %s misses", std::to_string(part.not_found).c_str());
    std::putchar('\n');
  }
  std::fflush(stdout);
}

std::string line(const char* name, const Histogram& h) {
  if (h.count() == 0) return "";
  return formatted("%-5s latency ms   p50 %.2f   p90 %.2f   p99 %.2f   p99.9 %.2f   max %.2f\n",
                   name, quantile_ms(h, 0.5), quantile_ms(h, 0.9), quantile_ms(h, 0.99),
                   quantile_ms(h, 0.999), quantile_ms(h, 1));
}

std::string plain_text(const BenchPlan& plan, const BenchResult& result) {
  char text[400];
  const std::string pace =
      plan.rate == 0 ? "closed loop" : std::to_string(plan.rate) + "/s offered";
  std::snprintf(text, sizeof text, "%s   %u clients x %u in flight, %s, %s, %.1f s\n",
                what(plan, result).c_str(), plan.clients, plan.inflight, pace.c_str(),
                bench_data_text(plan).c_str(), result.seconds);
  std::string out = text;
  std::snprintf(text, sizeof text,
                "%.0f/s ok   %llu ok, %llu failed, %llu unknown   generator %.0f %% of a core\n",
                result.per_second(), static_cast<unsigned long long>(result.ok),
                static_cast<unsigned long long>(result.failed),
                static_cast<unsigned long long>(result.unknown), 100 * result.generator_cores());
  out += text;
  if (plan.app == nullptr) {
    out += line("put", result.latency.puts) + line("get", result.latency.gets);
  } else {
    out += "wrong replies: " + std::to_string(result.wrong) + '\n';
    for (const auto& [name, micros] : result.latency.by_request) {
      out += line(formatted("%-9s", std::string(name).c_str()).c_str(), micros);
    }
  }
  out += line("refused", result.latency.refused);
  if (result.never_sent > 0) {
    out += line("all", result.latency.all) + "backlog: " + std::to_string(result.never_sent) +
           " scheduled requests were never sent; \"all\" includes their wait until the run ended\n";
  }
  if (result.not_found > 0) {
    out += "misses: " + std::to_string(result.not_found) + " of the " + std::to_string(result.ok) +
           " ok operations were reads that found no key" +
           (plan.preload || plan.app != nullptr ? "\n" : "; --preload writes the keys first\n");
  }
  if (result.reconnects > 0) out += "reconnects: " + std::to_string(result.reconnects) + '\n';
  if (result.declined > 0) {
    out += std::to_string(result.declined) +
           " of the ok operations were refusals by a bounded counter\n";
  }
  if (result.generator_limited()) {
    out +=
        "warning: the load generator could not keep up, so the server may be faster than shown\n";
  }
  for (const auto& [message, count] : result.errors) {
    out += std::to_string(count) + " x " + message + '\n';
  }
  return out;
}

Result<BenchResult> measure_endpoints(BenchLoop& loop, BenchSettings& settings) {
  BenchPlan& plan = settings.plan;
  if (!plan.user.empty() && (plan.protocol != BenchProtocol::kResp || settings.leader)) {
    if (const Status ok = fetch_tokens(loop, plan); !ok) {
      return std::unexpected(ok.error());
    }
  }
  if (settings.leader) {
    const Result<NodeAddress> leader = find_leader(loop, plan.endpoints);
    if (!leader) return std::unexpected(leader.error());
    plan.endpoints = {*leader};
  }
  plan.on_part = [json = settings.json](const BenchPart& part) { print_part(part, json); };
  BenchRequests requests(plan);
  return run_bench(loop, plan, requests);
}

int bench_endpoints(const node::Invocation& call, BenchLoop& loop, BenchSettings& settings) {
  const Result<BenchResult> result = measure_endpoints(loop, settings);
  if (!result) {
    if (result.error().code == ErrorCode::kMismatch) {  // the server refused an app's preload
      return call.fail(result.error().context, node::kExitNo);
    }
    const bool denied = result.error().code == ErrorCode::kInvalid;
    return call.fail(result.error().context,
                     denied ? node::kExitNotAllowed : node::kExitUnreachable);
  }
  if (result->has_no_reply() && !loop.interrupted())
    return call.fail(kNoReplyMessage, node::kExitUnknown);
  std::fputs((settings.json ? json_text : plain_text)(settings.plan, *result).c_str(), stdout);
  if (result->ok == 0 && !loop.interrupted()) {
    std::fflush(stdout);
    return call.fail("no request succeeded", node::kExitNo);
  }
  return result->errors.empty() || settings.expects_errors ? node::kExitDone : node::kExitNo;
}

Result<BenchOutput> compare_local_clusters(BenchLoop& loop, BenchSettings& settings) {
  if (const Status ok = identify_systems(loop, settings.systems); !ok)
    return std::unexpected(ok.error());
  const BenchProgress progress = [](const std::string& line) {
    std::fprintf(stderr, "%s\n", line.c_str());
  };
  if (settings.plan.app != nullptr) return compare_app(loop, settings, progress);
  if (settings.plan.grow) return compare_growth(loop, settings, progress);
  if (!settings.loads.empty()) return compare_loads(loop, settings, progress);
  const Result<BenchSweep> sweep = run_bench_sweep(loop, settings, progress);
  if (!sweep) return std::unexpected(sweep.error());
  return bench_sweep_report(settings, *sweep);
}

int bench_local_clusters(const node::Invocation& call, BenchLoop& loop, BenchSettings& settings) {
  const std::string out = std::filesystem::path(settings.report_stem).parent_path();
  std::error_code error;
  std::filesystem::create_directories(out, error);
  if (!error && ::access(out.c_str(), W_OK) != 0) error = {errno, std::generic_category()};
  if (error) return call.fail("cannot write to " + out + ": " + error.message());

  const Result<BenchOutput> report = compare_local_clusters(loop, settings);
  if (loop.interrupted())
    return call.fail("interrupted; all nodes were stopped", node::kExitInterrupted);
  if (!report) return call.fail(report.error().context, node::kExitUnknown);

  std::fputs((settings.json ? report->json : '\n' + report->text + '\n').c_str(), stdout);
  std::fflush(stdout);
  for (const auto& [extension, content] :
       {std::pair(".html", report->html), std::pair(".json", report->json),
        std::pair(".svg", report->svg)}) {
    if (content.empty()) continue;
    const std::string path = settings.report_stem + extension;
    if (!write_file(path, content)) return call.fail("cannot write " + path);
    std::fprintf(settings.json ? stderr : stdout, "wrote %s\n", path.c_str());
  }
  return report->has_errors ? node::kExitNo : node::kExitDone;
}

int bench_command(const node::Invocation& call, const node::Parsed& flags) {
  auto settings = read_bench_settings(flags);
  if (!settings) return call.fail(settings.error().sentence);
  for (const std::string& warning : settings->warnings) {
    std::fprintf(stderr, "capstan bench: warning: %s\n", warning.c_str());
  }
  BenchLoop loop;
  const int code = settings->systems.empty() ? bench_endpoints(call, loop, *settings)
                                             : bench_local_clusters(call, loop, *settings);
  return loop.interrupted() ? node::kExitInterrupted : code;
}

}  // namespace

extern const node::Subcommand kBenchCommand = {.name = "bench",
                                               .group = "Testing",
                                               .summary = "measure throughput and latency",
                                               .options = bench_options(),
                                               .run = bench_command,
                                               .help = R"(capstan bench [FLAGS]

Measures the throughput and latency of Capstan, etcd or Redis. It overwrites
keys at the endpoints, and reopens lost connections.

  capstan bench --compare --against etcd,redis
  capstan bench --compare --quick --workload ycsb-a --rtt 80ms
  capstan bench --clients 16 --inflight 64
  capstan bench --op get --preload --leader --endpoints a:2379,b:2379,c:2379
  capstan bench --rate 5000 --duration 1m --every 1s --protocol resp

--compare starts a CP and an AP cluster in turn, for about 30 s each. It
measures each at --rate, at its peak and at fractions of its peak. Its defaults
are --clients=16 --inflight=64 --keys=10000 --rate=1000 --duration=3s.
With link latency, the default of --inflight rises to at most 1024.

--loads measures several closed loops on one cluster per system and round, and
prints the ratio to each peer. Its defaults are --keys=100000 --preload
--duration=2s --warmup=500ms. hset and zadd write the keys as the fields of one
hash and the members of one sorted set.

  capstan bench --compare --against etcd,etcd=/opt/etcd --loads put:1x1,get:64x1
  capstan bench --compare --against redis,valkey --modes ap --loads hset:16x32

--grow inserts 2,500,000 keys by default. It reports the rate of each fifth,
the bytes written to disk, and the memory at its peak and after --idle.

  capstan bench --compare --grow --leader --against capstan=old/capstan

--app runs the sustained load of an application on one node, checks the replies
and prints the trend. It uses new keys below --key-prefix and then deletes them.
Its defaults are --clients=16 --inflight=16 --keys=100000 --duration=1m.

  sessions     GETEX (80%), SET with a TTL, and DEL
  queue        LPUSH, RPOPLPUSH and LREM, with a backlog of --keys jobs
  leaderboard  ZINCRBY, and reads (50%) of scores, ranks and the top ten
  kubernetes   conditional updates of 2,000 bytes, watches, and reads (30%)
               with paged lists; requires CP mode or etcd

  capstan bench --app queue --rate 5000 --duration 10m
  capstan bench --app sessions --compare --against redis

Exit code: 0 measured, 1 requests failed or replies were wrong, 2 invalid flags
or a missing peer, 5 the comparison could not run, 7 unreachable, 8 login
refused. With --every and without --app, failed requests give 1 only if none
succeeded.
)"};

}  // namespace capstan::lab
