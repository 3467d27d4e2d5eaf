#include "node/startup/restart_config.h"

#include <utility>

#include "core/storage/identity.h"

namespace capstan::node {
namespace {

// Opening the data directory reports the errors later.
std::optional<Identity> identity_at(const std::string& path) {
  const auto directory = open_directory(path, false);
  if (!directory) return std::nullopt;
  Result<Identity> identity = load_identity(**directory);
  if (!identity || !identity->member) return std::nullopt;
  return *std::move(identity);
}

}  // namespace

std::expected<ServeConfig, UsageError> restart_config(const Parsed& parsed) {
  const std::optional<Identity> identity = identity_at(
      parsed.has("data-dir") ? parsed.text("data-dir") : "./" + parsed.text("name") + ".capstan");
  if (!identity) return serve_config(parsed);
  Parsed flags = parsed;
  // The default name depends on whether there is a list.
  if (!flags.has("name") && !flags.has("join")) {
    flags.settings["name"] = {identity->name, Source::kFlag};
  }
  std::expected<ServeConfig, UsageError> config = serve_config(flags);
  if (!config) {
    for (const char* flag : {"initial-cluster", "join", "witness"}) flags.settings.erase(flag);
    flags.settings["initial-cluster-state"] = {"new", Source::kDefault};
    if (!flags.has("name")) flags.settings["name"] = {identity->name, Source::kFlag};
    std::expected<ServeConfig, UsageError> without = serve_config(flags);
    if (!without) return config;
    const bool needs_list =
        parsed.has("join") && (!flags.has("listen") || any_address(without->listen_peer[0].host));
    if (needs_list) return config;
    without->notes.push_back("note: the data directory exists, so this is ignored: " +
                             config.error().sentence);
    config = std::move(without);
  }
  config->peer_address_given = flags.has("initial-cluster") || flags.has("join") ||
                               flags.has("initial-advertise-peer-urls") || flags.has("advertise") ||
                               (flags.has("listen") && !any_address(config->listen_peer[0].host));
  if (config->cluster != identity->cluster) {
    for (const std::string& note : config->size_notes) std::erase(config->notes, note);
  }
  return config;
}

}  // namespace capstan::node
