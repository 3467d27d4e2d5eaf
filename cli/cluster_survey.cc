#include "cli/cluster_survey.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace capstan::node {
namespace {

const StatusResult* status_of(const ApiAnswer& answer) { return status_in(answer.reply.body); }

// Clusters with the same flags have the same ID, and differ only in their founding.
bool in_one_cluster(const StatusResult& a, const StatusResult& b) {
  const std::string &first = a.lifecycle.founding_id, &second = b.lifecycle.founding_id;
  return a.cluster == b.cluster && (first.empty() || second.empty() || first == second);
}

std::string node_and_cluster(const ApiAnswer& answer) {
  const StatusResult& status = *status_of(answer);
  return status.name + " at " + to_text(answer.at) +
         " (members: " + comma_separated(names_of(status.peers)) + ")";
}

// One warning for each cluster other than that of the first reply.
std::vector<std::string> other_clusters(const std::vector<ApiAnswer>& answers) {
  std::vector<const ApiAnswer*> clusters;
  std::vector<std::string> warnings;
  for (const ApiAnswer& answer : answers) {
    const auto includes_it = [&](const ApiAnswer* known) {
      return in_one_cluster(*status_of(*known), *status_of(answer));
    };
    if (status_of(answer) == nullptr || std::ranges::any_of(clusters, includes_it)) continue;
    clusters.push_back(&answer);
    if (clusters.size() == 1) continue;
    warnings.push_back(
        node_and_cluster(*clusters.front()) + " and " + node_and_cluster(answer) +
        " belong to different clusters. Inspect the second with capstan status --endpoints=" +
        url_text(answer.at) +
        ". To move a node, save its data with capstan backup, and start it on a new directory "
        "with the right --join.");
  }
  return warnings;
}

// A node that is joining or was removed has no row, so its problems would stay hidden.
void add_unlisted(const std::vector<ApiAnswer>& answers, const std::vector<PeerStatus>& members,
                  std::vector<std::string>& warnings) {
  for (const ApiAnswer& answer : answers) {
    const StatusResult* status = status_of(answer);
    if (status == nullptr || std::ranges::count(members, status->id, &PeerStatus::id) > 0) continue;
    for (const auto* lines : {&status->lifecycle.unready, &status->warnings}) {
      for (const std::string& line : *lines) warnings.push_back(to_text(answer.at) + ": " + line);
    }
  }
}

std::string wrong_node_warning(const StatusResult& found, const NodeView& expected) {
  const std::string problem = found.name + " answers at " + expected.address;
  if (found.name == expected.name) {
    return problem +
           " with another member ID. Its data directory belongs to a former member or to another "
           "cluster. Restart it on the current directory, or on an empty one.";
  }
  return problem + ", the address of " + expected.name +
         ". Compare capstan members with the settings of both nodes.";
}

// The members explain a peer that is down. They cannot see that only its client address fails.
bool is_reached_by_peers(const std::vector<ApiAnswer>& answers, MemberId member) {
  return std::ranges::any_of(answers, [&](const ApiAnswer& answer) {
    const StatusResult* status = status_of(answer);
    return status != nullptr && std::ranges::any_of(status->peers, [&](const PeerStatus& peer) {
             return peer.id == member && (peer.self || peer.round_trip >= 0);
           });
  });
}

}  // namespace

std::string short_failure(const ApiAnswer& answer) {
  switch (answer.failure) {
    case ApiAnswer::Failure::kNobody:
      return answer.timed_out ? "no answer" : "unreachable";
    case ApiAnswer::Failure::kForeign:
      return "not Capstan";
    case ApiAnswer::Failure::kTls:
      return "no TLS";
    default:
      return "no answer";
  }
}

ClusterSurvey survey_cluster(Cli& cli, const std::vector<PeerStatus>& members,
                             const std::string& path) {
  std::vector<ApiCall> calls;
  const auto include = [&](const Endpoint& at) {
    if (std::ranges::count(calls, at, &ApiCall::at) == 0) calls.push_back({at, "GET", path, ""});
  };
  std::ranges::for_each(cli.endpoints().value_or(std::vector<Endpoint>()), include);
  for (const PeerStatus& member : members) {
    if (const std::optional<Endpoint> at = cli.address_for(member)) include(*at);
  }
  const std::vector<ApiAnswer> answers = cli.client().ask_all(calls);

  ClusterSurvey survey;
  survey.warnings = other_clusters(answers);
  survey.has_other_cluster = !survey.warnings.empty();
  add_unlisted(answers, members, survey.warnings);
  for (const PeerStatus& member : members) {
    const std::optional<Endpoint> at = cli.address_for(member);
    const auto is_from_member = [&](const ApiAnswer& answer) {
      return status_of(answer) != nullptr && status_of(answer)->id == member.id;
    };
    NodeView view{member.name, at ? to_text(*at) : "", {}, "address unknown"};
    auto answer = at ? std::ranges::find(answers, *at, &ApiAnswer::at) : answers.end();
    if (answer != answers.end() && !is_from_member(*answer)) {
      view.why = short_failure(*answer);
      if (cli.plain() && answer->failure == ApiAnswer::Failure::kNobody && !answer->timed_out) {
        view.why = "nobody there";  // scripts match this value
      }
      if (const StatusResult* other = status_of(*answer)) {
        view.why = "wrong node";
        survey.warnings.push_back(wrong_node_warning(*other, view));
      } else if (answer->reply.reason == Reason::kUnreachable) {
        survey.warnings.push_back(answer->why);
      } else if (!answer->why.empty() && is_reached_by_peers(answers, member.id)) {
        survey.warnings.push_back(member.name + " is running, but this client cannot use the " +
                                  "address that it advertises (" + answer->why +
                                  "). Check that address, the firewall and the certificate.");
      }
      answer = answers.end();
    }
    if (answer == answers.end()) answer = std::ranges::find_if(answers, is_from_member);
    if (answer != answers.end()) {
      view = {member.name, to_text(answer->at), *status_of(*answer), ""};
      survey.json += (survey.json.empty() ? "" : ",") + answer->json;
    }
    survey.views.push_back(std::move(view));
  }
  return survey;
}

}  // namespace capstan::node
