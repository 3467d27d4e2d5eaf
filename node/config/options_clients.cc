#include "node/config/options_clients.h"

#include <algorithm>
#include <string>
#include <utility>

#include "net/service/client_budget.h"
#include "node/config/addresses.h"

namespace capstan::node {
namespace {

Checked<void> read_web_origins(const Parsed& parsed, ServeConfig& config) {
  for (std::string origin : split(parsed.text("cors"), ',')) {
    if (origin.empty()) continue;
    if (origin.ends_with('/')) origin.pop_back();
    const std::size_t scheme = origin.find("://");
    if (origin != "*" && (scheme == std::string::npos ||
                          origin.find_first_of("/* ", scheme + 3) != std::string::npos)) {
      return std::unexpected(parsed.invalid("cors", "origins such as https://example.com, or *"));
    }
    config.cors.push_back(std::move(origin));
  }
  for (const std::string& host : split(parsed.text("host-whitelist"), ',')) {
    if (host != "*" && host.find_first_of(":/* ") != std::string::npos) {
      return std::unexpected(parsed.invalid("host-whitelist", "host names without a port, or *"));
    }
    if (!host.empty()) config.host_whitelist.push_back(host);
  }
  return {};
}

}  // namespace

Checked<void> read_client_options(const Parsed& parsed, ServeConfig& config) {
  static_assert(kRequestLimitMin == net::kClientMemoryMin);
  for (const auto& [flag, value] : {std::pair{"max-read-bytes", &config.request_limits.read_bytes},
                                    {"max-reply-bytes", &config.request_limits.reply_bytes},
                                    {"max-write-bytes", &config.request_limits.write_bytes},
                                    {"max-client-memory", &config.max_client_memory}}) {
    *value = static_cast<std::size_t>(parsed.number(flag));
    if (*value < kRequestLimitMin || *value > (std::size_t{1} << 40)) {
      return std::unexpected(parsed.invalid(flag, "a size from 16MiB to 1024GiB"));
    }
  }
  if (!parsed.has("max-client-memory")) {
    config.max_client_memory =
        std::max(config.max_client_memory, 4 * config.request_limits.reply_bytes);
  } else if (config.max_client_memory < 2 * config.request_limits.reply_bytes) {
    config.notes.push_back(
        "note: --max-client-memory is less than twice --max-reply-bytes. A reply that does not fit "
        "closes its connection.");
  }
  if (parsed.number("max-clients") < 1) {
    return std::unexpected(parsed.invalid("max-clients", "a number of at least 1"));
  }
  config.max_clients = static_cast<std::size_t>(parsed.number("max-clients"));
  if (parsed.has("sentinel-name")) config.sentinel_name = parsed.text("sentinel-name");
  if (config.sentinel_name.empty() ||
      std::ranges::any_of(config.sentinel_name, [](char c) { return c < '!' || c > '~'; })) {
    return std::unexpected(parsed.invalid("sentinel-name", "an ASCII name without spaces"));
  }
  config.redis_failover = parsed.on("redis-failover");
  const Micros redelivery = parsed.has("redis-redelivery") ? parsed.micros("redis-redelivery") : 0;
  if (redelivery != 0 && (redelivery < kSecond || redelivery > 3600 * kSecond)) {
    return std::unexpected(parsed.invalid("redis-redelivery", "a time from 1s to 1h, or 0"));
  }
  config.redis_redelivery = redelivery;
  return read_web_origins(parsed, config);
}

}  // namespace capstan::node
