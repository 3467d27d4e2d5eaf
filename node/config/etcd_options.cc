#include "node/config/etcd_options.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "net/io/tls_signing_key.h"
#include "node/config/addresses.h"

namespace capstan::node {
namespace {

constexpr Micros kJwtTtlDefault = 300 * kSecond;
constexpr Micros kJwtTtlMax = Micros{366} * 24 * 3600 * kSecond;
// An HTTP body can be almost three times as large, and a connection gets half of the memory.
constexpr std::size_t kClientMemoryPerRequestByte = 8;

Checked<void> read_input_limits(const Parsed& parsed, ServeConfig& config) {
  InputLimits& limits = config.input_limits;
  limits.request_bytes = static_cast<std::size_t>(parsed.number("max-request-bytes"));
  if (limits.request_bytes < 1024 || limits.request_bytes > kInputLimitsMax.request_bytes) {
    return std::unexpected(parsed.invalid("max-request-bytes", "a size from 1KiB to 10MiB"));
  }
  if (config.max_client_memory < kClientMemoryPerRequestByte * limits.request_bytes) {
    return wrong("--max-client-memory must be at least 8 times --max-request-bytes.");
  }
  const std::size_t affordable = config.max_client_memory / kClientMemoryPerRequestByte;
  limits.bulk_bytes = parsed.has("max-request-bytes") ? 0 : std::min(kBulkBytesMax, affordable);
  if (limits.request_bytes > kRequestBytesMax && config.mode == Mode::kAp) {
    config.notes.emplace_back(
        "note: --max-request-bytes above 1.5 MiB applies to CP keyspaces only.");
  }
  limits.txn_ops = static_cast<std::size_t>(parsed.number("max-txn-ops"));
  if (limits.txn_ops < 1 || limits.txn_ops > kInputLimitsMax.txn_ops) {
    return std::unexpected(parsed.invalid("max-txn-ops", "a number from 1 to 65536"));
  }
  return {};
}

Checked<void> read_grpc_options(const Parsed& parsed, net::GrpcOptions& grpc) {
  const std::int64_t streams = parsed.number("max-concurrent-streams");
  if (streams < 0 || streams > UINT32_MAX) {
    return std::unexpected(
        parsed.invalid("max-concurrent-streams", "a number up to 4294967295, or 0 for no limit"));
  }
  grpc.streams_max = streams == 0 ? UINT32_MAX : static_cast<std::uint32_t>(streams);
  grpc.ping_interval = parsed.micros("grpc-keepalive-interval");
  grpc.ping_timeout = parsed.micros("grpc-keepalive-timeout");
  grpc.client_ping_interval_min = parsed.micros("grpc-keepalive-min-time");
  grpc.gateway = parsed.on("enable-grpc-gateway");
  return {};
}

std::unexpected<UsageError> invalid_jwt(const std::string& why) {
  return wrong("--auth-token: " + why + ".");
}

// "jwt,priv-key=FILE,sign-method=RS256[,pub-key=FILE][,ttl=10m]"
Checked<void> read_auth_token(const Parsed& parsed, ServeConfig& config) {
  const std::vector<std::string> parts = split(parsed.text("auth-token"), ',');
  if (parts.empty() || (parts[0] != "simple" && parts[0] != "jwt")) {
    return std::unexpected(parsed.invalid("auth-token", "simple or jwt,OPTION=VALUE,..."));
  }
  const bool is_jwt = parts[0] == "jwt";
  std::map<std::string, std::string> options;
  for (std::size_t i = 1; i < parts.size(); ++i) {
    const std::size_t equals = parts[i].find('=');
    if (equals == std::string::npos) return invalid_jwt("expected OPTION=VALUE, not " + parts[i]);
    const std::string name = parts[i].substr(0, equals);
    if (!options.emplace(name, parts[i].substr(equals + 1)).second) {
      return invalid_jwt(name + " is given twice");
    }
    if (!is_jwt ||
        (name != "priv-key" && name != "pub-key" && name != "sign-method" && name != "ttl")) {
      config.notes.push_back("note: --auth-token=" + parts[0] + " has no option " + name + ".");
    }
  }
  if (!is_jwt) return {};
  if (options["priv-key"].empty()) {
    return invalid_jwt(
        "jwt requires priv-key=FILE. Capstan accepts only the tokens that it issues");
  }
  std::map<std::string, std::string> keys;
  for (const char* name : {"priv-key", "pub-key"}) {
    if (options[name].empty()) continue;
    Checked<std::string> text = read_config_text(options[name]);
    if (!text) return wrong("--auth-token: " + text.error().sentence);
    keys[name] = *std::move(text);
  }
  Result<std::string> identity =
      net::signing_key_identity(options["sign-method"], keys["priv-key"], keys["pub-key"]);
  if (!identity) return invalid_jwt(identity.error().context);
  config.jwt_key = *std::move(identity);
  config.token_ttl =
      options["ttl"].empty() ? kJwtTtlDefault : parse_duration(options["ttl"], 0).value_or(0);
  if (config.token_ttl < kSecond || config.token_ttl > kJwtTtlMax) {
    return invalid_jwt("ttl must be a duration from 1s to 366d");
  }
  if (parsed.has("auth-token-ttl")) {
    config.notes.emplace_back("note: --auth-token-ttl does not apply to jwt; use its ttl option.");
  }
  return {};
}

}  // namespace

Checked<void> read_etcd_options(const Parsed& parsed, ServeConfig& config) {
  if (auto ok = read_input_limits(parsed, config); !ok) return ok;
  if (auto ok = read_grpc_options(parsed, config.grpc); !ok) return ok;
  if (parsed.number("max-learners") < 0) {
    return std::unexpected(parsed.invalid("max-learners", "a number of at least 0"));
  }
  config.max_learners = static_cast<std::size_t>(parsed.number("max-learners"));
  // As in etcd, 0 selects the default.
  if (const Micros interval = parsed.micros("watch-progress-notify-interval"); interval > 0) {
    config.watch_progress_interval = std::max(interval, 100 * kMillisecond);
  }
  return read_auth_token(parsed, config);
}

}  // namespace capstan::node
