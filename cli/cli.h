// What the commands that talk to nodes share: flags, where to ask, how to say the answer.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <vector>

#include "node/admin/api_client.h"
#include "node/config/exit_codes.h"
#include "node/config/options.h"
#include "node/config/terminal.h"

namespace capstan::node {

// A member of the cluster, and what it said when it was asked at its own address.
struct Asked {
  PeerStatus member;
  std::optional<Endpoint> at;  // nullopt: nobody knows it
  ApiAnswer answer;
};

// "served by 127.0.0.1:2379 in 161.5 ms"
std::string served_by(const ApiAnswer& answer);

// One run of a command that asks nodes.
class Cli {
 public:
  // Parses; on a mistake prints the sentence and returns exit 2 through the error.
  static std::expected<Cli, int> open(std::string_view command, std::span<const std::string> args);

  const Parsed& flags() const { return flags_; }
  const std::vector<std::string>& words() const { return flags_.words; }
  bool json() const { return flags_.on("json"); }
  bool plain() const { return flags_.on("plain"); }
  bool quiet() const { return flags_.on("quiet"); }
  bool verbose() const { return flags_.on("verbose"); }
  ApiClient& client() { return *client_; }

  // Asks the member of --node, else the first of --endpoints that answers. Nullopt: nobody did, and
  // it has been said; leave with `*exit`.
  std::optional<ApiAnswer> get(const std::string& path, int* exit);
  // The same of /api/v1/kv, under --request-id where the command has it. `timeout` is for the
  // server; 0 selects its default.
  std::optional<ApiAnswer> ask(RequestBody body, int* exit, Micros timeout = 0);
  // Every configured member as the first endpoint that answers knows them.
  std::optional<std::vector<PeerStatus>> members(int* exit);
  // The same to ask each of them through client(): logged in, if --user says so. A token is good at
  // all.
  std::optional<std::vector<PeerStatus>> members_to_ask(int* exit);
  // All at once; `bodies` one a member, or none.
  std::vector<Asked> ask_each(const std::vector<PeerStatus>& members, const std::string& method,
                              const std::string& path, const std::vector<std::string>& bodies = {});
  // The AP keyspaces, as the first of these members that answers knows them: that of --keyspace, or
  // all. Where the cluster has none, one without an epoch, which asks about its own keys.
  std::optional<std::vector<KeyspaceRule>> ap_keyspaces(const std::vector<PeerStatus>& members,
                                                        int* exit);

  // The key, or with --prefix all that start with it.
  KeyRange range_of(const std::string& key) const;

  // Bytes of a store for stdout: as they are, or so that they cannot disturb a terminal.
  std::string shown(const std::string& bytes) const;

  // stdout, and whether it is to be spoken at all.
  void print(const std::string& text) const;
  // stderr; not with --quiet or --json.
  void talk(const std::string& text) const;
  // stderr, always, unless --json (which says it on stdout).
  void complain(const std::string& text) const;

  // What became of a write, `what` said with it. Returns the exit code.
  int say_written(const ApiAnswer& answer, const std::string& what);
  // A reply that is not ok: says why and what to do. Returns the exit code.
  int refuse(const ApiAnswer& answer, bool is_read);
  // A request that nobody answered. Returns the exit code.
  int unreachable(const ApiAnswer& answer, bool is_write) const;
  int usage(const std::string& sentence) const;

  const Ink& out_ink() const { return out_; }

 private:
  Cli() = default;
  std::optional<std::vector<Endpoint>> endpoints(int* exit) const;
  std::optional<ApiAnswer> send(ApiCall call, bool is_write, int* exit);
  // Logs in there, once, if --user says so. Nullopt: it did, or need not; else what came back.
  std::optional<ApiAnswer> log_in(const Endpoint& at);
  // The way out of a refusal for want of a quorum, as a sentence; empty: none is known.
  std::string elsewhere(const ApiAnswer& answer);

  bool logged_in_ = false;
  std::optional<std::string> password_;  // kept, so that a second login does not prompt
  std::string command_;
  Parsed flags_;
  std::shared_ptr<net::TlsContext> tls_;
  std::unique_ptr<ApiClient> client_;
  Ink out_, err_;
};

}  // namespace capstan::node
