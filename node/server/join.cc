#include "node/server/join.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "core/storage/base_walk.h"
#include "core/storage/data_dir.h"
#include "core/util/trace.h"
#include "net/http/json_api.h"
#include "net/peer/peer_ask.h"
#include "net/peer/peer_wait.h"
#include "node/admin/api_client.h"
#include "node/config/listener_config.h"
#include "node/config/terminal.h"
#include "node/server/founding_mode.h"
#include "node/server/probe_responder.h"

namespace capstan::node {
namespace {

constexpr Micros kPatience = 10 * kSecond;
constexpr Micros kAskPatience = 2 * kSecond;
constexpr Micros kRejoinPatience = 500 * kMillisecond;
constexpr std::string_view kFormOne =
    " To create a new cluster instead, list all members, including this node.";

bool is_self(const ServeConfig& config, const PeerUrls& peer) {
  const auto self = std::ranges::find(config.members, config.name, &ConfiguredMember::name);
  return self->peer.overlaps(peer);
}

std::optional<std::string> name_taken(const ServeConfig& config,
                                      const std::vector<ConfiguredMember>& members) {
  for (const ConfiguredMember& member : members) {
    if (member.name != config.name || is_self(config, member.peer)) continue;
    return "the cluster already has a member named " + config.name + " at " + to_text(member.peer) +
           "; give this node a unique --name";
  }
  return std::nullopt;
}

// What a member is was said when it was added.
std::optional<std::string> other_kind(const ServeConfig& config,
                                      const std::vector<ConfiguredMember>& members) {
  const auto flagged = std::ranges::find(config.members, true, &ConfiguredMember::witness);
  if (flagged == config.members.end() || !is_self(config, flagged->peer)) return std::nullopt;
  for (const ConfiguredMember& member : members) {
    if (!is_self(config, member.peer) || member.witness) continue;
    return "the cluster lists " + config.name +
           " as a data member. Start it without --witness, or remove it and add it again: capstan "
           "members add " +
           to_text(member.peer) + " --as-witness";
  }
  return std::nullopt;
}

// Before it is added: a member that nobody can speak with would stay.
std::optional<std::string> other_mode(const ServeConfig& config, Mode of_cluster) {
  if (of_cluster == config.mode) return std::nullopt;
  return config.name + " was started with --mode=" + std::string(to_text(config.mode)) +
         ", but the cluster uses --mode=" + std::string(to_text(of_cluster)) +
         ". All nodes must use the same --mode. To set the mode of a key prefix, use capstan "
         "keyspace create";
}

// The members as the cluster knows them. False: this node is not among them.
bool adopt(ServeConfig& config, ClusterId cluster, std::vector<ConfiguredMember> members) {
  for (ConfiguredMember& member : members) {
    if (!is_self(config, member.peer)) continue;
    member.name = config.name;
    member.client_urls = config.advertise_client;
    config.self = member.id;
  }
  if (!config.self) return false;
  config.cluster = cluster;
  config.members = std::move(members);
  return true;
}

// ---- By peer addresses --------------------------------------------------------------------------

std::vector<net::ListenAddress> peers_of(const ServeConfig& config) {
  std::vector<net::ListenAddress> at;
  for (const ConfiguredMember& member : config.members) {
    if (is_self(config, member.peer)) continue;
    const auto urls = net::listen_addresses(member.peer.urls(config.usual_peer_tls));
    at.insert(at.end(), urls.begin(), urls.end());
  }
  return at;
}

std::expected<net::WhoIsThere, std::string> ask(net::Loop& loop, const ServeConfig& config,
                                                std::vector<net::ListenAddress> at,
                                                net::PeerAsk::Rows rows = nullptr) {
  net::PeerOptions who = peer_connection_options(config);
  who.self = config.self;  // if it has been added
  std::expected<net::WhoIsThere, std::string> answer;
  const auto done = [&](auto said) {
    answer = std::move(said);
    loop.stop();
  };
  net::PeerAsk ask(loop, who, config.name, std::move(at),
                   config.joins ? kPatience : kRejoinPatience, done, std::move(rows));
  if (!config.joins) ask.ask_only_once();
  loop.run();
  return answer;
}

std::vector<ConfiguredMember> members_of(const net::WhoIsThere& answer) {
  std::vector<ConfiguredMember> members;
  for (const net::KnownMember& member : answer.members) {
    const std::optional<PeerUrls> peer = peer_urls_of(member.address);
    if (peer) members.push_back({member.id, member.name, *peer, {}, member.witness});
  }
  return members;
}

// A member answers a node of the other mode only if the default keyspace has switched.
std::expected<void, std::string> ask_founding_mode(net::Loop& loop, ServeConfig& config) {
  const auto answer = ask(loop, config, peers_of(config));
  if (!answer) return std::unexpected("cannot reach the peer port of a member: " + answer.error());
  config.mode = answer->founded_in;
  return {};
}

// Cluster and member IDs derive from the first member list. A member that lost its disk may have a
// newer list, so it takes its IDs from a running cluster that lists its name and address.
void rejoin_if_listed(net::Loop& loop, ServeConfig& config) {
  const auto answer = ask(loop, config, peers_of(config));
  if (!answer) return;
  std::vector<ConfiguredMember> members = members_of(*answer);
  const auto self = std::ranges::find_if(members, [&](const ConfiguredMember& member) {
    return is_self(config, member.peer) && (member.name == config.name || member.name.empty());
  });
  if (self == members.end() || name_taken(config, members) || other_kind(config, members)) return;
  config.mode = answer->founded_in;
  if (answer->cluster == config.cluster && self->id == config.self) return;
  config.joins = adopt(config, answer->cluster, std::move(members));
  trace(Level::kInfo, "rejoining",
        config.name + " has no data and is a member of a running cluster; joining that cluster");
}

// The first member of a cluster that grew from one node lists no peer to ask. If it has lost its
// disk, the other members are dialling it, and it must not found a second cluster.
std::expected<void, std::string> rejoin_if_dialled(net::Loop& loop, ServeConfig& config) {
  const net::PeerOptions options = peer_connection_options(config);
  const auto hello = net::wait_for_dialler(loop, options, kRedialInterval * 9 / 4);
  const std::optional<PeerUrls> at = hello ? net::announced_urls(*hello) : std::nullopt;
  if (!at) return {};
  ServeConfig joining = config;
  joining.joins = hello->mode == config.mode;  // otherwise a refusal is final
  joining.self = {};
  const auto answer = ask(loop, joining, net::listen_addresses(at->urls(config.usual_peer_tls)));
  const std::string expected = config.name + " has no data, but " + hello->name + " at " +
                              hello->address + " expects it as a member of a running cluster. ";
  if (!answer && !joining.joins) return {};
  if (!answer) return std::unexpected(expected + "Joining failed: " + answer.error());
  joining.joins = true;
  joining.mode = answer->founded_in;
  std::vector<ConfiguredMember> members = members_of(*answer);
  const auto self = std::ranges::find(members, config.name, &ConfiguredMember::name);
  if (self == members.end()) return {};
  const std::string listed = to_text(self->peer);
  if (!is_self(config, self->peer) || !adopt(joining, answer->cluster, std::move(members))) {
    return std::unexpected(expected + "To rejoin, advertise the peer address " + listed +
                           ". To create a new cluster, use another --initial-cluster-token.");
  }
  config = std::move(joining);
  trace(Level::kInfo, "rejoining", expected + "Joining that cluster");
  return {};
}

std::expected<void, std::string> ask_peers(net::Loop& loop, ServeConfig& config) {
  const auto answer = ask(loop, config, peers_of(config));
  if (!answer) {
    return std::unexpected("cannot fetch the membership from any node in --initial-cluster: " +
                           answer.error() + ". Check that at least one is running.");
  }
  std::vector<ConfiguredMember> members = members_of(*answer);
  const std::string known = separated_by(", ", members, [](const ConfiguredMember& member) {
    return member.name + " at " + to_text(member.peer);
  });
  if (auto taken = name_taken(config, members)) return std::unexpected(*taken);
  if (auto other = other_kind(config, members)) return std::unexpected(*other);
  config.mode = answer->founded_in;
  if (adopt(config, answer->cluster, std::move(members))) return {};
  return std::unexpected("the cluster does not know the peer address of " + config.name +
                         "; its members are " + known +
                         ". Add this node first: etcdctl member add " + config.name +
                         " --peer-urls=URL, or capstan members add HOST:PORT.");
}

// ---- A copy -------------------------------------------------------------------------------------

// Rows as they come, staged in large pieces: each is written and synced by itself.
struct Staging {
  static constexpr std::size_t kBytes = 16 * 1024 * 1024;

  Base& base;
  std::vector<Change> rows = {};
  std::size_t bytes = 0;
  std::uint64_t count = 0;

  Status take(ByteView piece) {
    for (Reader in(piece); !in.done();) {
      rows.push_back(read_row(in));
      if (!in.ok()) return fail(ErrorCode::kMalformed, "received a malformed snapshot");
    }
    bytes += piece.size();
    return bytes < kBytes ? Status() : flush();
  }
  Status flush() {
    std::ranges::stable_sort(rows, {}, &Change::space);
    count += rows.size();
    bytes = 0;
    return base.stage(std::exchange(rows, {}));
  }
};

// ---- By client addresses ------------------------------------------------------------------------

// Nullopt: not a list of members.
std::optional<std::vector<ConfiguredMember>> members_of(const ApiAnswer& answer) {
  const std::vector<PeerStatus>* list = nullptr;
  if (const auto* members = std::get_if<MembersResult>(&answer.reply.body))
    list = &members->members;
  if (const auto* after = std::get_if<MemberChangeResult>(&answer.reply.body))
    list = &after->members;
  if (list == nullptr || answer.reply.outcome != Outcome::kOk) return std::nullopt;
  std::vector<ConfiguredMember> out;
  for (const PeerStatus& member : *list) {
    const std::optional<PeerUrls> peer = peer_urls_of(member.peer_address);
    if (peer) out.push_back({member.id, member.name, *peer, member.client_urls, member.witness});
  }
  return out;
}

// Returns the refusal if the credentials are wrong. Other failures show in the next request.
std::optional<std::string> log_in_to_join(ApiClient& client, const Endpoint& at,
                                          const AuthenticateRequest& login) {
  if (login.user.empty()) return std::nullopt;
  Request request;
  request.body = login;
  const ApiAnswer answer = client.ask({at, "POST", "/api/v1/kv", net::encode_api_request(request)});
  if (const auto* result = std::get_if<AuthenticateResult>(&answer.reply.body)) {
    client.set_token(result->token);
  }
  if (answer.reply.reason != Reason::kAuthFailed) return std::nullopt;
  return "cannot log in to " + to_text(at) + " as " + login.user + ": " + answer.reply.detail;
}

std::optional<std::string> join_denied(const Reply& reply, const AuthenticateRequest& login) {
  const bool anonymous = reply.reason == Reason::kUserEmpty && login.user.empty();
  if (!anonymous && reply.reason != Reason::kPermissionDenied) return std::nullopt;
  return "cannot join: " + reply.detail +
         ". Pass a user with the root role in --user=NAME:PASSWORD or CAPSTAN_USER, or run capstan "
         "members add first.";
}

// A member's client certificate may be signed by the CA of either port.
std::shared_ptr<net::TlsContext> trust_for(const ServeConfig& config, const Endpoint& at) {
  if (!config.client_tls || !config.peer_tls) return config.client_tls;
  net::TlsOptions options = config.client_tls->options();
  options.authority = config.peer_tls->options().authority;
  if (options.authority.path.empty()) return config.client_tls;
  const auto by_peer_ca = net::TlsContext::load(std::move(options));
  const bool fails =
      by_peer_ca &&
      ApiClient(kAskPatience, config.client_tls).ask({at, "GET", "/version", ""}).failure ==
          ApiAnswer::Failure::kTls;
  return fails ? *by_peer_ca : config.client_tls;
}

std::expected<void, std::string> ask_clients(net::Loop& loop, ServeConfig& config,
                                             const AuthenticateRequest& login) {
  std::string why = "no response";
  Request add;
  add.body = MemberChangeRequest{.peer = to_text(config.members.front().peer),
                                 .witness = config.members.front().witness};
  const Micros until = net::Loop::clock().monotonic + kPatience;
  do {
    for (const HostPort& address : config.join_through) {
      const Endpoint at{address, config.client_tls != nullptr};
      ApiClient client(kAskPatience, trust_for(config, at));
      if (auto wrong = log_in_to_join(client, at, login)) return std::unexpected(*wrong);
      // Added before, by an earlier start or by somebody: then it is that one.
      for (const ApiCall& call :
           {ApiCall{at, "GET", "/api/v1/members", ""},
            ApiCall{at, "POST", "/api/v1/kv", net::encode_api_request(add)}}) {
        const ApiAnswer answer = client.ask(call);
        if (answer.failure != ApiAnswer::Failure::kNone) {
          why = to_text(at) + ": " + answer.why;
          break;
        }
        if (auto denied = join_denied(answer.reply, login)) return std::unexpected(*denied);
        auto members = members_of(answer);
        if (!members) {
          why = to_text(at) + ": " + answer.reply.detail;
          continue;
        }
        const bool has_switched = answer.reply.epoch > Epoch{1};
        if (auto other = other_mode(config, answer.reply.mode); other && !has_switched)
          return std::unexpected(*other);
        if (auto taken = name_taken(config, *members)) return std::unexpected(*taken);
        if (auto other = other_kind(config, *members)) return std::unexpected(*other);
        if (!adopt(config, answer.reply.header.cluster, *std::move(members))) continue;
        return has_switched ? ask_founding_mode(loop, config) : std::expected<void, std::string>();
      }
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(200));  // then anew
  } while (net::Loop::clock().monotonic < until);
  return std::unexpected("cannot join through any address in --join: " + why +
                         std::string(kFormOne));
}

}  // namespace

AuthenticateRequest join_login(const Parsed& flags) {
  const std::string user = flags.text("user");
  const std::size_t colon = user.find(':');
  const bool has_both = colon != std::string::npos && !flags.has("password");
  return {user.substr(0, colon), has_both ? user.substr(colon + 1) : flags.text("password")};
}

std::expected<void, std::string> join_cluster(net::Loop& loop, ServeConfig& config,
                                              const AuthenticateRequest& login) {
  const Result<std::optional<Mode>> converted = continue_mode_conversion(config.data_dir);
  if (!converted) return std::unexpected(converted.error().context);
  config.mode = converted->value_or(config.mode);
  const Result<bool> known = has_identity(config.data_dir);
  if (const auto stored = stored_mode(config.data_dir);
      stored && stored->founded_in != config.mode) {
    // The node may have been down during the switch. Otherwise opening the directory fails.
    ServeConfig asking = config;
    asking.joins = false;
    if (stored->has_switched || (!peers_of(asking).empty() && ask_founding_mode(loop, asking) &&
                                 asking.mode == stored->founded_in)) {
      config.mode = stored->founded_in;
    }
  }
  if (!config.joins) {
    if (!known || *known) return {};
    if (config.members.size() == 1) return rejoin_if_dialled(loop, config);
    rejoin_if_listed(loop, config);
    return {};
  }
  if (!known) return std::unexpected(known.error().context);
  if (*known) return {};
  return config.join_through.empty() ? ask_peers(loop, config) : ask_clients(loop, config, login);
}

Status copy_base(net::Loop& loop, const ServeConfig& config, Base& base, ProbeResponder& probes) {
  std::vector<net::ListenAddress> others = peers_of(config);
  // Several that join at once ask different members.
  const auto first =
      static_cast<std::ptrdiff_t>(config.self.value % std::max<std::size_t>(others.size(), 1));
  std::ranges::rotate(others, others.begin() + first);
  for (const net::ListenAddress& at : others) {
    const std::string where = at.host + ':' + std::to_string(at.port);
    Staging staging{base};
    std::uint64_t received = 0;
    probes.set_activity("requesting its initial snapshot from " + where);
    const auto from = ask(loop, config, {at}, [&](ByteView piece) {
      received += piece.size();
      probes.set_activity("copying its initial snapshot from " + where + ": " +
                          std::to_string(received) + " bytes received");
      return probes.watch_disk([&] { return staging.take(piece); });
    });
    Status staged = from ? probes.watch_disk([&] { return staging.flush(); })
                         : fail(ErrorCode::kIo, from.error());
    if (staged && staging.count > 0 && from->cluster == config.cluster) {
      trace(Level::kInfo, "copied", config.name + " received its initial snapshot from " + where,
            {{"rows", std::to_string(staging.count)}});
      return probes.watch_disk([&] { return base.install(); });
    }
    if (!staged) {
      trace(Level::kInfo, "not_copied",
            "cannot fetch a snapshot from " + where + ": " + staged.error().context);
    }
    if (Status dropped = base.drop_staged(); !dropped) return dropped;
  }
  return {};
}

}  // namespace capstan::node
