#include <cstdio>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include <unistd.h>

#include "lab/bench/bench_gateway.h"
#include "lab/bench/bench_load.h"
#include "lab/bench/bench_report.h"
#include "lab/commands/commands.h"
#include "node/config/exit_codes.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

// Names a consistency level only if the replies show it.
std::string what(const BenchPlan& plan, const BenchResult& result) {
  std::string name = bench_load_name(plan);
  if (plan.protocol != BenchProtocol::kGrpc || result.latency.gets.count() == 0) return name;
  if (result.answered_in_ap_mode) return name + " (AP, local)";
  return name + (plan.serializable ? " (serializable)" : " (linearizable)");
}

nlohmann::ordered_json latency_json(const Histogram& h) {
  return {{"count", h.count()},        {"mean_us", h.mean()},        {"p50_us", h.quantile(0.5)},
          {"p90_us", h.quantile(0.9)}, {"p99_us", h.quantile(0.99)}, {"p999_us", h.quantile(0.999)},
          {"max_us", h.max()}};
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
                              {"latency", latency_json(result.latency.all)},
                              {"latency_put", latency_json(result.latency.puts)},
                              {"latency_get", latency_json(result.latency.gets)},
                              {"latency_refused", latency_json(result.latency.refused)},
                              {"errors", result.errors},
                              {"protocol", to_text(plan.protocol)},
                              {"declined", result.declined},
                              {"send_lag", latency_json(result.latency.send_lag)},
                              {"generator_limited", result.generator_limited()}};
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
                                     {"latency", latency_json(part.latency)}};
    std::printf("%s\n", out.dump().c_str());
  } else {
    const auto ms = [&](double of) {
      return static_cast<double>(part.latency.quantile(of)) / 1000;
    };
    std::printf("%6.1f s %9.0f/s ok %9llu errors   p50 %.2f   p99 %.2f   max %.2f ms\n", part.from,
                per_second, static_cast<unsigned long long>(part.not_ok), ms(0.5), ms(0.99),
                static_cast<double>(part.latency.max()) / 1000);
  }
  std::fflush(stdout);
}

std::string line(const char* name, const Histogram& h) {
  if (h.count() == 0) return "";
  char text[200];
  const auto ms = [](std::uint64_t micros) { return static_cast<double>(micros) / 1000.0; };
  std::snprintf(text, sizeof text,
                "%-5s latency ms   p50 %.2f   p90 %.2f   p99 %.2f   p99.9 %.2f   max %.2f\n", name,
                ms(h.quantile(0.5)), ms(h.quantile(0.9)), ms(h.quantile(0.99)),
                ms(h.quantile(0.999)), ms(h.max()));
  return text;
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
  out += line("put", result.latency.puts) + line("get", result.latency.gets) +
         line("refused", result.latency.refused);
  if (result.never_sent > 0) {
    out += line("all", result.latency.all) + "backlog: " + std::to_string(result.never_sent) +
           " scheduled requests were never sent; \"all\" includes their wait until the run ended\n";
  }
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

int bench_error(const std::string& message, int code) {
  node::write_text(stderr, "capstan bench: " + message + "\n");
  return code;
}

Result<BenchResult> measure_endpoints(BenchLoop& loop, BenchSettings& settings) {
  BenchPlan& plan = settings.plan;
  if (!plan.user.empty() && (plan.protocol != BenchProtocol::kResp || settings.leader)) {
    if (const Status ok = fetch_tokens(loop, plan, settings.gateway_tls); !ok) {
      return std::unexpected(ok.error());
    }
  }
  if (settings.leader) {
    const Result<BenchEndpoint> leader = find_leader(loop, plan.endpoints, settings.gateway_tls);
    if (!leader) return std::unexpected(leader.error());
    plan.endpoints = {*leader};
  }
  plan.on_part = [json = settings.json](const BenchPart& part) { print_part(part, json); };
  BenchRequests requests(plan);
  return run_bench(loop, plan, requests);
}

int bench_endpoints(BenchLoop& loop, BenchSettings& settings) {
  const Result<BenchResult> result = measure_endpoints(loop, settings);
  if (!result) {
    const bool denied = result.error().code == ErrorCode::kInvalid;
    return bench_error(result.error().context,
                       denied ? node::kExitNotAllowed : node::kExitUnreachable);
  }
  std::fputs((settings.json ? json_text : plain_text)(settings.plan, *result).c_str(), stdout);
  return result->errors.empty() ? node::kExitDone : node::kExitNo;
}

int bench_local_clusters(BenchLoop& loop, const BenchSettings& settings) {
  const std::string out = std::filesystem::path(settings.report_stem).parent_path();
  std::error_code error;
  std::filesystem::create_directories(out, error);
  if (!error && ::access(out.c_str(), W_OK) != 0) error = {errno, std::generic_category()};
  if (error)
    return bench_error("cannot write to " + out + ": " + error.message(), node::kExitUsage);

  const Result<BenchSweep> sweep = run_bench_sweep(loop, settings, [](const std::string& progress) {
    std::fprintf(stderr, "%s\n", progress.c_str());
  });
  if (loop.interrupted())
    return bench_error("interrupted; all nodes were stopped", node::kExitInterrupted);
  if (!sweep) return bench_error(sweep.error().context, node::kExitUnknown);

  const BenchReport report(settings, *sweep);
  std::fputs((settings.json ? report.json() : '\n' + report.text() + '\n').c_str(), stdout);
  std::fflush(stdout);
  for (const auto& [extension, content] :
       {std::pair(".html", report.html()), std::pair(".json", report.json()),
        std::pair(".svg", report.svg())}) {
    const std::string path = settings.report_stem + extension;
    std::ofstream file(path, std::ios::trunc);
    file << content;
    file.close();
    if (!file) return bench_error("cannot write " + path, node::kExitUsage);
    std::fprintf(settings.json ? stderr : stdout, "wrote %s\n", path.c_str());
  }
  return report.has_errors() ? node::kExitNo : node::kExitDone;
}

}  // namespace

int bench_main(std::span<const std::string> args) {
  auto settings = read_bench_settings(args);
  if (!settings) return bench_error(settings.error().sentence, node::kExitUsage);
  for (const std::string& warning : settings->warnings) {
    std::fprintf(stderr, "capstan bench: warning: %s\n", warning.c_str());
  }
  BenchLoop loop;
  const int code = settings->systems.empty() ? bench_endpoints(loop, *settings)
                                             : bench_local_clusters(loop, *settings);
  return loop.interrupted() ? node::kExitInterrupted : code;
}

}  // namespace capstan::lab
