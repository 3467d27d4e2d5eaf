#include "cli/reload.h"

#include <algorithm>
#include <string>
#include <vector>

#include "core/util/trace.h"
#include "node/config/etcd_flags.h"
#include "node/config/log_outputs.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"
#include "node/startup/restart_config.h"

namespace capstan::node {
namespace {

constexpr std::string_view kLive[] = {"log-level",           "log-format",     "log-outputs",
                                      "quota-backend-bytes", "quota-ap-bytes", "free-bytes-min"};

bool can_change(std::string_view name, const Parsed& running, const Parsed& next) {
  for (const std::string_view port : {kClientPort, kPeerPort}) {
    const bool keeps_tls = has_certificate(running, port) && has_certificate(next, port);
    if (keeps_tls && is_reloadable_tls_flag(name, port)) return true;
  }
  return std::ranges::find(kLive, name) != std::end(kLive);
}

}  // namespace

void reload(Args args, Parsed& running, Node& node) {
  const auto failed = [](const UsageError& error) {
    trace(Level::kError, "reload_failed", error.sentence + " The configuration is unchanged.");
  };
  auto next = parse_command("serve", args);
  if (!next) return failed(next.error());
  const auto config = restart_config(*next);
  if (!config) return failed(config.error());
  if (auto opened = open_log_outputs(*next); !opened) return failed(opened.error());

  std::vector<std::string> taken, kept;
  for (const Option& option : serve_options()) {
    const std::string name(option.name);
    if (running.text(name) == next->text(name)) continue;
    const bool live = can_change(name, running, *next);
    (live ? taken : kept).push_back(name);
    if (live) running.settings[name] = {next->text(name), next->source(name)};
  }
  node.follow(*config);
  set_trace_format(config->log_format);
  set_trace_level(config->log_level);
  trace(Level::kInfo, "reloaded",
        taken.empty() ? "no reloadable setting changed" : "applied: " + listed(taken));
  if (kept.empty()) return;
  trace(Level::kWarn, "needs_restart", "restart the node to apply " + listed(kept));
}

}  // namespace capstan::node
