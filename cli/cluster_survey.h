// Matches the status replies of a cluster's members and of --endpoints with the member list.
//
// Invariant: the view of a member holds only a reply that this member has given.
#pragma once

#include <string>
#include <vector>

#include "cli/cli.h"
#include "cli/status_table.h"

namespace capstan::node {

struct ClusterSurvey {
  std::vector<NodeView> views;
  std::string json;                   // the members' replies, separated by commas
  std::vector<std::string> warnings;  // problems that only the client can see
  bool has_other_cluster = false;
};

// Asks all members and endpoints at once for `path`.
ClusterSurvey survey_cluster(Cli& cli, const std::vector<PeerStatus>& members,
                             const std::string& path);

// "unreachable", "no answer", and so on.
std::string short_failure(const ApiAnswer& answer);

}  // namespace capstan::node
