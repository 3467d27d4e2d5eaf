#include "node/config/serve_config.h"

#include <algorithm>
#include <set>

#include "core/util/hash.h"
#include "core/util/limits.h"
#include "node/config/options_clients.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"

namespace capstan::node {
namespace {

constexpr int kDefaultClientPort = 2379;

bool valid_name(std::string_view name) {
  return !name.empty() && name.size() <= 64 && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
  });
}

std::unexpected<UsageError> invalid_name(std::string_view flag, const std::string& name) {
  return wrong(
      "--" + std::string(flag) + ": \"" + name +
      "\" is not a valid member name; use 1 to 64 letters, digits, hyphens, underscores or dots.");
}

std::string names_of(const std::vector<ConfiguredMember>& members) {
  return separated_by(", ", members, &ConfiguredMember::name);
}

// ---- The list of members ------------------------------------------------------------------------

Checked<std::vector<ConfiguredMember>> parse_join(const std::string& text, const Scheme& clients) {
  std::vector<ConfiguredMember> members;
  for (const std::string& part : split(text, ',')) {
    const std::size_t equals = part.find('=');
    const std::string address = equals == std::string::npos ? part : part.substr(equals + 1);
    ConfiguredMember member;
    member.name = equals == std::string::npos ? "n" + std::to_string(members.size() + 1)
                                              : part.substr(0, equals);
    Checked<HostPort> client = parse_address("join", address, kDefaultClientPort, clients);
    if (!client) return std::unexpected(client.error());
    if (client->port == 0 || client->port == 65535) {
      return wrong("--join: \"" + part + "\" requires a client port from 1 to 65534.");
    }
    member.client_urls = {clients.text() + to_text(*client)};
    member.peer = {client->host, client->port + 1};
    members.push_back(std::move(member));
  }
  return members;
}

Checked<std::vector<ConfiguredMember>> parse_initial_cluster(const std::string& text,
                                                             const Scheme& peers) {
  std::vector<ConfiguredMember> members;
  for (const std::string& part : split(text, ',')) {
    const std::size_t equals = part.find('=');
    if (equals == std::string::npos) {
      return wrong("--initial-cluster: \"" + part + "\" is invalid; expected NAME=URL.");
    }
    Checked<HostPort> peer = parse_url("initial-cluster", part.substr(equals + 1), peers);
    if (!peer) return std::unexpected(peer.error());
    members.push_back({.id = {}, .name = part.substr(0, equals), .peer = *peer, .client_urls = {}});
  }
  return members;
}

// Nobody twice, no address twice, no name that cannot be said on a command line.
Checked<void> check_members(std::string_view flag, const std::string& written,
                            const ServeConfig& config, int client_offset) {
  const std::vector<ConfiguredMember>& members = config.members;
  const std::size_t members_max = config.mode == Mode::kAp ? kApMembersMax : kMembersMax;
  if (members.empty())
    return wrong("--" + std::string(flag) + " is empty; list at least one member.");
  if (members.size() > members_max) {
    return wrong("--" + std::string(flag) + " names " + std::to_string(members.size()) +
                 " members; at most " + std::to_string(members_max) + " are supported.");
  }
  std::set<std::string> names;
  std::set<HostPort> addresses;
  for (const ConfiguredMember& member : members) {
    if (!valid_name(member.name)) return invalid_name(flag, member.name);
    if (!names.insert(member.name).second) {
      return wrong("--" + std::string(flag) + " names " + member.name +
                   " twice; member names must be unique.");
    }
    if (!addresses.insert(normal(member.peer)).second) {
      HostPort shown = normal(member.peer);
      shown.port += client_offset;
      return wrong("--" + std::string(flag) + " lists " + to_text(shown) + " twice" +
                   spelling_note(written) + "; member addresses must be unique.");
    }
  }
  return {};
}

const ConfiguredMember* find_name(const ServeConfig& config, std::string_view name) {
  const auto it = std::ranges::find(config.members, name, &ConfiguredMember::name);
  return it == config.members.end() ? nullptr : &*it;
}

// ---- Short form ---------------------------------------------------------------------------------

// The list is of other nodes, which are to add this one.
Checked<const ConfiguredMember*> joining(ServeConfig& config, const std::string& name,
                                         const HostPort& listen) {
  if (!valid_name(name)) return invalid_name("name", name);
  if (any_address(listen.host)) {
    return wrong("--listen=" + to_text(listen) +
                 " is a wildcard address. To join a cluster, specify an address that the other "
                 "members can reach.");
  }
  config.joins = true;
  for (const ConfiguredMember& member : config.members) {
    config.join_through.push_back({member.peer.host, member.peer.port - 1});
  }
  config.members = {
      {.id = {},
       .name = name,
       .peer = {listen.host, listen.port + 1},
       .client_urls = {(config.client_tls ? "https://" : "http://") + to_text(listen)}}};
  return &config.members.front();
}

// Which member of the list --listen and --name mean. They must mean the same one.
Checked<const ConfiguredMember*> self_in_join(ServeConfig& config, const Parsed& parsed,
                                              const std::optional<HostPort>& listen) {
  const ConfiguredMember* by_address = nullptr;
  if (listen) {
    const HostPort peer = normal({listen->host, listen->port + 1});
    for (const ConfiguredMember& member : config.members) {
      if (normal(member.peer) == peer) by_address = &member;
    }
  }
  if (parsed.has("name")) {
    const std::string name = parsed.text("name");
    const ConfiguredMember* by_name = find_name(config, name);
    if (by_name == nullptr && by_address != nullptr) {
      return wrong("--join gives " + to_text(*listen) + " the name " + by_address->name + ", not " +
                   name + "; write " + name + "=" + to_text(*listen) + " in --join on every node.");
    }
    if (by_name == nullptr && listen && listen->port != 0) {
      return joining(config, name, *listen);
    }
    if (by_name == nullptr) {
      return wrong("--name=" + name + " is not in --join, which lists " + names_of(config.members) +
                   "; add " + name + "=HOST:PORT on every node.");
    }
    if (by_address != nullptr && by_address != by_name) {
      return wrong("--listen is " + by_address->name + "'s address in --join, but --name is " +
                   name + "; correct one of them.");
    }
    return by_name;
  }
  if (by_address != nullptr) return by_address;
  if (config.members.size() == 1) return &config.members.front();
  if (listen) {
    return wrong("--listen=" + to_text(*listen) +
                 " is not in --join. Add it on every node, or select a listed member with --name. "
                 "To join an existing cluster, specify a new --name.");
  }
  return wrong("cannot determine which member of --join this node is. Specify --name=" +
               config.members.front().name + " or --listen=HOST:PORT.");
}

Scheme client_scheme(const ServeConfig& config) {
  return {config.client_tls != nullptr, kClientPort};
}
Scheme peer_scheme(const ServeConfig& config) { return {config.peer_tls != nullptr, kPeerPort}; }

Checked<void> short_form(const Parsed& parsed, ServeConfig& config) {
  const Scheme clients = client_scheme(config);
  for (const char* flag : {"listen-client-urls", "advertise-client-urls", "listen-peer-urls",
                           "initial-advertise-peer-urls", "initial-cluster"}) {
    if (parsed.source(flag) == Source::kFlag) {
      return wrong("--" + std::string(flag) + " cannot be combined with --listen or --join.");
    }
  }
  std::optional<HostPort> listen;
  if (parsed.has("listen")) {
    Checked<HostPort> address =
        parse_address("listen", parsed.text("listen"), kDefaultClientPort, clients);
    if (!address) return std::unexpected(address.error());
    listen = *address;
  }
  if (parsed.has("join")) {
    const std::string text = parsed.text("join");
    Checked<std::vector<ConfiguredMember>> members = parse_join(text, clients);
    if (!members) return std::unexpected(members.error());
    config.members = std::move(*members);
    if (auto ok = check_members("join", text, config, -1); !ok) return ok;
  } else {
    const std::string name = parsed.has("name") ? parsed.text("name") : "n1";
    const HostPort own = any_address(listen->host) ? HostPort{"127.0.0.1", listen->port} : *listen;
    config.members = {{.id = {},
                       .name = name,
                       .peer = {own.host, own.port == 0 ? 0 : own.port + 1},
                       .client_urls = {clients.text() + to_text(own)}}};
    if (!valid_name(name)) return invalid_name("name", name);
  }
  Checked<const ConfiguredMember*> self = self_in_join(config, parsed, listen);
  if (!self) return std::unexpected(self.error());
  config.name = (*self)->name;
  const HostPort own{(*self)->peer.host, (*self)->peer.port == 0 ? 0 : (*self)->peer.port - 1};
  if (!listen) listen = own;
  if (listen->port == 65535)
    return wrong(
        "--listen: port 65535 is too high, because peers use the next port; the maximum is 65534.");
  if (listen->port != own.port) {
    return wrong("--listen has port " + std::to_string(listen->port) + ", but --join has " +
                 config.name + " at " + to_text(own) + "; correct one of them.");
  }
  config.listen_client = {*listen};
  config.listen_peer = {{listen->host, listen->port == 0 ? 0 : listen->port + 1}};
  config.advertise_client = (*self)->client_urls;
  return {};
}

// ---- etcd's form --------------------------------------------------------------------------------

Checked<void> long_form(const Parsed& parsed, ServeConfig& config) {
  const Scheme client_urls = client_scheme(config), peer_urls = peer_scheme(config);
  auto clients = parse_urls("listen-client-urls", parsed, client_urls);
  if (!clients) return std::unexpected(clients.error());
  auto peers = parse_urls("listen-peer-urls", parsed, peer_urls);
  if (!peers) return std::unexpected(peers.error());
  config.listen_client = std::move(*clients);
  config.listen_peer = std::move(*peers);
  for (const HostPort& client : config.listen_client) {
    for (const HostPort& peer : config.listen_peer) {
      if (client.port != 0 && normal(client) == normal(peer)) {
        return wrong("clients and peers cannot share " + to_text(normal(client)) +
                     "; use a different port in --listen-peer-urls.");
      }
    }
  }

  // A node advertises its listen URLs by default.
  const auto advertised = [&](const char* flag, const Scheme& scheme, const auto& listen) {
    return parsed.has(flag) ? parse_urls(flag, parsed, scheme) : listen;
  };
  const auto to_clients = advertised("advertise-client-urls", client_urls, config.listen_client);
  if (!to_clients) return std::unexpected(to_clients.error());
  for (const HostPort& url : *to_clients) {
    config.advertise_client.push_back(client_urls.text() + to_text(url));
  }
  const auto to_peers = advertised("initial-advertise-peer-urls", peer_urls, config.listen_peer);
  if (!to_peers) return std::unexpected(to_peers.error());
  const bool advertises_peer = parsed.has("initial-advertise-peer-urls");

  const std::string list = parsed.text("initial-cluster");
  config.name = parsed.has("name") ? parsed.text("name") : list.empty() ? "n1" : "default";
  if (list.empty()) {
    if (!valid_name(config.name)) return invalid_name("name", config.name);
    if (config.joins) {
      return wrong(
          "--initial-cluster-state=existing requires --initial-cluster, listing the current "
          "members and this node.");
    }
    config.members = {
        {.id = {}, .name = config.name, .peer = to_peers->front(), .client_urls = {}}};
    return {};
  }
  Checked<std::vector<ConfiguredMember>> members = parse_initial_cluster(list, peer_urls);
  if (!members) return std::unexpected(members.error());
  config.members = std::move(*members);
  if (auto ok = check_members("initial-cluster", list, config, 0); !ok) return ok;
  const ConfiguredMember* self = find_name(config, config.name);
  if (self == nullptr) {
    return wrong("--name=" + config.name + " is not in --initial-cluster, which lists " +
                 names_of(config.members) + ".");
  }
  const auto same = [&](const HostPort& url) { return normal(url) == normal(self->peer); };
  if (std::ranges::none_of(*to_peers, same)) {
    return wrong("--initial-cluster has " + config.name + " at " + peer_urls.text() +
                 to_text(self->peer) + ", but " +
                 (advertises_peer ? "--initial-advertise-peer-urls" : "--listen-peer-urls") +
                 " is " + peer_urls.text() + to_text(to_peers->front()) + "; the two must match.");
  }
  return {};
}

// ---- The rest -----------------------------------------------------------------------------------

Checked<void> read_choices(const Parsed& parsed, ServeConfig& config) {
  Checked<void> valid;  // holds the first error
  const auto choice = [&](const char* flag,
                          std::vector<std::string_view> allowed) -> std::ptrdiff_t {
    const auto found = std::ranges::find(allowed, parsed.text(flag));
    if (found != allowed.end()) return found - allowed.begin();
    const std::string last(allowed.back());
    allowed.pop_back();
    if (valid)
      valid = std::unexpected(parsed.invalid(flag, separated_by(", ", allowed) + " or " + last));
    return 0;
  };

  if (!parsed.has("mode")) {
    return wrong(
        "--mode is required. Use --mode=cp for linearizability, as in etcd, or --mode=ap to stay "
        "writable during a partition.");
  }
  config.mode = choice("mode", {"cp", "ap"}) == 0 ? Mode::kCp : Mode::kAp;
  config.durability = static_cast<Durability>(choice("durability", {"sync", "interval", "none"}));
  config.log_level =
      static_cast<Level>(choice("log-level", {"debug", "info", "warn", "error", "off"}));
  config.log_format =
      choice("log-format", {"text", "json"}) == 0 ? TraceFormat::kText : TraceFormat::kJson;
  config.joins = choice("initial-cluster-state", {"new", "existing"}) == 1;
  return valid;
}

Checked<void> read_auto_compaction(const Parsed& parsed, ServeConfig& config) {
  constexpr Micros kHour = 3600 * kSecond;
  const std::string mode = parsed.text("auto-compaction-mode");
  const std::string retention(trim_whitespace(parsed.text("auto-compaction-retention")));
  const std::string flag = "--auto-compaction-retention=" + retention;
  if (mode != "periodic" && mode != "revision") {
    return std::unexpected(parsed.invalid("auto-compaction-mode", "periodic or revision"));
  }
  const bool by_revision = mode == "revision";
  const std::optional<std::int64_t> number = parse_duration(retention, by_revision ? 1 : kHour);
  const bool digits = retention.find_first_not_of("0123456789") == std::string::npos;
  if (!number || *number < 0 || (by_revision && !digits)) {
    return std::unexpected(parsed.invalid(
        "auto-compaction-retention",
        by_revision ? "a number of revisions below 9e18, or 0 to keep all"
                    : "a duration from 1s to 100000000d such as 1h30m, or 0 to keep all"));
  }
  if (*number > 0 && config.mode == Mode::kAp) {
    config.notes.push_back("note: " + flag + " applies to CP keyspaces. AP data has no history.");
  }
  if (by_revision) {
    config.auto_compaction.keep_revisions = static_cast<std::uint64_t>(*number);
  } else if (*number > 0 && *number < kSecond) {
    return wrong(flag + " is too short; the minimum is 1s.");
  } else {
    config.auto_compaction.keep_for = *number;
  }
  return {};
}

Checked<void> read_numbers(const Parsed& parsed, ServeConfig& config) {
  config.heartbeat_interval = parsed.micros("heartbeat-interval");
  config.election_timeout = parsed.micros("election-timeout");
  const auto ms = [](Micros t) { return std::to_string(t / kMillisecond) + " ms"; };
  if (config.heartbeat_interval < kTick) {
    return wrong("--heartbeat-interval=" + ms(config.heartbeat_interval) +
                 " is too short; the minimum is 10 ms.");
  }
  if (config.election_timeout < 5 * config.heartbeat_interval) {
    return wrong("--election-timeout=" + ms(config.election_timeout) +
                 " is less than 5 heartbeats of " + ms(config.heartbeat_interval) +
                 ", so a late heartbeat could trigger an election. Raise it to " +
                 ms(5 * config.heartbeat_interval) + " or lower --heartbeat-interval.");
  }
  if (config.election_timeout > 50 * kSecond) {
    return wrong("--election-timeout=" + ms(config.election_timeout) +
                 " is too long; the maximum is 50000 ms.");
  }
  config.max_clock_offset = parsed.micros("max-clock-offset");
  if (config.max_clock_offset < 100 * kMillisecond || config.max_clock_offset > 3600 * kSecond) {
    return std::unexpected(parsed.invalid("max-clock-offset", "a duration from 100ms to 1h"));
  }
  config.scrub_interval = parsed.micros("scrub-interval");
  config.record = parsed.on("record");
  config.record_bytes = static_cast<std::uint64_t>(parsed.number("record-bytes"));
  config.wal_segment_bytes = static_cast<std::size_t>(parsed.number("wal-segment-bytes"));
  const std::string segment = "--wal-segment-bytes=" + parsed.text("wal-segment-bytes");
  if (config.wal_segment_bytes < kWalSegmentBytesMin) {
    return wrong(segment + " is too small; the minimum is 1 MiB.");
  }
  if (config.wal_segment_bytes % 4096 != 0) return wrong(segment + " is not a multiple of 4096.");
  if (config.wal_segment_bytes > (std::size_t{1} << 30)) {
    return wrong(segment + " is too large; the maximum is 1 GiB.");
  }
  if (parsed.has("free-bytes-min")) {
    config.free_bytes_min = static_cast<std::uint64_t>(parsed.number("free-bytes-min"));
  }
  config.quota_bytes = static_cast<std::uint64_t>(parsed.number("quota-backend-bytes"));
  if (config.quota_bytes > 0 && config.mode == Mode::kAp) {
    config.notes.push_back(
        "note: --quota-backend-bytes applies to CP keyspaces. Use --quota-ap-bytes for AP data.");
  }
  config.ap_quota_bytes = static_cast<std::uint64_t>(parsed.number("quota-ap-bytes"));
  if (parsed.has("max-cluster-version")) {
    const std::int64_t version = parsed.number("max-cluster-version");
    const int newest = number_of(ClusterVersion::kNewest);
    if (version < 1 || version > newest) {
      return std::unexpected(
          parsed.invalid("max-cluster-version", "a version from 1 to " + std::to_string(newest)));
    }
    config.max_cluster_version = static_cast<ClusterVersion>(version);
  }
  if (parsed.text("auth-token") != "simple") {
    return wrong("--auth-token=" + parsed.text("auth-token") +
                 " is not supported; expected simple. The cluster signs tokens with its own key.");
  }
  const std::int64_t ttl = parsed.number("auth-token-ttl");
  if (ttl <= 0 || ttl > 366 * 24 * 3600) {
    return wrong("--auth-token-ttl=" + parsed.text("auth-token-ttl") +
                 " is out of range; expected a duration from 1s to 366d.");
  }
  config.token_ttl = ttl * kSecond;
  config.authenticates_peers = parsed.has("peer-trusted-ca-file");
  config.users_by_certificate = parsed.on("client-cert-auth");
  config.lab = parsed.on("lab");
  config.lab_token = parsed.text("lab-token");
  if (parsed.source("lab-token") == Source::kFlag && !config.lab) {
    return wrong("--lab-token requires --lab.");
  }
  for (const std::string& one : split(parsed.text("beside"), ',')) {
    if (one.starts_with("https://")) {
      return wrong("--beside: " + one + " is not supported; expected a plaintext address.");
    }
    auto at = parse_address("beside", one, kDefaultClientPort, {false, kClientPort});
    if (!at) return std::unexpected(at.error());
    config.beside.push_back(std::move(*at));
  }
  return read_auto_compaction(parsed, config);
}

Checked<void> read_witness(const Parsed& parsed, ServeConfig& config) {
  if (!parsed.has("witness")) return {};
  const std::string name = parsed.text("witness");
  const std::string flag = "--witness=" + name;
  if (config.mode == Mode::kAp) {
    return wrong(flag + " requires --mode=cp. AP mode has no elections.");
  }
  const auto it = std::ranges::find(config.members, name, &ConfiguredMember::name);
  if (it == config.members.end()) {
    return wrong(flag + " is not a member; expected one of " + names_of(config.members) + ".");
  }
  if (!config.joins && config.members.size() < 3) {
    return wrong(flag + " requires at least two other members that store data.");
  }
  it->witness = true;
  return {};
}

// To every other machine, localhost is that machine itself. On one machine a mixed list works.
void note_loopback(ServeConfig& config) {
  const auto loopback = [](const ConfiguredMember& member) {
    return normal(member.peer).host.starts_with("127.");
  };
  if (std::ranges::all_of(config.members, loopback)) return;
  for (const ConfiguredMember& member : config.members) {
    if (!loopback(member)) continue;
    config.notes.push_back("note: " + member.name + " is listed at " + to_text(member.peer) +
                           ", a loopback address. Unless all members run on one host, use an "
                           "address that the other members can reach.");
  }
}

void complete(const Parsed& parsed, ServeConfig& config) {
  config.token = parsed.text("initial-cluster-token");
  std::vector<std::string> names, places;
  for (ConfiguredMember& member : config.members) {
    member.id = member_id(config.token, member.name);
    // No name has a = in it.
    names.push_back(member.name + (member.witness ? "=witness" : ""));
    places.push_back(member.name + "=" + to_text(normal(member.peer)) +
                     (member.witness ? " (witness)" : ""));
    if (member.name == config.name) {
      config.self = member.id;
      member.client_urls = config.advertise_client;
    }
  }
  config.cluster = cluster_id(config.token, names);
  std::ranges::sort(places);
  config.list_text = separated_by(",", places);
  config.data_dir =
      parsed.has("data-dir") ? parsed.text("data-dir") : "./" + config.name + ".capstan";
  if (config.joins) {
    config.self = {};
    config.cluster = {};
    return note_loopback(config);
  }
  if (config.mode == Mode::kCp && config.members.size() == 2) {
    config.notes.push_back(
        "note: 2 voters tolerate no failure, because a quorum requires both. Add a third member or "
        "a --witness to tolerate one failure.");
  }
  if (parsed.has("initial-cluster") && config.members.size() == 1) {
    config.notes.push_back(
        "note: --initial-cluster lists only this node, so data is not replicated. For a larger "
        "cluster, list all members on every node.");
  }
  note_loopback(config);
}

}  // namespace

std::uint64_t ServeConfig::token_hash() const {
  return stored_token_hash.value_or(xxh3(token, 0x746f6b656e));
}

MemberId member_id(std::string_view token, std::string_view name) {
  const std::uint64_t hash = xxh3(std::string(token) + '\0' + std::string(name), 0x6d656d626572);
  return {hash == 0 ? 1 : hash};
}

ClusterId cluster_id(std::string_view token, std::vector<std::string> names) {
  std::ranges::sort(names);
  std::string text{token};
  for (const std::string& name : names) text += '\0' + name;
  const std::uint64_t hash = xxh3(text, 0x636c7573746572);
  return {hash == 0 ? 1 : hash};
}

static Checked<ServeConfig> read_serve_config(const Parsed& parsed) {
  ServeConfig config;
  if (!parsed.words.empty()) {
    return wrong("serve accepts only flags; unexpected argument \"" + parsed.words.front() + "\".");
  }
  if (auto ok = read_choices(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_numbers(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_client_options(parsed, config); !ok) return std::unexpected(ok.error());
  auto client_tls = port_tls(parsed, kClientPort);
  if (!client_tls) return std::unexpected(client_tls.error());
  config.client_tls = std::move(*client_tls);
  auto peer_tls = port_tls(parsed, kPeerPort);
  if (!peer_tls) return std::unexpected(peer_tls.error());
  config.peer_tls = std::move(*peer_tls);
  const bool is_short = parsed.has("listen") || parsed.has("join");
  if (auto ok = is_short ? short_form(parsed, config) : long_form(parsed, config); !ok) {
    return std::unexpected(ok.error());
  }
  if (auto ok = read_witness(parsed, config); !ok) return std::unexpected(ok.error());
  complete(parsed, config);
  return config;
}

Checked<ServeConfig> serve_config(const Parsed& parsed) {
  Checked<ServeConfig> config = read_serve_config(parsed);
  if (!config) return wrong(parsed.with_sources(config.error().sentence));
  return config;
}

}  // namespace capstan::node
