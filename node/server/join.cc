#include "node/server/join.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <thread>

#include "core/storage/base_walk.h"
#include "core/util/trace.h"
#include "net/http/json_api.h"
#include "net/io/host_addresses.h"
#include "net/peer/peer_ask.h"
#include "net/peer/peer_wait.h"
#include "node/admin/api_client.h"
#include "node/config/listener_config.h"
#include "node/config/terminal.h"
#include "node/server/probe_responder.h"

namespace capstan::node {
namespace {

constexpr Micros kPatience = 10 * kSecond;
constexpr Micros kAskPatience = 2 * kSecond;
// A lookup or a redial interval, and then a TCP handshake, at a round trip of 300 ms.
constexpr Micros kRemoteConnectPatience = 800 * kMillisecond;
constexpr Micros kLocalDiallerPatience = kRedialInterval * 9 / 4;
constexpr Micros kRejoinPatience = 3 * kSecond;  // once TCP is connected
constexpr std::string_view kFormOne =
    " To create a new cluster instead, list all members, including this node.";

bool lists_most_of(const std::vector<ConfiguredMember>& list,
                   const std::vector<ConfiguredMember>& members) {
  const auto is_listed = [&](const ConfiguredMember& member) {
    return std::ranges::any_of(list, [&](const auto& at) { return at.peer.overlaps(member.peer); });
  };
  return 2 * std::ranges::count_if(members, is_listed) > std::ssize(members);
}

// ---- By peer addresses --------------------------------------------------------------------------

std::vector<net::ListenAddress> addresses_of(const std::vector<ConfiguredMember>& members,
                                             const ServeConfig& config) {
  std::vector<net::ListenAddress> at;
  for (const ConfiguredMember& member : members) {
    const auto urls = net::listen_addresses(member.peer.urls(config.usual_peer_tls));
    at.insert(at.end(), urls.begin(), urls.end());
  }
  return at;
}

std::expected<net::WhoIsThere, std::string> ask(net::Loop& loop, const ServeConfig& config,
                                                const StartQuestion& question,
                                                std::vector<net::ListenAddress> at,
                                                net::PeerAsk::Rows rows = nullptr) {
  net::PeerOptions who = peer_connection_options(config);
  who.self = question.self;  // if it has been added
  for (const ConfiguredMember& member : config.members) {
    if (!question.shows_list) break;
    who.members.push_back(net::peer_address(member.id, member.name, member.peer));
  }
  std::expected<net::WhoIsThere, std::string> answer;
  const auto done = [&](auto said) {
    answer = std::move(said);
    loop.stop();
  };
  net::PeerAsk ask(loop, who, config.name, std::move(at),
                   question.retries ? kPatience : kRejoinPatience, done, std::move(rows));
  if (!question.retries) ask.ask_only_once(kRemoteConnectPatience);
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

StartAnswer ask_peer_ports(net::Loop& loop, const ServeConfig& config,
                           const StartQuestion& question) {
  const auto answer = ask(loop, config, question, addresses_of(question.members, config));
  if (!answer) return std::unexpected(answer.error());
  return ClusterAnswer{answer->cluster, members_of(*answer), answer->founded_in, false,
                       answer->responder};
}

StartAnswer await_dialler(net::Loop& loop, const ServeConfig& config) {
  const net::PeerOptions options = peer_connection_options(config);
  const bool is_local = std::ranges::all_of(config.listen_peer, [](const Url& url) {
    return socket_path(url.host) || net::is_loopback_host(url.host);
  });
  const auto hello = net::wait_for_dialler(
      loop, options, {is_local ? kLocalDiallerPatience : kRemoteConnectPatience, kRejoinPatience});
  const std::optional<PeerUrls> at = hello ? net::announced_urls(*hello) : std::nullopt;
  if (!at) return std::unexpected("no member has dialled this node");
  return ClusterAnswer{hello->cluster, {{hello->self, hello->name, *at, {}}}, hello->mode};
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

// The addresses to request a copy from, best first. If members of this node's zone are running, no
// other member is asked: anti-entropy inside the zone is cheaper than a copy from outside.
std::vector<net::ListenAddress> copy_sources(net::Loop& loop, const ServeConfig& config) {
  std::vector<ConfiguredMember> members = other_members(config);
  if (members.empty()) return {};
  // Several that join at once ask different members.
  const auto first = static_cast<std::ptrdiff_t>(config.self.value % members.size());
  std::ranges::rotate(members, members.begin() + first);
  std::ranges::stable_partition(
      members, [&](const ConfiguredMember& member) { return member.id == config.joined_through; });
  if (config.zone.empty()) return addresses_of(members, config);

  const StartQuestion question{
      .kind = StartQuestion::Kind::kPeers, .self = config.self, .shows_list = true};
  std::vector<ConfiguredMember> neighbours;
  for (const ConfiguredMember& member : members) {
    const auto answer = ask(loop, config, question, addresses_of({member}, config));
    if (answer && answer->zone == config.zone) neighbours.push_back(member);
  }
  return addresses_of(neighbours.empty() ? members : neighbours, config);
}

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

bool is_one_cluster(const ClusterAnswer& known, const ApiAnswer& answer,
                    const std::vector<ConfiguredMember>& members) {
  return answer.reply.header.cluster == known.cluster &&
         (lists_most_of(members, known.members) || lists_most_of(known.members, members));
}

// A node adds itself only to the cluster whose member list it has checked.
bool is_asked_cluster(const ApiAnswer& answer, const std::vector<ConfiguredMember>& members,
                      const StartQuestion& question) {
  return !question.cluster || is_one_cluster({question.cluster, question.members}, answer, members);
}

// An earlier start, an earlier attempt or the operator may have added this node already.
ApiAnswer list_or_add(ApiClient& client, const Endpoint& at, const ServeConfig& config,
                      const StartQuestion& question) {
  ApiAnswer listed = client.ask({at, "GET", "/api/v1/members", ""});
  const auto members = members_of(listed);
  const auto is_self = [&](const auto& member) { return is_own_address(config, member.peer); };
  if (question.kind != StartQuestion::Kind::kAddMember || !members ||
      !is_asked_cluster(listed, *members, question) || std::ranges::any_of(*members, is_self)) {
    return listed;
  }
  Request add;
  add.body = MemberChangeRequest{.peer = to_text(config.members.front().peer),
                                 .witness = config.members.front().witness};
  return client.ask({at, "POST", "/api/v1/kv", net::encode_api_request(add)});
}

bool serves_clients_at(const ConfiguredMember& member, const HostPort& address) {
  return std::ranges::any_of(member.client_urls, [&](const std::string& text) {
    const std::optional<Url> url = url_of(text);
    return url && same_address(*url, address);
  });
}

// An address in --join at which another cluster answers. A former member or a proxy is no error.
std::optional<HostPort> address_of_other_cluster(const ServeConfig& config,
                                                 const AuthenticateRequest& login,
                                                 const std::vector<HostPort>& addresses,
                                                 const ClusterAnswer& cluster) {
  for (const HostPort& address : addresses) {
    const auto is_there = [&](const auto& member) { return serves_clients_at(member, address); };
    if (std::ranges::any_of(cluster.members, is_there)) continue;
    ApiClient client(kAskPatience, config.client_tls);
    const Endpoint at{address, config.client_tls != nullptr};
    if (log_in_to_join(client, at, login)) return address;  // this cluster has accepted the login
    const ApiAnswer answer = client.ask({at, "GET", "/api/v1/members", ""});
    const auto members = members_of(answer);
    if (members && !is_one_cluster(cluster, answer, *members)) return address;
  }
  return std::nullopt;
}

StartAnswer ask_client_ports(const ServeConfig& config, const StartQuestion& question,
                             const AuthenticateRequest& login) {
  ApiClient client(kAskPatience, config.client_tls);
  std::map<HostPort, std::string> failures;
  const Micros until = net::Loop::clock().monotonic + kPatience;
  do {
    for (const HostPort& address : config.join_through) {
      const Endpoint at{address, config.client_tls != nullptr};
      if (auto wrong = log_in_to_join(client, at, login)) return std::unexpected(*wrong);
      ApiAnswer answer = list_or_add(client, at, config, question);
      if (answer.reply.reason == Reason::kUserEmpty && !login.user.empty()) {
        // The member answers, so it may only need more time to hash the password.
        ApiClient patient(kPatience, config.client_tls);
        if (auto wrong = log_in_to_join(patient, at, login)) return std::unexpected(*wrong);
        answer = list_or_add(patient, at, config, question);
        if (answer.reply.reason == Reason::kUserEmpty) {
          answer.reply.detail = "the member has not completed the login of --user";
        }
      }
      const Reply& reply = answer.reply;
      if (auto denied = join_denied(reply, login)) return std::unexpected(*denied);
      auto members = members_of(answer);
      if (!members) {
        const bool has_reply = answer.failure == ApiAnswer::Failure::kNone;
        std::string why = to_text(at) + ": " + (has_reply ? reply.detail : answer.why);
        if (answer.failure == ApiAnswer::Failure::kNobody) why = answer.why;  // has the address
        if (why.ends_with('.')) why.pop_back();
        if (failures.insert_or_assign(address, why).second) {
          trace(Level::kWarn, "join_failed", "cannot join through an address in --join: " + why);
        }
      } else if (is_asked_cluster(answer, *members, question)) {
        ClusterAnswer cluster{reply.header.cluster, *std::move(members), reply.mode,
                              reply.epoch > Epoch{1}};
        cluster.answered_by = reply.header.member;
        if (question.kind == StartQuestion::Kind::kAddMember) return cluster;
        std::vector<HostPort> unasked = config.join_through;
        std::erase_if(unasked,
                      [&](const auto& it) { return it == address || failures.contains(it); });
        const auto other = address_of_other_cluster(config, login, unasked, cluster);
        if (!other) return cluster;
        return std::unexpected("cannot join: " + to_text(address) + " and " + to_text(*other) +
                               " in --join are members of two clusters. List only one cluster.");
      }
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(200));  // then anew
  } while (net::Loop::clock().monotonic < until);
  const std::string why =
      failures.empty() ? "no response"
                       : separated_by("; ", failures, [](const auto& each) { return each.second; });
  return std::unexpected("cannot join through any address in --join: " + why + '.' +
                         std::string(kFormOne));
}

}  // namespace

AuthenticateRequest join_login(const Parsed& flags) {
  const std::string user = flags.text("user");
  const std::size_t colon = user.find(':');
  const bool has_both = colon != std::string::npos && !flags.has("password");
  return {user.substr(0, colon), has_both ? user.substr(colon + 1) : flags.text("password")};
}

StartAnswer ask_cluster(net::Loop& loop, const AuthenticateRequest& login,
                        const StartQuestion& question, const ServeConfig& config) {
  if (question.kind == StartQuestion::Kind::kDialler) return await_dialler(loop, config);
  if (question.kind == StartQuestion::Kind::kPeers) return ask_peer_ports(loop, config, question);
  return ask_client_ports(config, question, login);
}

Status copy_base(net::Loop& loop, const ServeConfig& config, Base& base, ProbeResponder& probes) {
  const StartQuestion question{.kind = StartQuestion::Kind::kPeers,
                               .self = config.self,
                               .retries = true,
                               .shows_list = true};
  for (const net::ListenAddress& at : copy_sources(loop, config)) {
    const std::string where = at.host + ':' + std::to_string(at.port);
    Staging staging{base};
    std::uint64_t received = 0;
    probes.set_activity("requesting its initial snapshot from " + where);
    const auto from = ask(loop, config, question, {at}, [&](ByteView piece) {
      received += piece.size();
      probes.set_activity("copying its initial snapshot from " + where + ": " +
                          std::to_string(received) + " bytes received");
      return probes.watch_disk([&] { return staging.take(piece); });
    });
    Status staged = from ? probes.watch_disk([&] { return staging.flush(); })
                         : fail(ErrorCode::kIo, from.error());
    // A member before release 0.5.0 also gives its snapshot to a node of another cluster.
    if (staged && staging.count > 0 && from->cluster == config.cluster &&
        lists_most_of(members_of(*from), other_members(config))) {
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
