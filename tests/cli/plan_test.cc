#include "cli/plan.h"

#include <doctest/doctest.h>

#include <vector>

namespace capstan::node {
namespace {

StatusResult cluster(Mode mode, int nodes, const std::string& leader) {
  StatusResult status;
  status.mode = mode;
  status.leader_name = leader;
  status.voters = nodes;
  status.quorum = nodes / 2 + 1;
  for (int i = 1; i <= nodes; ++i) {
    PeerStatus peer;
    peer.name = "n" + std::to_string(i);
    status.peers.push_back(std::move(peer));
  }
  return status;
}

std::string plan(const StatusResult& status, const std::string& text) {
  std::vector<std::string> names;
  for (const PeerStatus& peer : status.peers) names.push_back(peer.name);
  return plan_text(status, *net::parse_cut(text, names));
}

TEST_CASE("plan: the majority goes on, after an election if it has lost its leader") {
  const StatusResult three = cluster(Mode::kCp, 3, "n1");
  CHECK(plan(three, "n1 / n2,n3") ==
        "n2 and n3 would remain available: 2 of 3 voters form a quorum.\nThey would first elect a "
        "leader to replace n1; writes in flight would have the outcome \"unknown\".\nn1 would "
        "refuse writes and linearizable reads. It would still serve reads with --stale.\n");
  CHECK(plan(three, "n3 / n1,n2") ==
        "n1 and n2 would remain available: 2 of 3 voters form a quorum.\n"
        "n3 would refuse writes and linearizable reads. It would still serve reads with "
        "--stale.\n");
  CHECK(plan(three, "n1 / n2 / n3") ==
        "Every node would refuse writes and linearizable reads: none could reach 2 of 3 "
        "voters.\n");
}

TEST_CASE("plan: who hears both sides may lead them, and learners do not vote") {
  StatusResult five = cluster(Mode::kCp, 5, "n1");
  // n3 is on no side: it hears all, and is what both sides have in common.
  const std::string bridged = plan(five, "n1,n2 / n4,n5");
  CHECK(
      bridged.starts_with("n1, n2 and n3 would remain available: 3 of 5 voters form a quorum.\n"
                          "n4 and n5 would refuse writes"));
  five.peers[4].learner = true;
  five.voters = 4;
  CHECK(plan(five, "n1,n2 / n3,n4,n5").starts_with("Every node would refuse writes"));
}

TEST_CASE("plan: in AP mode all go on, and do not see each other's writes") {
  const std::string merge =
      "If both sides write the same key, the last writer wins after the heal, and capstan "
      "conflicts lists the lost write. CRDT counters, sets and flags merge.\n";
  CHECK(plan(cluster(Mode::kAp, 3, ""), "n1 / n2,n3") ==
        "Every node would accept writes.\n"
        "n1 would not receive writes from n2 and n3.\n"
        "n2 would not receive writes from n1.\n"
        "n3 would not receive writes from n1.\n" +
            merge);
  const std::string around = plan(cluster(Mode::kAp, 3, ""), "n1 / n2");
  CHECK(
      around.starts_with("Every node would accept writes.\n" + merge + "note: partial partition"));
}

}  // namespace
}  // namespace capstan::node
