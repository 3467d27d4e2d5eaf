#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "lab/bench_load.h"
#include "lab/commands.h"
#include "lab/user_input.h"
#include "node/addresses.h"
#include "node/exit_codes.h"
#include "node/options.h"
#include "node/tls_flags.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;
using node::UsageError;

constexpr Option kOptions[] = {
    {"endpoints", OptionKind::kText, "HOST:PORT,...", "127.0.0.1:2379", "",
     "endpoints to spread connections over; https:// enables TLS", "bench"},
    {"cacert", OptionKind::kText, "FILE", "", "", "CA certificates in PEM (default: system CAs)",
     "bench"},
    {"cert", OptionKind::kText, "FILE", "", "", "TLS client certificate", "bench"},
    {"key", OptionKind::kText, "FILE", "", "", "private key for --cert", "bench"},
    {"insecure-skip-tls-verify", OptionKind::kSwitch, "", "", "",
     "do not verify server certificates (insecure)", "bench"},
    {"leader", OptionKind::kSwitch, "", "", "", "send only to the leader", "bench"},
    {"op", OptionKind::kText, "put|get|mixed", "put", "", "request type", "bench"},
    {"get-percent", OptionKind::kNumber, "N", "50", "", "percentage of gets in --op=mixed",
     "bench"},
    {"consistency", OptionKind::kText, "l|s", "l", "", "linearizable or serializable (local) reads",
     "bench"},
    {"clients", OptionKind::kNumber, "N", "64", "", "number of connections", "bench"},
    {"inflight", OptionKind::kNumber, "N", "1", "", "open requests per connection", "bench"},
    {"rate", OptionKind::kNumber, "N", "0", "", "total requests per second; 0: closed loop",
     "bench"},
    {"keys", OptionKind::kNumber, "N", "100000", "", "number of distinct keys", "bench"},
    {"key-bytes", OptionKind::kBytes, "SIZE", "16", "", "key size", "bench"},
    {"value-bytes", OptionKind::kBytes, "SIZE", "256", "", "value size", "bench"},
    {"duration", OptionKind::kDuration, "TIME", "5s", "s", "measurement time", "bench"},
    {"warmup", OptionKind::kDuration, "TIME", "1s", "s", "unmeasured warm-up time", "bench"},
    {"every", OptionKind::kDuration, "TIME", "0s", "s", "progress report interval; 0: off",
     "bench"},
    {"preload", OptionKind::kSwitch, "", "", "", "write every key once first", "bench"},
    {"seed", OptionKind::kNumber, "N", "1", "", "random seed", "bench"},
    {"json", OptionKind::kSwitch, "", "", "", "print JSON Lines", "bench"},
};

struct Settings {
  BenchPlan plan;
  std::shared_ptr<net::TlsContext> gateway_tls;  // as the plan's, for HTTP/1.1
  bool leader = false;
  bool json = false;
};

std::expected<Settings, UsageError> settings_of(std::span<const std::string> args) {
  const auto parsed = node::parse_command(kOptions, "bench", args);
  if (!parsed) return std::unexpected(parsed.error());
  const auto wrong = [](std::string text) { return std::unexpected(UsageError{std::move(text)}); };
  if (!parsed->words.empty()) return wrong(unexpected_argument(*parsed));
  Settings settings;
  BenchPlan& plan = settings.plan;
  std::string list = parsed->text("endpoints");
  for (std::size_t from = 0; from <= list.size();) {
    const std::size_t comma = std::min(list.find(',', from), list.size());
    const auto endpoint =
        node::endpoint_of(list.substr(from, comma - from), node::asks_for_tls(*parsed));
    if (!endpoint) return std::unexpected(parsed->invalid("endpoints", "HOST:PORT[,...]"));
    plan.endpoints.push_back({.host = endpoint->host,
                              .port = static_cast<std::uint16_t>(endpoint->port),
                              .tls = endpoint->tls});
    from = comma + 1;
  }
  if (std::ranges::any_of(plan.endpoints, &BenchEndpoint::tls)) {
    auto grpc = node::client_tls(*parsed, "h2"), gateway = node::client_tls(*parsed);
    if (!grpc) return std::unexpected(grpc.error());
    if (!gateway) return std::unexpected(gateway.error());
    plan.tls = std::move(*grpc);
    settings.gateway_tls = std::move(*gateway);
  }
  const std::string op = parsed->text("op");
  if (op != "put" && op != "get" && op != "mixed") {
    return std::unexpected(parsed->invalid("op", "put, get or mixed"));
  }
  plan.operation = op == "put"   ? BenchOperation::kPut
                   : op == "get" ? BenchOperation::kGet
                                 : BenchOperation::kMixed;
  const std::string consistency = parsed->text("consistency");
  if (consistency != "l" && consistency != "s") {
    return std::unexpected(parsed->invalid("consistency", "l (linearizable) or s (serializable)"));
  }
  plan.serializable = consistency == "s";

  struct Range {
    const char* name;
    std::int64_t low, high;
  };
  for (const Range& range :
       {Range{"get-percent", 0, 100}, Range{"clients", 1, 10'000}, Range{"inflight", 1, 10'000},
        Range{"rate", 0, 10'000'000}, Range{"keys", 1, 1'000'000'000},
        Range{"key-bytes", 1, 60'000}, Range{"value-bytes", 0, 1'500'000}}) {
    const std::int64_t number = parsed->number(range.name);
    if (number < range.low || number > range.high) {
      return std::unexpected(parsed->invalid(
          range.name, std::to_string(range.low) + " to " + std::to_string(range.high)));
    }
  }
  plan.get_percent = static_cast<int>(parsed->number("get-percent"));
  plan.clients = static_cast<std::uint32_t>(parsed->number("clients"));
  plan.inflight = static_cast<std::uint32_t>(parsed->number("inflight"));
  plan.rate = static_cast<std::uint64_t>(parsed->number("rate"));
  plan.keys = static_cast<std::uint64_t>(parsed->number("keys"));
  plan.key_bytes = static_cast<std::uint32_t>(parsed->number("key-bytes"));
  plan.value_bytes = static_cast<std::uint32_t>(parsed->number("value-bytes"));
  plan.duration = parsed->micros("duration");
  plan.warmup = parsed->micros("warmup");
  if (plan.duration <= 0)
    return std::unexpected(parsed->invalid("duration", "a positive duration"));
  plan.part = parsed->micros("every");
  plan.preload = parsed->on("preload");
  plan.seed = static_cast<std::uint64_t>(parsed->number("seed"));
  settings.leader = parsed->on("leader");
  settings.json = parsed->on("json");
  return settings;
}

std::string what(const BenchPlan& plan) {
  std::string text = plan.operation == BenchOperation::kPut   ? "put"
                     : plan.operation == BenchOperation::kGet ? "get"
                                                              : "mixed";
  if (plan.operation != BenchOperation::kPut) {
    text += plan.serializable ? " (serializable)" : " (linearizable)";
  }
  return text;
}

double per_second(const BenchResult& result) {
  return result.seconds > 0 ? static_cast<double>(result.ok) / result.seconds : 0;
}

nlohmann::ordered_json latency_json(const Histogram& h) {
  return {{"count", h.count()},        {"mean_us", h.mean()},        {"p50_us", h.quantile(0.5)},
          {"p90_us", h.quantile(0.9)}, {"p99_us", h.quantile(0.99)}, {"p999_us", h.quantile(0.999)},
          {"max_us", h.max()}};
}

std::string json_text(const BenchPlan& plan, const BenchResult& result) {
  nlohmann::ordered_json json{{"v", 1},
                              {"kind", "bench"},
                              {"op", what(plan)},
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
                              {"per_second", per_second(result)},
                              {"generator_cpu_seconds", result.cpu_seconds},
                              {"latency", latency_json(result.latency.all)},
                              {"latency_put", latency_json(result.latency.puts)},
                              {"latency_get", latency_json(result.latency.gets)},
                              {"latency_refused", latency_json(result.latency.refused)},
                              {"errors", result.errors}};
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
  std::snprintf(text, sizeof text,
                "%s   %u clients x %u in flight, %s, %llu keys of %u B, %u B values, %.1f s\n",
                what(plan).c_str(), plan.clients, plan.inflight, pace.c_str(),
                static_cast<unsigned long long>(plan.keys), plan.key_bytes, plan.value_bytes,
                result.seconds);
  std::string out = text;
  std::snprintf(text, sizeof text,
                "%.0f/s ok   %llu ok, %llu failed, %llu unknown   generator %.0f %% of a core\n",
                per_second(result), static_cast<unsigned long long>(result.ok),
                static_cast<unsigned long long>(result.failed),
                static_cast<unsigned long long>(result.unknown),
                result.seconds > 0 ? 100 * result.cpu_seconds / result.seconds : 0.0);
  out += text;
  out += line("put", result.latency.puts) + line("get", result.latency.gets) +
         line("refused", result.latency.refused);
  if (result.never_sent > 0) {
    out += line("all", result.latency.all) + "backlog: " + std::to_string(result.never_sent) +
           " scheduled requests were never sent; \"all\" includes their wait until the run ended\n";
  }
  for (const auto& [message, count] : result.errors) {
    out += std::to_string(count) + " x " + message + '\n';
  }
  return out;
}

}  // namespace

std::string bench_help() {
  return "capstan bench [FLAGS]\n\n"
         "Measures the throughput and latency of Capstan or etcd over the etcd v3 API.\n\n"
         "  capstan bench --clients 16 --inflight 64\n"
         "  capstan bench --op get --preload --leader --endpoints a:2379,b:2379,c:2379\n"
         "  capstan bench --rate 5000 --duration 1m --every 1s\n\n"
         "Flags\n" +
         node::options_help(kOptions, "bench");
}

int bench_main(std::span<const std::string> args) {
  auto settings = settings_of(args);
  if (!settings) {
    std::fprintf(stderr, "capstan bench: %s\n", settings.error().sentence.c_str());
    return node::kExitUsage;
  }
  BenchPlan& plan = settings->plan;
  if (settings->leader) {
    const Result<BenchEndpoint> leader = find_leader(plan.endpoints, settings->gateway_tls);
    if (!leader) {
      std::fprintf(stderr, "capstan bench: %s\n", leader.error().context.c_str());
      return node::kExitUnreachable;
    }
    plan.endpoints = {*leader};
  }
  plan.on_part = [json = settings->json](const BenchPart& part) { print_part(part, json); };
  const Result<BenchResult> result = run_bench(plan);
  if (!result) {
    std::fprintf(stderr, "capstan bench: %s\n", result.error().context.c_str());
    return node::kExitUnreachable;
  }
  const std::string text = settings->json ? json_text(plan, *result) : plain_text(plan, *result);
  std::fwrite(text.data(), 1, text.size(), stdout);
  return result->interrupted ? node::kExitInterrupted : node::kExitDone;
}

}  // namespace capstan::lab
