#include "cli/copy_server.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "cli/cli.h"
#include "core/util/ascii.h"
#include "datatypes/databases.h"
#include "net/grpc/grpc_text.h"
#include "net/io/tls_context.h"
#include "net/service/json_text.h"
#include "node/admin/api_client.h"
#include "node/config/addresses.h"

namespace capstan::node::redis_copy {
namespace {

constexpr std::int64_t kProbedDatabasesMax = 65'536;

bool parse_location(std::string text, ServerOptions& server) {
  if (const std::size_t slash = text.find('/'); slash != std::string::npos) {
    if (slash + 1 < text.size())
      server.database = integer_value(text.substr(slash + 1)).value_or(-1);
    text.resize(slash);
  }
  if (text.empty() || text.contains('?') || server.database.value_or(0) < 0) return false;
  if ((!text.contains(':') && !integer_value(text)) || text.ends_with(']')) text += ":6379";
  const std::optional<Endpoint> endpoint = endpoint_of(text, server.url.tls);
  if (endpoint) server.url = *endpoint;
  return endpoint.has_value();
}

bool parse_redis_url(std::string text, ServerOptions& server) {
  std::string scheme = "redis";
  if (const std::size_t end = text.find("://"); end != std::string::npos) {
    scheme = ascii_lower(text.substr(0, end));
    text.erase(0, end + 3);
  }
  if (const std::size_t at = text.rfind('@'); at != std::string::npos && !text.starts_with('/')) {
    // As in redis-cli, a login without a colon is a password.
    const std::size_t colon = text.find(':'), password = colon < at ? colon + 1 : 0;
    if (colon < at) server.user = net::percent_decoded(text.substr(0, colon));
    server.password = net::percent_decoded(text.substr(password, at - password));
    text.erase(0, at + 1);
  }
  if (scheme == "unix") {
    server.url = {unix_socket(text)};
    return !text.empty();
  }
  server.url.tls = scheme == "rediss";
  return (server.url.tls || scheme == "redis") && parse_location(text, server);
}

}  // namespace

Checked<ServerOptions> server_options(const std::string& role, std::string url,
                                      const Parsed& flags) {
  ServerOptions server{.role = role, .timeout = flags.micros("timeout")};
  if (!parse_redis_url(std::move(url), server)) {
    return wrong("the " + role +
                 " is not a valid URL; expected "
                 "[redis[s]://][USER:PASSWORD@]HOST[:PORT][/DATABASE] or unix://PATH.");
  }
  if (flags.has(role + "-user")) server.user = flags.text(role + "-user");
  if (flags.has(role + "-password")) server.password = flags.text(role + "-password");

  const auto file = [&](const char* name) {
    return net::TlsFile{"--" + role + name, flags.text(role + name)};
  };
  net::TlsOptions tls;
  tls.authority = file("-cacert");
  tls.certificate = file("-cert");
  tls.key = file("-key");
  if (tls.certificate.path.empty() != tls.key.path.empty()) {
    return wrong(tls.certificate.flag + " and " + tls.key.flag + " must be set together.");
  }
  if (!server.url.tls) {
    if (tls.authority.path.empty() && tls.key.path.empty()) return server;
    return wrong("the TLS flags of the " + role + " require a URL that begins with rediss://.");
  }
  auto context = net::TlsContext::load(std::move(tls));
  if (!context) return wrong(context.error().context);
  server.tls = *std::move(context);
  return server;
}

Server::Server(net::Loop& loop, ServerOptions options)
    : options_(std::move(options)),
      connection_(loop, options_.url, options_.tls, options_.timeout),
      reader_(connection_) {}

Status Server::open() {
  if (options_.password || !options_.user.empty()) {
    const std::string password = options_.password.value_or("");
    const OwnedReply login = options_.user.empty()
                                 ? connection_.call({"AUTH", password})
                                 : connection_.call({"AUTH", options_.user, password});
    if (login.is_error()) return login.error();
  }
  read_info();
  is_capstan_ = info_.is_capstan();
  const OwnedReply probe = connection_.call({"PEXPIRETIME", "key"});
  if (probe.is_error("NOAUTH")) {
    return fail(ErrorCode::kInvalid, std::string(probe.text()) + "\nSet --" + options_.role +
                                         "-user and --" + options_.role + "-password.");
  }
  if (!connection_.failure().empty()) return probe.error();
  has_redis_7_ = is_capstan() || !probe.is_error("ERR");
  if (const auto server_us = info_.number("server_time_usec"); server_us && has_redis_7_)
    clock_offset_ms_ = *server_us / kMillisecond - now_ms();
  if (!info_.is_available())
    hides_field_ttls_ = connection_.call({"HPTTL", "key", "FIELDS", "1", "field"}).is_array();
  is_capstan_ ? read_cluster() : read_topology();
  reader_.configure(info_);
  if (!connection_.failure().empty()) return fail(ErrorCode::kIo, connection_.failure());
  return {};
}

void Server::read_info() {
  info_ = {};
  info_.parse(connection_.call({"INFO"}).text());
  if (info_.is_available()) info_.parse(connection_.call({"INFO", "commandstats"}).text());
}

// No ACL can deny HELLO.
void Server::read_topology() {
  if (info_.is_available()) {
    is_sharded_ = info_.text("cluster_enabled") == "1";
    is_replica_ = info_.text("role") == "slave";
    return;
  }
  const OwnedReply hello = connection_.call({"HELLO", "2"});
  is_sharded_ = hello.field("mode").text() == "cluster";
  is_replica_ = hello.field("role").text() == "replica";
}

// Capstan serves HTTP on the same port. A Redis proxy does not, so a failure is not an error.
void Server::read_cluster() {
  keyspaces_.emplace(info_.text("capstan_mode") == "ap" ? Mode::kAp : Mode::kCp);
  may_lack_writes_ = info_.text("role") == "slave";
  ApiClient client(options_.timeout, options_.tls);
  const auto ask = [&](RequestBody body) {
    return client.ask({options_.url, "POST", "/api/v1/kv", kv_request_json(std::move(body))}).reply;
  };
  const ApiAnswer status = client.ask({options_.url, "GET", "/api/v1/status", ""});
  const StatusResult* node = status_in(status.reply.body);
  if (node == nullptr) return;
  founding_id_ = node->lifecycle.founding_id;
  if (options_.password && net::is_utf8(options_.user + " " + *options_.password)) {
    const Reply login = ask(
        AuthenticateRequest{options_.user.empty() ? "default" : options_.user, *options_.password});
    if (const auto* result = std::get_if<AuthenticateResult>(&login.body))
      client.set_token(result->token);
  }
  const Reply list = ask(KeyspaceRequest{});
  if (const auto* result = std::get_if<KeyspacesResult>(&list.body)) {
    for (const KeyspaceRule& rule : result->rules) keyspaces_->set(rule);
    knows_keyspaces_ = true;
  }
  const auto is_ap = [](const KeyspaceRule& rule) { return rule.mode == Mode::kAp; };
  const auto is_away = [](const PeerStatus& peer) { return !peer.self && !peer.reachable; };
  may_lack_writes_ |= std::ranges::any_of(keyspaces_->all(), is_ap) &&
                      (std::ranges::any_of(node->peers, is_away) || !node->catch_up.empty());
}

Status Server::select(std::int64_t database) {
  if (database == database_) return {};
  const OwnedReply reply = connection_.call({"SELECT", std::to_string(database)});
  database_ = reply.is_error() ? -1 : database;
  if (!reply.is_error()) return {};
  return fail(reply.is_error("ERR") ? ErrorCode::kNotFound : ErrorCode::kInvalid,
              std::string(reply.text()));
}

Result<std::set<std::int64_t>> Server::databases() {
  if (options_.database) return std::set{*options_.database};
  std::set<std::int64_t> found = info_.databases();
  found.insert(0);
  // Capstan's key counts are estimates.
  if (info_.is_available() && !is_capstan()) return found;
  for (std::int64_t database = 1; database < kProbedDatabasesMax; ++database) {
    const Status selected = select(database);
    if (!selected && selected.error().code == ErrorCode::kNotFound) break;
    if (!selected) return std::unexpected(selected.error());
    found.insert(database);
  }
  return found;
}

bool Server::shares_data_with(const Server& other) const {
  const auto shared = [&](const char* id) {
    return !info_.text(id).empty() && info_.text(id) == other.info_.text(id);
  };
  return same_address(options_.url, other.options_.url) || shared("run_id") ||
         shared("master_replid") || (!founding_id_.empty() && founding_id_ == other.founding_id_);
}

const KeyspaceRule* Server::keyspace_of(const std::string& key) const {
  if (!keyspaces_) return nullptr;
  if (database_ == 0) return &keyspaces_->of(key);
  return &keyspaces_->of(std::string(kDatabaseArea) + std::to_string(database_) + "/" + key);
}

CommandFacts Server::describe_command(const std::string& name) {
  const OwnedReply reply = connection_.call({"COMMAND", "INFO", name});
  const Words flags = reply[0][2].words();
  constexpr std::int64_t kWordsMax = 64;
  return {.writes = std::ranges::count(flags, "write") > 0,
          .is_administrative = std::ranges::count(flags, "admin") > 0,
          .words_min = static_cast<std::size_t>(
              std::abs(std::clamp(reply[0][1].integer(), -kWordsMax, kWordsMax)))};
}

bool Server::may_compress_lists() {
  if (!may_compress_lists_)
    may_compress_lists_ = !is_capstan_ && connection_.setting("list-compress-depth") != "0";
  return *may_compress_lists_;
}

std::int64_t Server::now_ms() const {
  return net::Loop::clock().wall / kMillisecond + clock_offset_ms_;
}

bool Server::may_have_field_ttls() const {
  return hides_field_ttls_ || statistic("subexpiry") + statistic("keys_with_volatile_items") > 0;
}

std::int64_t Server::statistic(const std::string& name) const {
  return info_.part("db" + std::to_string(database_), name);
}

}  // namespace capstan::node::redis_copy
