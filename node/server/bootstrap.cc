#include "node/server/bootstrap.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/util/trace.h"

namespace capstan::node {
namespace {

constexpr Micros kBootstrapRetry = 5 * kSecond;

// Opening the data directory reports the errors later.
std::optional<Identity> identity_at(const std::string& path) {
  const auto directory = open_directory(path, false);
  if (!directory) return std::nullopt;
  Result<Identity> identity = load_identity(**directory);
  if (!identity || !identity->member) return std::nullopt;
  return *std::move(identity);
}

std::optional<BootstrapRecord> bootstrap_at(const std::string& path, const Identity& identity) {
  const auto directory = open_directory(path, false);
  if (!directory) return std::nullopt;
  Result<BootstrapRecord> record = load_bootstrap_record(**directory);
  if (!record && record.error().code != ErrorCode::kNotFound) {
    trace(Level::kWarn, "bootstrap_unreadable", record.error().context + "; rewriting the file");
  }
  if (!record || record->cluster != identity.cluster || record->self != identity.member) return {};
  return *std::move(record);
}

std::vector<std::string> sorted_member_names(const std::vector<ConfiguredMember>& members) {
  std::vector<std::string> names(members.size());
  std::ranges::transform(members, names.begin(), &ConfiguredMember::name);
  std::ranges::sort(names);
  return names;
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
                               flags.has("initial-advertise-peer-urls") ||
                               (flags.has("listen") && !any_address(config->listen_peer[0].host));
  if (config->cluster != identity->cluster) {
    for (const std::string& note : config->size_notes) std::erase(config->notes, note);
  }
  return config;
}

Bootstrap::Bootstrap(ServeConfig& config)
    : path_(config.data_dir),
      listed_(config.members),
      address_(std::ranges::find(listed_, config.name, &ConfiguredMember::name)->peer),
      announces_(config.mode == Mode::kAp && config.peer_address_given) {
  record_.address = address_;
  record_.joined = config.joins;
  const std::optional<Identity> identity = identity_at(path_);
  if (!identity || identity->name != config.name) return;

  bool differs = identity->token_hash != config.token_hash();
  config.stored_token_hash = identity->token_hash;
  if (std::optional<BootstrapRecord> record = bootstrap_at(path_, *identity)) {
    record_ = *std::move(record);
    dirty_ = !record_.accepted;
    differs = differs || config.joins != record_.joined ||
              (config.join_through.empty() &&
               sorted_member_names(listed_) != sorted_member_names(record_.members));
    restore(config);
  } else {
    knows_first_members_ = config.cluster == identity->cluster;
    record_.accepted = config.mode == Mode::kAp;
  }
  if (differs || !knows_first_members_) {
    trace(differs ? Level::kWarn : Level::kInfo, "bootstrap_ignored",
          "using the membership and token stored in " + path_ +
              "; --join, --witness and the --initial-cluster flags apply only to the first start");
  }
}

void Bootstrap::restore(ServeConfig& config) {
  const bool implied = !config.peer_address_given && address_.port == record_.address.port;
  const bool unchanged = record_.address.shortened(config.usual_peer_tls) == address_;
  if (implied || unchanged || any_address(address_.host)) address_ = record_.address;
  announces_ = address_ != record_.address;
  config.cluster = record_.cluster;
  config.self = record_.self;
  config.joins = record_.joined;
  config.members = record_.members;
  for (ConfiguredMember& member : config.members) {
    if (member.id == config.self) member.client_urls = config.advertise_client;
    // Until the cluster has formed, a restart can correct a mistyped address.
    const auto given = std::ranges::find(listed_, member.name, &ConfiguredMember::name);
    if (record_.accepted || given == listed_.end()) continue;
    member.peer = member.id == config.self ? address_ : given->peer;
    member.client_urls = given->client_urls;
  }
}

std::string Bootstrap::new_address() const {
  const bool is_fixed = address_.port != 0 || socket_path(address_.host);
  return announces_ && is_fixed && !any_address(address_.host) ? to_text(address_) : "";
}

void Bootstrap::begin(const Identity& identity, std::vector<ConfiguredMember> first_members) {
  record_.cluster = identity.cluster;
  record_.self = identity.member;
  record_.members = std::move(first_members);
  begun_ = true;
  if (!dirty_) return;
  start_write();
  write_.wait();
}

void Bootstrap::update(Progress progress, Micros now) {
  const auto set = [this](auto& field, const auto& value) {
    if (field == value) return;
    field = value;
    dirty_ = true;
  };
  if (progress.accepted) set(record_.accepted, true);
  if (progress.announced) set(record_.address, address_);
  set(record_.removed, progress.removed);
  if (write_.valid()) {
    if (write_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    if (const Status stored = write_.get(); !stored) {
      trace(Level::kWarn, "bootstrap_not_stored", stored.error().context + "; retrying");
      dirty_ = true;
      retry_at_ = now + kBootstrapRetry;
    }
  }
  if (begun_ && dirty_ && now >= retry_at_) start_write();
}

void Bootstrap::start_write() {
  dirty_ = false;
  write_ = std::async(std::launch::async, [path = path_, record = record_]() -> Status {
    const auto directory = open_directory(path, false);
    if (!directory) return std::unexpected(directory.error());
    return store_bootstrap_record(**directory, record);
  });
}

}  // namespace capstan::node
