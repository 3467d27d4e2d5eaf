// capstan auth, user, role: who may do what, once auth is on.
#include <algorithm>
#include <span>
#include <string>

#include "cli/cli.h"
#include "core/api/key_range.h"
#include "core/util/ascii.h"
#include "net/service/json_text.h"

namespace capstan::node {
namespace {

using Action = AuthRequest::Action;

int say(Cli& cli, const ApiAnswer& answer, const std::string& result) {
  if (!succeeded(answer.reply.outcome)) return cli.refuse(answer, false);
  if (cli.json()) {
    cli.print(answer.json);
  } else if (!result.empty()) {
    cli.print(result);
  }
  return kExitDone;
}

int carry_out(Cli& cli, AuthRequest request, const std::string& done) {
  const auto answer = cli.ask(std::move(request));
  if (!answer) return answer.error();
  const Outcome outcome = answer->reply.outcome;
  const std::string scope = outcome == Outcome::kOkLocal ? "ok (local): " : "";
  return say(cli, *answer, outcome_sign(outcome, cli.out_ink()) + scope + done);
}

// A question; `text` makes its answer readable.
template <class Text>
int look(Cli& cli, AuthRequest request, Text text) {
  const auto answer = cli.ask_for<AuthResult>(std::move(request), true);
  return answer ? say(cli, *answer, text(cli, answer->result())) : answer.error();
}

std::string lines_of(const Cli& cli, const AuthResult& result) {
  std::string text;
  for (const std::string& name : result.names) text += cli.shown(name) + "\n";
  return text;
}

// The word is NAME or NAME:PASSWORD; else it is asked for, or a line of stdin.
AuthRequest with_password(Cli& cli, Action action, const std::string& word) {
  const std::size_t colon = word.find(':');
  AuthRequest request{.action = action, .user = word.substr(0, colon)};
  if (cli.flags().on("no-password")) return request;
  request.secret = colon != std::string::npos
                       ? word.substr(colon + 1)
                       : read_secret("Password for " + request.user + ": ").text();
  return request;
}

int set_password(Cli& cli, Action action, const std::string& word, const std::string& done) {
  AuthRequest request = with_password(cli, action, word);
  if (request.secret.empty() && !cli.flags().on("no-password")) {
    return cli.usage(
        "a password is required; give NAME:PASSWORD or a line of standard input, or use "
        "--no-password for a certificate-only user.");
  }
  const std::string name = request.user;
  return carry_out(cli, std::move(request), done + name);
}

// KEY [END], or a prefix.
KeyRange range_of(Cli& cli, std::span<const std::string> words) {
  return words.size() > 1 ? KeyRange{words[0], words[1]} : cli.range_of(words[0]);
}

// Scripts match the range markers that --plain prints.
std::string permissions_text(const AuthResult& result, bool plain) {
  std::string text;
  for (const Permission& permission : result.permissions) {
    const KeyRange& range = permission.range;
    std::string access(kAccessWords[static_cast<std::size_t>(permission.kind)]);
    access.resize(11, ' ');
    text += access + printable(range.key);
    if (range.end == std::string(1, '\0')) {
      text += plain ? "  and all behind it" : "  and all later keys";
    } else if (!range.end.empty() && range.end == end_of_prefix(range.key)) {
      text += plain ? "  and all that start so" : "  and all keys with this prefix";
    } else if (!range.end.empty()) {
      text += "  up to " + printable(range.end);
    }
    text += "\n";
  }
  return text;
}

int auth_command(Cli& cli) {
  const std::vector<std::string>& words = cli.words();
  const std::string verb = words.size() == 1 ? words[0] : "";
  if (verb == "enable") {
    return carry_out(cli, {.action = Action::kEnable},
                     "authentication enabled: clients must log in (--user=NAME)");
  }
  if (verb == "disable") {
    return carry_out(cli, {.action = Action::kDisable},
                     "authentication disabled: all clients have full access");
  }
  if (verb == "status") {
    return look(cli, {.action = Action::kStatus}, [](const Cli&, const AuthResult& result) {
      return std::string(result.enabled ? "on" : "off") + "\trevision " +
             std::to_string(result.revision);
    });
  }
  return cli.usage("expected a subcommand: enable, disable or status.");
}

int user_command(Cli& cli) {
  const std::vector<std::string>& words = cli.words();
  const std::string verb = words.empty() ? "list" : words[0];
  if (verb == "list" && words.size() <= 1) {
    return look(cli, {.action = Action::kUsers}, lines_of);
  }
  if (words.size() == 2) {
    const std::string& name = words[1];
    if (verb == "add") return set_password(cli, Action::kAddUser, name, "added ");
    if (verb == "password") {
      return set_password(cli, Action::kSetPassword, name, "changed the password of ");
    }
    if (verb == "show") return look(cli, {.action = Action::kUser, .user = name}, lines_of);
    if (verb == "delete") {
      return carry_out(cli, {.action = Action::kDeleteUser, .user = name}, "deleted " + name);
    }
  }
  if (words.size() == 3 && (verb == "grant" || verb == "revoke")) {
    const bool grants = verb == "grant";
    return carry_out(cli,
                     {.action = grants ? Action::kGrantRole : Action::kRevokeRole,
                      .user = words[1],
                      .role = words[2]},
                     words[1] + (grants ? " has" : " no longer has") + " the role " + words[2]);
  }
  return cli.usage(
      "expected one of: list, add NAME[:PASSWORD], delete NAME, password NAME, show NAME, grant "
      "NAME ROLE, revoke NAME ROLE.");
}

int role_command(Cli& cli) {
  const std::vector<std::string>& words = cli.words();
  const std::string verb = words.empty() ? "list" : words[0];
  if (verb == "list" && words.size() <= 1) {
    return look(cli, {.action = Action::kRoles}, lines_of);
  }
  if (words.size() == 2) {
    AuthRequest request{.role = words[1]};
    if (verb == "show") {
      request.action = Action::kRole;
      return look(cli, std::move(request), [&](const Cli&, const AuthResult& result) {
        return permissions_text(result, cli.plain());
      });
    }
    if (verb == "add" || verb == "delete") {
      request.action = verb == "add" ? Action::kAddRole : Action::kDeleteRole;
      return carry_out(cli, std::move(request), (verb == "add" ? "added " : "deleted ") + words[1]);
    }
  }
  const auto access =
      std::ranges::find(kAccessWords, words.size() > 2 ? ascii_lower(words[2]) : "");
  if (verb == "grant" && words.size() >= 4 && words.size() <= 5 && access != kAccessWords.end()) {
    AuthRequest request{.action = Action::kGrantPermission, .role = words[1]};
    request.permission = {static_cast<Permission::Kind>(access - kAccessWords.begin()),
                          range_of(cli, std::span(words).subspan(3))};
    return carry_out(cli, std::move(request),
                     words[1] + " was granted " + std::string(*access) + " permission");
  }
  if (verb == "revoke" && words.size() >= 3 && words.size() <= 4) {
    AuthRequest request{.action = Action::kRevokePermission, .role = words[1]};
    request.permission.range = range_of(cli, std::span(words).subspan(2));
    return carry_out(cli, std::move(request), words[1] + " no longer has this permission");
  }
  return cli.usage(
      "expected one of: list, add NAME, delete NAME, show NAME, grant NAME read|write|readwrite "
      "KEY [END], revoke NAME KEY [END].");
}

}  // namespace

extern const Subcommand kAuthCommand = {
    .name = "auth",
    .group = "Cluster",
    .summary = "manage authentication and permissions",
    .verbs = "enable disable status",
    .run = auth_command,
    .help = R"(capstan auth enable|disable|status [flags]    manage authentication

    capstan user add root
    capstan user grant root root
    capstan auth enable                   requires user root with role root
)"};

extern const Subcommand kUserCommand = {
    .name = "user",
    .group = "Cluster",
    .verbs = "list add delete password show grant revoke",
    .run = user_command,
    .help = R"(capstan user list|add|delete|password|show|grant|revoke [flags]    manage users

    capstan user add alice                prompts; or give alice:PASSWORD
    capstan user add alice <password.txt  reads the first line
    capstan user grant alice readers
    capstan user password alice           also invalidates the user's tokens
)"};

extern const Subcommand kRoleCommand = {
    .name = "role",
    .group = "Cluster",
    .verbs = "list add delete show grant revoke",
    .run = role_command,
    .help = R"(capstan role list|add|delete|show|grant|revoke [flags]    manage roles

    capstan role add readers
    capstan role grant readers read user/ --prefix
    capstan role grant writers readwrite a f  the key range [a, f)
    capstan role revoke readers user/ --prefix
)"};

}  // namespace capstan::node
