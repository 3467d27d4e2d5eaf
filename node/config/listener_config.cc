#include "node/config/listener_config.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "core/util/limits.h"
#include "core/util/url.h"
#include "net/io/host_addresses.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"

namespace capstan::node {
namespace {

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

Scheme scheme_of(const Parsed& parsed, std::string_view port) {
  return {has_certificate(parsed, port), port};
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

// A name that is repeated has several URLs. Every node derives the same records from the same list.
Checked<std::vector<ConfiguredMember>> parse_initial_cluster(const std::string& text,
                                                             const Scheme& peers) {
  std::vector<ConfiguredMember> members;
  std::set<bool> schemes;
  for (const std::string& part : split(text, ',')) {
    const std::size_t equals = part.find('=');
    if (equals == std::string::npos) {
      return wrong("--initial-cluster: \"" + part + "\" is invalid; expected NAME=URL.");
    }
    const std::string name = part.substr(0, equals);
    Checked<Url> url = parse_url("initial-cluster", part.substr(equals + 1), peers);
    if (!url) return std::unexpected(url.error());
    schemes.insert(url->tls);
    auto member = std::ranges::find(members, name, &ConfiguredMember::name);
    if (member == members.end()) {
      member = members.insert(member, {.id = {}, .name = name, .peer = {}, .client_urls = {}});
    }
    std::vector<Url> urls = member->peer.list();
    urls.push_back(*std::move(url));
    member->peer = PeerUrls(std::move(urls));
  }
  if (schemes.size() == 1) {
    for (ConfiguredMember& member : members) member.peer = member.peer.shortened(*schemes.begin());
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
  std::vector<HostPort> addresses;
  for (const ConfiguredMember& member : members) {
    if (!valid_name(member.name)) return invalid_name(flag, member.name);
    if (!names.insert(member.name).second) {
      return wrong("--" + std::string(flag) + " names " + member.name +
                   " twice; member names must be unique.");
    }
    for (const Url& url : member.peer.urls(false)) {
      const auto same = [&](const HostPort& other) { return same_address(url, other); };
      if (std::ranges::any_of(addresses, same)) {
        return wrong("--" + std::string(flag) + " lists " +
                     address_text({url.host, url.port + client_offset}) + " twice" +
                     spelling_note(written) + "; member addresses must be unique.");
      }
      addresses.push_back(url);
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
                                         const HostPort& listen, const Scheme& clients) {
  if (!valid_name(name)) return invalid_name("name", name);
  if (any_address(listen.host)) {
    return wrong("--listen=" + to_text(listen) +
                 " is a wildcard address. To join a cluster, specify an address that the other "
                 "members can reach. If this node is an initial member, correct --name or --join.");
  }
  config.joins = true;
  for (const ConfiguredMember& member : config.members) {
    config.join_through.push_back({member.peer.host, member.peer.port - 1});
  }
  config.members = {{.id = {},
                     .name = name,
                     .peer = {listen.host, listen.port + 1},
                     .client_urls = {clients.text() + to_text(listen)}}};
  return &config.members.front();
}

// Which member of the list --listen and --name mean. They must mean the same one.
Checked<const ConfiguredMember*> self_in_join(ServeConfig& config, const Parsed& parsed,
                                              const std::optional<HostPort>& listen) {
  const std::string flag = parsed.has("advertise") ? "--advertise" : "--listen";
  const ConfiguredMember* by_address = nullptr;
  if (listen) {
    const HostPort peer{listen->host, listen->port + 1};
    for (const ConfiguredMember& member : config.members) {
      const bool exact = by_address != nullptr && same_address(by_address->peer, peer);
      if (!exact && normal(member.peer) == normal(peer)) by_address = &member;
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
      return joining(config, name, *listen, scheme_of(parsed, kClientPort));
    }
    if (by_name == nullptr) {
      return wrong("--name=" + name + " is not in --join, which lists " + names_of(config.members) +
                   "; add " + name + "=HOST:PORT on every node. To join an existing cluster, " +
                   "specify this host's address in --listen.");
    }
    if (by_address != nullptr && by_address != by_name) {
      return wrong(flag + " is " + by_address->name + "'s address in --join, but --name is " +
                   name + "; correct one of them.");
    }
    return by_name;
  }
  if (by_address != nullptr) return by_address;
  if (config.members.size() == 1) return &config.members.front();
  if (listen) {
    return wrong(flag + '=' + to_text(*listen) +
                 " is not in --join. Add it on every node, or select a listed member with --name. "
                 "To join an existing cluster, specify a new --name.");
  }
  return wrong("cannot determine which member of --join this node is. Specify --name=" +
               config.members.front().name + " or --listen=HOST:PORT.");
}

// The address of a single node that has neither --advertise nor --join.
HostPort derived_address(const HostPort& listen) {
  if (!any_address(listen.host)) return listen;
  return {net::primary_address(listen.host.contains(':')).value_or("127.0.0.1"), listen.port};
}

Checked<HostPort> advertised_address(const Parsed& parsed, const HostPort& listen) {
  Checked<HostPort> at = parse_address("advertise", parsed.text("advertise"), listen.port,
                                       scheme_of(parsed, kClientPort));
  if (at && (any_address(at->host) || at->port == 0 || at->port == 65535)) {
    return std::unexpected(
        parsed.invalid("advertise", "the address of one host, with a port from 1 to 65534"));
  }
  return at;
}

Checked<void> short_form(const Parsed& parsed, ServeConfig& config) {
  const Scheme clients = scheme_of(parsed, kClientPort);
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
  std::optional<HostPort> advertised;
  if (listen && parsed.has("advertise")) {
    Checked<HostPort> address = advertised_address(parsed, *listen);
    if (!address) return std::unexpected(address.error());
    advertised = *address;
  }
  if (parsed.has("join")) {
    const std::string text = parsed.text("join");
    Checked<std::vector<ConfiguredMember>> members = parse_join(text, clients);
    if (!members) return std::unexpected(members.error());
    config.members = std::move(*members);
    if (auto ok = check_members("join", text, config, -1); !ok) return ok;
  } else {
    const std::string name = parsed.has("name") ? parsed.text("name") : "n1";
    const HostPort own = advertised ? *advertised : derived_address(*listen);
    // Clients behind a published port rely on the loopback address.
    const bool keeps_loopback = !advertised && any_address(listen->host);
    const HostPort for_clients = keeps_loopback ? HostPort{"127.0.0.1", own.port} : own;
    config.members = {{.id = {},
                       .name = name,
                       .peer = {own.host, own.port == 0 ? 0 : own.port + 1},
                       .client_urls = {clients.text() + to_text(for_clients)}}};
    if (!valid_name(name)) return invalid_name("name", name);
  }
  Checked<const ConfiguredMember*> self =
      self_in_join(config, parsed, advertised ? advertised : listen);
  if (!self) return std::unexpected(self.error());
  config.name = (*self)->name;
  const HostPort own{(*self)->peer.host, (*self)->peer.port == 0 ? 0 : (*self)->peer.port - 1};
  if (!listen) listen = own;
  if (listen->port == 65535)
    return wrong(
        "--listen: port 65535 is too high, because peers use the next port; the maximum is 65534.");
  if (advertised && normal(*advertised) != normal(own)) {
    return wrong("--advertise is " + to_text(*advertised) + ", but --join has " + config.name +
                 " at " + to_text(own) + "; correct one of them. To join an existing cluster, " +
                 "specify a new --name.");
  }
  if (!advertised && listen->port != own.port) {
    return wrong("--listen has port " + std::to_string(listen->port) + ", but --join has " +
                 config.name + " at " + to_text(own) + "; correct one of them.");
  }
  config.has_join_list = parsed.has("join");
  config.usual_peer_tls = has_certificate(parsed, kPeerPort);
  config.listen_client = {{*listen, clients.tls}};
  config.listen_peer = {
      {{listen->host, listen->port == 0 ? 0 : listen->port + 1}, config.usual_peer_tls}};
  config.advertise_client = (*self)->client_urls;
  return {};
}

// ---- etcd's form --------------------------------------------------------------------------------

bool has_scheme(const std::vector<Url>& urls, bool tls) {
  return std::ranges::count(urls, tls, &Url::tls) > 0;
}

// A plaintext URL needs a plaintext listener to match it.
Checked<void> check_plaintext(std::string_view flag, const std::vector<Url>& urls,
                              const std::vector<Url>& listeners, const Scheme& scheme) {
  const auto plain = std::ranges::find(urls, false, &Url::tls);
  if (plain == urls.end() || has_scheme(listeners, false)) return {};
  return plaintext_error(flag, url_text(*plain), scheme);
}

// A node advertises its listen URLs by default.
Checked<std::vector<Url>> advertised_urls(const Parsed& parsed, const std::string& flag,
                                          const Scheme& scheme, const std::vector<Url>& listeners) {
  if (!parsed.has(flag)) return listeners;
  Checked<std::vector<Url>> urls = parse_urls(flag, parsed, scheme);
  if (!urls) return urls;
  const Checked<void> matches = check_plaintext(flag, *urls, listeners, scheme);
  return matches ? urls : std::unexpected(matches.error());
}

Checked<void> long_form(const Parsed& parsed, ServeConfig& config) {
  const Scheme client_urls = scheme_of(parsed, kClientPort),
               peer_urls = scheme_of(parsed, kPeerPort);
  auto clients = parse_urls("listen-client-urls", parsed, client_urls);
  if (!clients) return std::unexpected(clients.error());
  auto peers = parse_urls("listen-peer-urls", parsed, peer_urls);
  if (!peers) return std::unexpected(peers.error());
  config.listen_client = std::move(*clients);
  config.listen_peer = std::move(*peers);

  const auto to_clients =
      advertised_urls(parsed, "advertise-client-urls", client_urls, config.listen_client);
  if (!to_clients) return std::unexpected(to_clients.error());
  for (const Url& url : *to_clients) config.advertise_client.push_back(url_text(url));
  const auto to_peers =
      advertised_urls(parsed, "initial-advertise-peer-urls", peer_urls, config.listen_peer);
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
    const PeerUrls own(advertises_peer ? *to_peers : std::vector<Url>{to_peers->front()});
    config.usual_peer_tls = !has_scheme(own.list(), false);
    config.members = {{.id = {},
                       .name = config.name,
                       .peer = own.shortened(config.usual_peer_tls),
                       .client_urls = {}}};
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
  std::vector<Url> own;
  for (const std::string& part : split(list, ',')) {
    const Url url =
        parse_url("initial-cluster", part.substr(part.find('=') + 1), peer_urls).value();
    if (auto ok = check_plaintext("initial-cluster", {url}, config.listen_peer, peer_urls); !ok)
      return ok;
    if (part.starts_with(config.name + '=')) own.push_back(url);
  }
  config.usual_peer_tls = !has_scheme(own, false);
  for (const Url& listed : own) {
    const auto same = [&](const Url& url) {
      return url.tls == listed.tls && normal(url) == normal(listed);
    };
    if (std::ranges::any_of(*to_peers, same)) continue;
    return wrong("--initial-cluster has " + config.name + " at " + url_text(listed) + ", but " +
                 (advertises_peer ? "--initial-advertise-peer-urls" : "--listen-peer-urls") +
                 " is " + separated_by(",", *to_peers, url_text) + "; the two must match.");
  }
  return {};
}

// ---- Both forms ---------------------------------------------------------------------------------

struct ListenerFlag {
  std::string_view name;
  const std::vector<Url>& urls;
};

// Only a client or HTTP listener can serve one address with and without TLS.
Checked<void> check_distinct(const ServeConfig& config) {
  const ListenerFlag flags[] = {{"listen-client-urls", config.listen_client},
                                {"listen-client-http-urls", config.listen_client_http},
                                {"listen-metrics-urls", config.listen_metrics},
                                {"listen-peer-urls", config.listen_peer}};
  std::vector<std::pair<std::string_view, Url>> taken;
  for (const auto& [name, urls] : flags) {
    const bool is_peer = &urls == &config.listen_peer;
    for (const Url& url : urls) {
      if (url.port == 0 && !socket_path(url.host)) continue;
      for (const auto& [owner, other] : taken) {
        if (!same_address(url, other) || (owner == name && !is_peer)) continue;
        const std::string address = address_text(url), flag = "--" + std::string(name);
        if (owner == name) {
          return wrong(flag + " lists " + address + " with and without TLS; use two ports.");
        }
        return wrong((is_peer ? "clients and peers" : "--" + std::string(owner) + " and " + flag) +
                     " cannot share " + address + "; use a different port in " + flag + ".");
      }
      taken.emplace_back(name, url);
    }
  }
  return {};
}

// A certificate that no listener uses would give a false sense of security.
Checked<void> check_certificates_used(const Parsed& parsed, const ServeConfig& config) {
  const Scheme clients = scheme_of(parsed, kClientPort), peers = scheme_of(parsed, kPeerPort);
  if (clients.tls && !has_scheme(config.listen_client, true) &&
      !has_scheme(config.listen_client_http, true) && !has_scheme(config.listen_metrics, true)) {
    return plaintext_error("listen-client-urls", url_text(config.listen_client.front()), clients);
  }
  if (peers.tls && !has_scheme(config.listen_peer, true)) {
    return plaintext_error("listen-peer-urls", url_text(config.listen_peer.front()), peers);
  }
  return {};
}

Checked<void> check_url_lists(const ServeConfig& config) {
  for (const ConfiguredMember& member : config.members) {
    if (member.peer.list().empty()) continue;
    if (to_text(member.peer).size() > kPeerAddressMax) {
      return wrong("the peer URLs of " + member.name + " exceed " +
                   std::to_string(kPeerAddressMax) + " bytes; list fewer or shorter URLs.");
    }
    if (config.max_cluster_version < ClusterVersion::k2) {
      return wrong(
          "--max-cluster-version=1 allows one peer URL per member, all http or all https; " +
          member.name + " has " + to_text(member.peer) + ".");
    }
  }
  return {};
}

}  // namespace

Checked<void> read_listeners(const Parsed& parsed, ServeConfig& config) {
  for (const std::string_view port : {kClientPort, kPeerPort}) {
    if (auto ok = check_tls_flags(parsed, port); !ok) return ok;
  }
  if (parsed.has("advertise") && !parsed.has("listen")) {
    return wrong("--advertise requires --listen, such as --listen=0.0.0.0.");
  }
  const bool is_short = parsed.has("listen") || parsed.has("join");
  if (auto ok = is_short ? short_form(parsed, config) : long_form(parsed, config); !ok) return ok;
  for (const auto& [flag, urls] : {std::pair{"listen-client-http-urls", &config.listen_client_http},
                                   std::pair{"listen-metrics-urls", &config.listen_metrics}}) {
    if (parsed.text(flag).empty()) continue;
    Checked<std::vector<Url>> given = parse_urls(flag, parsed, scheme_of(parsed, kClientPort));
    if (!given) return std::unexpected(given.error());
    *urls = *std::move(given);
  }
  if (auto ok = check_distinct(config); !ok) return ok;
  if (auto ok = check_certificates_used(parsed, config); !ok) return ok;
  config.authenticates_peers =
      !parsed.text("peer-trusted-ca-file").empty() && !has_scheme(config.listen_peer, false);
  return check_url_lists(config);
}

std::vector<net::DoorAddress> door_addresses(const ServeConfig& config) {
  using net::Service, net::TlsUse;
  std::vector<net::DoorAddress> all;
  const auto add = [&all](const std::vector<Url>& urls, Service service) {
    for (const Url& url : urls) {
      const auto twin = std::ranges::find_if(all, [&](const net::DoorAddress& other) {
        return (url.port != 0 || socket_path(url.host)) &&
               same_address(url, {other.host, other.port});
      });
      if (twin != all.end()) {
        twin->tls = TlsUse::kOptional;
      } else {
        all.push_back({url.host, static_cast<std::uint16_t>(url.port), service,
                       url.tls ? TlsUse::kRequired : TlsUse::kOff});
      }
    }
  };
  add(config.listen_client, config.listen_client_http.empty() ? Service::kAll : Service::kRpc);
  add(config.listen_client_http, Service::kHttp);
  add(config.listen_metrics, Service::kMetrics);
  return all;
}

net::PeerOptions peer_connection_options(const ServeConfig& config) {
  net::PeerOptions options;
  options.mode = config.mode;
  options.token_hash = config.token_hash();
  options.listen = net::listen_addresses(config.listen_peer);
  options.tls = config.peer_tls;
  options.usually_plaintext = !config.usual_peer_tls;
  // A link carries messages in both directions, so dialling in plaintext would admit anyone.
  options.tls_only = !has_scheme(config.listen_peer, false);
  options.verifies_hosts = config.verifies_peer_hosts;
  options.zone = config.zone;
  return options;
}

}  // namespace capstan::node
