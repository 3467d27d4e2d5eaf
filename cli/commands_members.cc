// capstan members list, add, remove, promote, update, move-leader.
#include <algorithm>
#include <chrono>
#include <string>
#include <thread>
#include <utility>

#include "cli/cli.h"
#include "core/util/shell_word.h"

namespace capstan::node {
namespace {

using MemberAction = MemberChangeRequest::Action;

std::string called(const PeerStatus& member) {
  return member.name.empty() ? id_text(member.id) : member.name;
}

int list_members(Cli& cli) {
  if (cli.json()) {
    const auto answer = cli.get("/api/v1/members");
    return answer ? cli.finish(answer->json) : answer.error();
  }
  const auto members = cli.members();
  if (!members) return members.error();
  std::size_t width = 4;
  for (const PeerStatus& member : *members) width = std::max(width, called(member).size());
  std::string out;
  if (!cli.plain()) {
    out = "NAME" + std::string(width - 2, ' ') + "PEERS                   CLIENTS\n";
  }
  for (const PeerStatus& member : *members) {
    std::string clients;
    for (const std::string& url : member.client_urls) clients += (clients.empty() ? "" : ",") + url;
    const std::string name = called(member);
    if (cli.plain()) {
      out += name + "\t" + member.peer_address + "\t" + clients + "\n";
      continue;
    }
    std::string peer = member.peer_address;
    peer.resize(std::max<std::size_t>(peer.size(), 22), ' ');
    out += name + std::string(width + 2 - name.size(), ' ') + peer + "  " +
           (clients.empty() ? "not known yet" : clients) +
           (member.state == "joining" ? "  (joining)"
            : member.learner          ? "  (learner)"
            : member.witness          ? "  (witness: votes, holds no data)"
                                      : "") +
           "\n";
  }
  return cli.finish(out);
}

// HOST:PORT, or URLs as etcd's tools write them.
std::string peer_of(std::string text) {
  if (text.contains(',')) return text;
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (text.starts_with(scheme)) text.erase(0, scheme.size());
  }
  return text;
}

// By its name or its id.
OrExit<PeerStatus> find(Cli& cli, const std::string& word) {
  const auto members = cli.members();
  if (!members) return std::unexpected(members.error());
  const std::optional<std::int64_t> id = id_of_text(word);
  std::string known;
  for (const PeerStatus& member : *members) {
    if (member.name == word) return member;
    if (id && member.id.value == static_cast<std::uint64_t>(*id)) return member;
    known += (known.empty() ? "" : ", ") + called(member);
  }
  cli.complain("unknown member " + word + "; the members are " + known + ".");
  return std::unexpected(kExitNotFound);
}

int carry_out(Cli& cli, RequestBody body, const std::string& done) {
  // A removal waits this long for the handover.
  const auto answer = cli.ask_ok(std::move(body), cli.flags().micros("timeout"));
  if (!answer) return answer.error();
  if (cli.json()) return cli.finish(answer->json);
  const std::string& detail = answer->reply.detail;
  return cli.finish(outcome_sign(Outcome::kOk, cli.out_ink()) + (detail.empty() ? done : detail));
}

int add(Cli& cli, const std::string& address) {
  const bool learner = cli.flags().on("learner"), witness = cli.flags().on("as-witness");
  MemberChangeRequest request{.action = MemberAction::kAdd, .member = {}, .peer = peer_of(address)};
  request.learner = learner;
  request.witness = witness;
  return carry_out(cli, request,
                   "added: the " + std::string(witness ? "witness" : "member") + " at " +
                       request.peer +
                       (learner ? " is a learner; promote it once it has caught up"
                                : " becomes a full member once it has caught up") +
                       ". Start it: capstan serve --name=NAME " +
                       (witness ? "--witness=NAME " : "") + "--initial-cluster-state=existing ...");
}

// Waits for the member to respond, so that it can hand over its AP writes. Returns an exit code if
// the removal must not be requested.
OrExit<void> await_member(Cli& cli, const PeerStatus& member) {
  using Clock = std::chrono::steady_clock;
  const auto keyspaces = cli.ask(KeyspaceRequest{});
  if (!keyspaces) return std::unexpected(keyspaces.error());
  const auto* list = std::get_if<KeyspacesResult>(&keyspaces->reply.body);
  const auto has_ap_store = [](const KeyspaceRule& rule) {
    return rule.ap_epoch() || !rule.without.empty();
  };
  if (list != nullptr && std::ranges::none_of(list->rules, has_ap_store)) return {};
  if (exit_code(keyspaces->reply.outcome, keyspaces->reply.reason) == kExitNotAllowed) return {};
  const auto start = Clock::now();
  for (bool has_told = false;; std::this_thread::sleep_for(std::chrono::milliseconds(100))) {
    const Micros waited = (Clock::now() - start) / std::chrono::microseconds(1);
    const auto members = cli.members();
    if (!members) return std::unexpected(members.error());
    const auto seen = std::ranges::find(*members, member.id, &PeerStatus::id);
    if (seen == members->end() || seen->self || waited >= cli.flags().micros("timeout") ||
        (seen->reachable && seen->last_heard_ago >= 0 && seen->last_heard_ago <= waited)) {
      return {};
    }
    if (!seen->reachable && !std::exchange(has_told, true)) {
      cli.talk(member.name + " is unreachable. Waiting up to " + cli.flags().text("timeout") +
               " for it to hand over its writes; Ctrl-C keeps it a member.");
    }
  }
}

// What is removed does not come back: its id is not used again.
int remove(Cli& cli, const PeerStatus& member) {
  const std::string name = called(member);
  if (!cli.confirmed(name, "This removes " + name + " permanently. Type its name to confirm:")) {
    return cli.usage("removal is permanent and requires --confirm=" + quoted_for_shell(name) +
                     ". Nothing changed.");
  }
  MemberChangeRequest request{.action = MemberAction::kRemove, .member = member.id};
  request.force = cli.flags().on("force");
  if (cli.flags().source("timeout") == Source::kFlag && !member.witness && !member.name.empty()) {
    if (const auto waited = await_member(cli, member); !waited) return waited.error();
  }
  return carry_out(cli, request, "removed " + name + "; stop its process if it is still running");
}

int members_command(Cli& cli) {
  const std::vector<std::string>& words = cli.words();
  const std::string verb = words.empty() ? "list" : words[0];
  if (verb == "list" && words.size() <= 1) return list_members(cli);
  if (verb == "add" && words.size() == 2) return add(cli, words[1]);
  const std::size_t wanted = verb == "update" ? 3 : 2;
  const bool knows = verb == "remove" || verb == "promote" || verb == "update" || verb == "lead";
  if (!knows || words.size() != wanted) {
    return cli.usage(
        "expected one of: list, add HOST:PORT, remove NAME, promote NAME, update NAME HOST:PORT, "
        "lead NAME.");
  }
  const auto member = find(cli, words[1]);
  if (!member) return member.error();
  if (verb == "remove") return remove(cli, *member);
  if (verb == "lead") {
    return carry_out(cli, MoveLeaderRequest{member->id}, called(*member) + " is now the leader");
  }
  MemberChangeRequest request{.action = MemberAction::kPromote, .member = member->id};
  if (verb == "promote") return carry_out(cli, request, called(*member) + " is now a voter");
  request.action = MemberAction::kUpdate;
  request.peer = peer_of(words[2]);
  return carry_out(cli, request, called(*member) + " now has the peer address " + request.peer);
}

}  // namespace

extern const Subcommand kMembersCommand = {
    .name = "members",
    .group = "Cluster",
    .summary = "manage members",
    .verbs = "list add remove promote update lead",
    .completes = Completes::kMembers,
    .asks_all_members = true,
    .run = members_command,
    .help = R"(capstan members list|add|remove|promote|update|lead [flags]    manage members

    capstan members add 10.0.0.4:2380     peer address; votes once caught up
    capstan members promote n4            make a learner a voter
    capstan members remove n1 --confirm=n1
    capstan members update n2 HOST:PORT   change the peer address
    capstan members lead n2               transfer leadership

Removal is permanent. CP mode applies one change at a time, before it responds.
AP mode has no voters and allows concurrent changes.

With --timeout, remove waits that long for an unreachable member that may hold
AP writes. capstan import-writes recovers them from its directory afterwards.
)"};

}  // namespace capstan::node
