// What the commands that talk to nodes share: flags, where to ask, how to say the answer.
#pragma once

#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "cli/subcommand.h"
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

std::vector<std::string> names_of(const std::vector<PeerStatus>& members);
// All keys that start with `prefix`.
KeyRange prefix_range(const std::string& prefix);
// A keyspace in a message, and as the argument of a command. An empty prefix is the default one.
std::string keyspace_name(const std::string& prefix);
std::string keyspace_argument(const std::string& prefix);
// The body of a POST to /api/v1/kv.
std::string kv_request_json(RequestBody body);
// The --json output of a command that asks every node. `answers` are comma-separated JSON objects.
std::string nodes_json(const std::string& answers);

// A value, or the exit code of a failure that has already been reported.
template <class T>
using OrExit = std::expected<T, int>;

// An answer whose body is a `Body`.
template <class Body>
struct AnswerWith : ApiAnswer {
  const Body& result() const { return std::get<Body>(reply.body); }
};

// One run of a command that asks nodes.
class Cli {
 public:
  // Fails if the TLS or consistency flags are invalid.
  static OrExit<Cli> open(const Invocation& call, Parsed flags);

  const Parsed& flags() const { return flags_; }
  const std::vector<std::string>& words() const { return flags_.words; }
  bool json() const { return flags_.on("json"); }
  bool plain() const { return flags_.on("plain"); }
  bool quiet() const { return flags_.on("quiet"); }
  bool verbose() const { return flags_.on("verbose"); }
  // The levels of --consistency on the command line.
  Consistency consistency() const { return consistency_; }
  ApiClient& client() { return *client_; }
  OrExit<std::vector<Endpoint>> endpoints() const;
  // Where to ask a member. The only member of a cluster is asked at the endpoint that listed it,
  // which may be a forwarded port.
  std::optional<Endpoint> address_for(const PeerStatus& member) const;

  // Asks the member of --node, else the first of --endpoints that answers.
  OrExit<ApiAnswer> get(const std::string& path);
  // The same of /api/v1/kv, under --request-id where the command has it. `timeout` is for the
  // server; 0 selects its default.
  OrExit<ApiAnswer> ask(RequestBody body, Micros timeout = 0, Epoch epoch = {});
  // Like ask(), but reports a reply whose outcome is not kOk as a refusal.
  OrExit<ApiAnswer> ask_ok(RequestBody body, Micros timeout = 0);
  // Like ask(), but reports a reply without a `Body` as a refusal.
  template <class Body>
  OrExit<AnswerWith<Body>> ask_for(RequestBody body, bool is_read) {
    OrExit<ApiAnswer> answer = ask(std::move(body));
    if (!answer) return std::unexpected(answer.error());
    if (std::holds_alternative<Body>(answer->reply.body))
      return AnswerWith<Body>{*std::move(answer)};
    return std::unexpected(refuse(*answer, is_read));
  }
  // Every configured member as the first endpoint that answers knows them.
  OrExit<std::vector<PeerStatus>> members();
  // The same to ask each of them through client(): logged in, if --user says so. A token is good at
  // all.
  OrExit<std::vector<PeerStatus>> members_to_ask();
  // All at once; `bodies` one a member, or none.
  std::vector<Asked> ask_each(const std::vector<PeerStatus>& members, const std::string& method,
                              const std::string& path, const std::vector<std::string>& bodies = {});
  // The AP keyspaces, as the first of these members that answers knows them: that of --keyspace, or
  // all. Where the cluster has none, one without an epoch, which asks about its own keys.
  OrExit<std::vector<KeyspaceRule>> ap_keyspaces(const std::vector<PeerStatus>& members,
                                                 bool may_be_none = false);

  // The first argument, if the descriptor lists it as a verb. `hint` ends the usage error.
  OrExit<std::string> verb(const std::string& hint) const;
  // True if --confirm, or else the answer to `prompt` on a terminal, repeats `name`.
  bool confirmed(const std::string& name, const std::string& prompt) const;

  // The key, or with --prefix all that start with it.
  KeyRange range_of(const std::string& key) const;

  // Bytes of a store for stdout: as they are, or so that they cannot disturb a terminal.
  std::string shown(const std::string& bytes) const;

  // stdout, and whether it is to be spoken at all.
  void print(const std::string& text) const;
  // Prints the final result of a command and returns exit code 0.
  int finish(const std::string& text) const;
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
  int usage(const std::string& sentence) const { return call_.fail(sentence); }

  const Ink& out_ink() const { return out_; }

 private:
  Cli(const Invocation& call, Parsed flags) : call_(call), flags_(std::move(flags)) {}
  // --endpoints, beginning with one that has responded. A write is thus not sent to a silent host.
  OrExit<std::vector<Endpoint>> live_endpoints();
  // A repeatable call also goes to the next endpoint after it was sent without a response.
  OrExit<ApiAnswer> send(ApiCall call, bool is_write, bool repeatable);
  // Logs in there, once, if --user says so. Nullopt: it did, or need not; else what came back.
  std::optional<ApiAnswer> log_in(const Endpoint& at);
  // The way out of a refusal for want of a quorum, as a sentence; empty: none is known.
  std::string elsewhere(const ApiAnswer& answer);

  bool logged_in_ = false;
  std::optional<std::size_t> live_endpoint_;  // forgotten when a call fails
  std::optional<Endpoint> only_member_at_;
  std::optional<Password> password_;  // kept, so that a second login does not prompt
  Consistency consistency_;
  std::string session_;  // the token of --after, and then that of the latest reply
  Invocation call_;
  Parsed flags_;
  std::shared_ptr<net::TlsContext> tls_;
  std::unique_ptr<ApiClient> client_;
  Ink out_, err_;
};

}  // namespace capstan::node
