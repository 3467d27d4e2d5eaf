#include "cli/cli.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/shell_word.h"
#include "engine/request_traits.h"
#include "net/http/json_api.h"
#include "net/service/json_text.h"
#include "node/config/output.h"
#include "node/config/serve_config.h"
#include "node/config/tls_flags.h"

namespace capstan::node {
namespace {

constexpr Micros kAskAllPatience = 2 * kSecond;
constexpr Micros kElsewhereWait = 4 * kMillisecond;

constexpr char kNotUtf8[] = "names, passwords, addresses and IDs must be valid UTF-8.";

std::optional<std::string> encode_if_utf8(const Request& request) {
  if (!net::is_utf8(request.request_id)) return std::nullopt;
  try {
    return net::encode_api_request(request);
  } catch (const nlohmann::json::type_error&) {
    return std::nullopt;
  }
}

std::string with_newline(std::string text) {
  if (text.empty() || text.back() != '\n') text += '\n';
  return text;
}

}  // namespace

std::string served_by(const ApiAnswer& answer) {
  const Micros tenths = (answer.took + 50) / 100;
  return "served by " + to_text(answer.at) + " in " + std::to_string(tenths / 10) + '.' +
         std::to_string(tenths % 10) + " ms";
}

std::vector<std::string> names_of(const std::vector<PeerStatus>& members) {
  std::vector<std::string> names;
  for (const PeerStatus& member : members) names.push_back(member.name);
  return names;
}

KeyRange prefix_range(const std::string& prefix) {
  // an empty prefix is every key; the first possible key stands for it
  return {prefix.empty() ? std::string(1, '\0') : prefix, end_of_prefix(prefix)};
}

std::string keyspace_name(const std::string& prefix) {
  return prefix.empty() ? "the default keyspace" : printable(prefix);
}

std::string keyspace_argument(const std::string& prefix) {
  return prefix.empty() ? "--default" : quoted_for_shell(prefix);
}

std::string kv_request_json(RequestBody body) {
  return net::encode_api_request({.body = std::move(body), .request_id = {}, .caller = {}});
}

std::string nodes_json(const std::string& answers) {
  return R"({"v":1,"outcome":"ok","nodes":[)" + answers + "]}";
}

OrExit<Cli> Cli::open(const Invocation& call, Parsed flags) {
  // The variable and the file configure a server. In a request, they would override a keyspace.
  if (flags.source("consistency") != Source::kFlag) flags.settings.erase("consistency");
  Cli cli(call, std::move(flags));
  const Checked<Consistency> levels = consistency_flag(cli.flags_);
  if (!levels) return std::unexpected(cli.usage(levels.error().sentence));
  if (cli.flags_.has("consistency") && cli.flags_.on("stale")) {
    return std::unexpected(cli.usage(cli.flags_.with_sources(
        "--stale cannot be used with --consistency; it means --consistency=local.")));
  }
  cli.consistency_ = *levels;
  cli.session_ = cli.flags_.text("after");
  cli.out_ = ink_of(STDOUT_FILENO, cli.flags_.on("no-color"));
  cli.err_ = ink_of(STDERR_FILENO, cli.flags_.on("no-color"));
  // A question about the cluster goes to everyone, and one who is frozen must not hold it up.
  const bool asks_all = call.command.asks_all_members;
  const Micros patience =
      asks_all && !cli.flags_.has("timeout") ? kAskAllPatience : cli.flags_.micros("timeout");
  // The system's authorities are not read for nothing.
  if (asks_for_tls(cli.flags_) || cli.flags_.text("endpoints").contains("https://")) {
    auto tls = client_tls(cli.flags_);
    if (!tls) return std::unexpected(cli.usage(tls.error().sentence));
    cli.tls_ = std::move(*tls);
  }
  cli.client_ = std::make_unique<ApiClient>(patience, cli.tls_);
  return cli;
}

KeyRange Cli::range_of(const std::string& key) const {
  return flags_.on("prefix") ? prefix_range(key) : KeyRange{key, ""};
}

std::string Cli::shown(const std::string& bytes) const {
  return out_.terminal ? printable(bytes) : bytes;
}

void Cli::print(const std::string& text) const { write_text(stdout, with_newline(text)); }
int Cli::finish(const std::string& text) const {
  print(text);
  return kExitDone;
}
void Cli::talk(const std::string& text) const {
  if (!quiet() && !json()) write_text(stderr, with_newline(text));
}
void Cli::complain(const std::string& text) const {
  if (!json()) write_text(stderr, with_newline(text));
}

OrExit<std::string> Cli::verb(const std::string& hint) const {
  const std::string word = words().empty() ? "" : words()[0];
  const std::vector<std::string> verbs = split(call_.command.verbs, ' ');
  if (std::ranges::count(verbs, word) > 0) return word;
  const auto similar = nearest(word, std::vector<std::string_view>(verbs.begin(), verbs.end()));
  return std::unexpected(
      usage((word.empty() ? "expected a subcommand; " : "unknown subcommand \"" + word + "\"; ") +
            (similar ? "did you mean " + *similar + "?" : hint)));
}

bool Cli::confirmed(const std::string& name, const std::string& prompt) const {
  if (flags_.has("confirm")) return flags_.text("confirm") == name;
  if (!out_.terminal || json()) return false;
  talk(prompt);
  std::string typed;
  return std::getline(std::cin, typed) && typed == name;
}

OrExit<std::vector<Endpoint>> Cli::endpoints() const {
  std::vector<Endpoint> out;
  std::string_view rest;
  const std::string text = flags_.text("endpoints");
  for (rest = text; !rest.empty();) {
    const std::string part{rest.substr(0, rest.find(','))};
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
    const std::optional<Endpoint> at = endpoint_of(part, asks_for_tls(flags_));
    if (!at) return std::unexpected(usage("--endpoints: \"" + part + "\" is not HOST:PORT."));
    out.push_back(*at);
  }
  if (out.empty()) return std::unexpected(usage("--endpoints is empty; expected HOST:PORT,..."));
  return out;
}

OrExit<std::vector<Endpoint>> Cli::live_endpoints() {
  auto all = endpoints();
  if (!all || all->size() == 1) return all;
  if (!live_endpoint_) {
    const auto first = client_->first_responding(*all);
    if (!first) {
      ApiAnswer none = first.error().back();
      if (none.failure != ApiAnswer::Failure::kTls) none.failure = ApiAnswer::Failure::kNobody;
      none.why = separated_by("; ", first.error(), &ApiAnswer::why);
      return std::unexpected(unreachable(none, false));
    }
    live_endpoint_ = *first;
  }
  std::ranges::rotate(*all, all->begin() + static_cast<std::ptrdiff_t>(*live_endpoint_));
  return all;
}

std::optional<Endpoint> Cli::address_for(const PeerStatus& member) const {
  return member.self && only_member_at_ ? only_member_at_ : client_address(member);
}

OrExit<std::vector<PeerStatus>> Cli::members() {
  const auto all = live_endpoints();
  if (!all) return std::unexpected(all.error());
  ApiAnswer answer;
  for (const Endpoint& at : *all) {
    answer = client_->ask({at, "GET", "/api/v1/members", ""});
    if (auto* result = std::get_if<MembersResult>(&answer.reply.body)) {
      only_member_at_ = result->members.size() == 1 ? std::optional(at) : std::nullopt;
      if (socket_path(at.host)) only_member_at_.reset();
      return std::move(result->members);
    }
    live_endpoint_.reset();
  }
  return std::unexpected(unreachable(answer, false));
}

OrExit<std::vector<PeerStatus>> Cli::members_to_ask() {
  auto list = members();
  if (!list) return std::unexpected(list.error());
  if (only_member_at_) list->front().client_urls = {url_text(*only_member_at_)};
  // A member that its peers do not reach may still answer this client.
  std::vector<Endpoint> doubtful;
  for (const PeerStatus& member : *list) {
    const std::optional<Endpoint> at = client_address(member);
    if (at && !member.self && !member.reachable) doubtful.push_back(*at);
  }
  client_->skip_silent(doubtful, flags_.has("timeout") ? flags_.micros("timeout") : 3 * kSecond);
  const auto all = live_endpoints();
  if (!all) return std::unexpected(all.error());
  std::optional<ApiAnswer> problem;
  for (const Endpoint& at : *all) {
    problem = log_in(at);
    if (!problem) return list;
    if (problem->failure == ApiAnswer::Failure::kNone) break;
  }
  return std::unexpected(problem->failure == ApiAnswer::Failure::kNone
                             ? refuse(*problem, true)
                             : unreachable(*problem, false));
}

OrExit<std::vector<KeyspaceRule>> Cli::ap_keyspaces(const std::vector<PeerStatus>& members,
                                                    bool may_be_none) {
  const std::string wanted = flags_.text("keyspace");
  const bool one = flags_.has("keyspace");
  std::vector<KeyspaceRule> found;
  for (const PeerStatus& member : members) {
    const std::optional<Endpoint> at = address_for(member);
    if (!at || member.witness) continue;
    const ApiAnswer answer =
        client_->ask({*at, "POST", "/api/v1/kv", kv_request_json(KeyspaceRequest{})});
    if (answer.failure != ApiAnswer::Failure::kNone) continue;
    if (const auto* all = std::get_if<KeyspacesResult>(&answer.reply.body)) {
      std::ranges::copy_if(all->rules, std::back_inserter(found), [&](const KeyspaceRule& rule) {
        return rule.mode == Mode::kAp && (!one || rule.prefix == wanted);
      });
    } else if (answer.reply.mode == Mode::kCp) {
      return std::unexpected(refuse(answer, true));
    }
    break;
  }
  if (may_be_none) return found;
  if (found.empty() && one) {
    complain("AP keyspace " + printable(wanted) + " not found; see capstan keyspace list.");
    return std::unexpected(kExitNotFound);
  }
  if (found.empty()) found.push_back({.epoch = {}});
  return found;
}

OrExit<ApiAnswer> Cli::get(const std::string& path) {
  return send({{}, "GET", path, ""}, false, true);
}

OrExit<ApiAnswer> Cli::send(ApiCall call, bool is_write, bool repeatable) {
  std::vector<Endpoint> targets;
  if (flags_.has("node")) {
    const std::string name = flags_.text("node");
    const auto list = members();
    if (!list) return std::unexpected(list.error());
    const auto found = std::ranges::find(*list, name, &PeerStatus::name);
    if (found == list->end()) {
      return std::unexpected(
          usage("unknown member " + name + "; the members are " + listed(names_of(*list)) + "."));
    }
    const std::optional<Endpoint> at = address_for(*found);
    if (!at) {
      return std::unexpected(
          usage("the client address of " + name + " is not known yet; use --endpoints."));
    }
    targets = {*at};
  } else {
    const auto all = live_endpoints();
    if (!all) return std::unexpected(all.error());
    targets = *all;
  }
  const auto attempt = [&] {
    std::optional<ApiAnswer> problem = log_in(call.at);
    if (!problem) return client_->ask(call);
    // After an unanswered login, the call itself was not sent.
    if (problem->failure == ApiAnswer::Failure::kSilent) {
      problem->failure = ApiAnswer::Failure::kNobody;
    }
    return *std::move(problem);
  };
  ApiAnswer answer;
  for (const Endpoint& at : targets) {
    call.at = at;
    answer = attempt();
    // A long-running command can outlast its token.
    if (answer.reply.reason == Reason::kInvalidToken && std::exchange(logged_in_, false)) {
      answer = attempt();
    }
    if (answer.failure != ApiAnswer::Failure::kNone) live_endpoint_.reset();
    if (answer.failure == ApiAnswer::Failure::kSilent && repeatable && !answer.oversized) continue;
    // only where surely nothing was done may the next one be tried
    const bool nothing_sent =
        answer.failure == ApiAnswer::Failure::kNobody || answer.failure == ApiAnswer::Failure::kTls;
    const Reason reason = answer.reply.reason;
    if (!nothing_sent && reason != Reason::kWitness && reason != Reason::kLeaderOnly) break;
  }
  if (answer.oversized && !is_write) {
    set_reply(answer, refused(Reason::kLimitExceeded, answer.why + ". Read the data in pages."));
  }
  if (answer.failure == ApiAnswer::Failure::kNone) return answer;
  return std::unexpected(unreachable(answer, is_write));
}

OrExit<ApiAnswer> Cli::ask(RequestBody body, Micros timeout, Epoch epoch) {
  Request request;
  request.epoch = epoch;
  request.timeout = timeout;
  request.body = std::move(body);
  request.request_id = flags_.text("request-id");
  // An older server would ignore a header, but it refuses these fields.
  if (!std::holds_alternative<KeyspaceRequest>(request.body)) request.consistency = consistency_;
  request.after = session_;
  std::optional<std::string> json = encode_if_utf8(request);
  if (!json) return std::unexpected(usage(kNotUtf8));
  const bool repeatable = std::holds_alternative<RangeRequest>(request.body) ||
                          std::holds_alternative<LeaseKeepAliveRequest>(request.body);
  OrExit<ApiAnswer> answer =
      send({{}, "POST", "/api/v1/kv", *std::move(json)}, is_write(request.body), repeatable);
  if (answer && answer->reply.session) {
    session_ = *answer->reply.session;
    talk("session token: " + printable(session_));
  }
  return answer;
}

OrExit<ApiAnswer> Cli::ask_ok(RequestBody body, Micros timeout) {
  OrExit<ApiAnswer> answer = ask(std::move(body), timeout);
  if (!answer || answer->reply.outcome == Outcome::kOk) return answer;
  return std::unexpected(refuse(*answer, false));
}

std::vector<Asked> Cli::ask_each(const std::vector<PeerStatus>& members, const std::string& method,
                                 const std::string& path, const std::vector<std::string>& bodies) {
  std::vector<Asked> out;
  std::vector<ApiCall> calls;
  std::vector<std::size_t> whose;
  for (std::size_t i = 0; i < members.size(); ++i) {
    out.push_back({members[i], address_for(members[i]), {}});
    out.back().answer.failure = ApiAnswer::Failure::kNobody;
    if (!out.back().at) continue;
    calls.push_back({*out.back().at, method, path, bodies.empty() ? "" : bodies[i]});
    whose.push_back(i);
  }
  std::vector<ApiAnswer> answers = client_->ask_all(calls);
  for (std::size_t i = 0; i < answers.size(); ++i) out[whose[i]].answer = std::move(answers[i]);
  return out;
}

std::optional<ApiAnswer> Cli::log_in(const Endpoint& at) {
  if (logged_in_ || !flags_.has("user")) return std::nullopt;
  const std::string user = flags_.text("user");
  const std::size_t colon = user.find(':');
  if (!password_) {
    password_ = flags_.has("password")       ? Password(flags_.text("password"))
                : colon != std::string::npos ? Password(user.substr(colon + 1))
                                             : read_secret("Password for " + user + ": ");
  }
  Request request;
  request.body = AuthenticateRequest{user.substr(0, colon), password_->text()};
  client_->set_token("");
  const std::optional<std::string> json = encode_if_utf8(request);
  if (!json) std::exit(usage(kNotUtf8));
  ApiAnswer answer = client_->ask({at, "POST", "/api/v1/kv", *json});
  if (const auto* login = std::get_if<AuthenticateResult>(&answer.reply.body)) {
    client_->set_token(login->token);
    logged_in_ = true;
    return std::nullopt;
  }
  if (answer.reply.reason == Reason::kAuthFailed && password_->fall_back()) return log_in(at);
  // Where nobody need log in, etcd's tools do without it, too.
  if (answer.reply.reason == Reason::kAuthNotEnabled) logged_in_ = true;
  return logged_in_ ? std::nullopt : std::optional(std::move(answer));
}

int Cli::unreachable(const ApiAnswer& answer, bool is_write) const {
  const std::string where = to_text(answer.at);
  Reply reply;
  ExitCode code = kExitUnreachable;
  reply.outcome = Outcome::kFailed;
  reply.reason = Reason::kUnreachable;
  switch (answer.failure) {
    case ApiAnswer::Failure::kNone:
    case ApiAnswer::Failure::kNobody:
      reply.detail = "cannot connect to " + where + " (" + answer.why +
                     "). The request was not sent. Check that the node is running, or set "
                     "--endpoints=HOST:PORT.";
      break;
    case ApiAnswer::Failure::kTls:
      reply.detail = where + ": " + answer.why + ". The request was not sent.";
      break;
    case ApiAnswer::Failure::kForeign:
      reply.detail = "the server at " + where + " is not a Capstan node: " + answer.why + ".";
      break;
    case ApiAnswer::Failure::kSilent:
      reply.detail = "no response from " + where + ": " + answer.why + ".";
      if (is_write) {
        reply.outcome = Outcome::kUnknown;
        reply.reason = Reason::kTimeout;
        reply.detail =
            "unknown: " + reply.detail +
            " The client stopped waiting, but the write may still be applied. Before retrying, "
            "check with capstan get, or pass its --request-id to capstan outcome --of-request. "
            "For a keyspace or member, use its list command.";
        code = kExitUnknown;
      }
      break;
  }
  if (json()) {
    ApiAnswer own;
    set_reply(own, std::move(reply));
    print(own.json);
  } else {
    complain(outcome_sign(reply.outcome, err_) + reply.detail);
  }
  return code;
}

// Whoever the refusing node does not reach is on another side. One that says it can serve is the
// way out; one that is silent may be; one that is down or alone as well is not. They have no more
// than a moment for it, since the refusal itself must not be late.
std::string Cli::elsewhere(const ApiAnswer& answer) {
  const ApiAnswer status = client_->ask({answer.at, "GET", "/api/v1/status", ""});
  const auto* result = status_in(status.reply.body);
  if (result == nullptr) return {};
  std::vector<ApiCall> calls;
  std::vector<std::string> names;
  for (const PeerStatus& peer : result->peers) {
    const std::optional<Endpoint> at = client_address(peer);
    if (peer.self || peer.reachable || peer.witness || !at) continue;
    calls.push_back({*at, "GET", "/api/v1/status", ""});
    names.push_back(peer.name);
  }
  const std::vector<ApiAnswer> theirs = ApiClient(kElsewhereWait, tls_).ask_all(calls);
  std::string silent;
  for (std::size_t i = 0; i < theirs.size(); ++i) {
    const auto* other = status_in(theirs[i].reply.body);
    if (other != nullptr && other->alone_for < 0)
      return "Another node is available: --node " + names[i] + ". ";
    if (theirs[i].timed_out && silent.empty()) silent = names[i];
  }
  return silent.empty()
             ? ""
             : "The other side of the partition may be available: --node " + silent + ". ";
}

namespace {

// "ok n1:1:17, revision 1205, on 2 of 3 voters"; the engine's own sentence where it has one.
std::string success(const ApiAnswer& answer, const std::string& what) {
  const Reply& reply = answer.reply;
  std::string text = reply.outcome == Outcome::kOkLocal ? "ok (local)" : "ok";
  if (!answer.write_id.empty()) text += " " + answer.write_id;
  if (!what.empty()) text += ", " + what;
  text += ", revision " + std::to_string(reply.header.revision.value);
  if (reply.replicas_all > 0) {
    text +=
        ", on " + std::to_string(reply.replicas_have) + " of " + std::to_string(reply.replicas_all);
    text += reply.outcome == Outcome::kOkLocal ? " replicas" : " nodes";
  }
  if (reply.durability != Durability::kSync) {
    text += ", durability " + std::string(to_text(reply.durability));
  }
  return text;
}

}  // namespace

int Cli::say_written(const ApiAnswer& answer, const std::string& what) {
  const Reply& reply = answer.reply;
  if (!succeeded(reply.outcome)) return refuse(answer, false);
  if (json()) {
    print(answer.json);
  } else if (!quiet()) {
    const bool told = reply.outcome == Outcome::kOkLocal && reply.detail.starts_with("ok");
    print(outcome_sign(reply.outcome, out_) + (told ? reply.detail : success(answer, what)));
    if (verbose()) {
      talk(served_by(answer));
    }
  }
  return kExitDone;
}

int Cli::refuse(const ApiAnswer& answer, bool is_read) {
  const Reply& reply = answer.reply;
  const ExitCode code = exit_code(reply.outcome, reply.reason);
  if (json()) {
    print(answer.json);
    return code;
  }
  std::string text = reply.detail;
  const std::string opening = reply.outcome == Outcome::kUnknown ? "unknown: " : "refused: ";
  if (text.empty()) text = std::string(to_text(reply.reason));
  if (!text.starts_with(opening)) text = opening + text;
  complain(outcome_sign(reply.outcome, err_) + text);
  if (verbose() && !answer.write_id.empty()) complain("write " + answer.write_id);
  // An AP refusal names its own remedy, which is a weaker level.
  const bool lacks_cp_quorum = reply.reason == Reason::kNoQuorum && reply.mode == Mode::kCp;
  if (lacks_cp_quorum || reply.reason == Reason::kNoLeader) {
    const char* local = !is_read ? "For a local, possibly stale read, use capstan get --stale."
                        : flags_.on("stale") ? ""
                                             : "For a local, possibly stale read, use --stale.";
    if (const std::string hint = elsewhere(answer) + local; !hint.empty()) complain(hint);
  }
  return code;
}

}  // namespace capstan::node
