#include "cli/status_table.h"

#include <doctest/doctest.h>

#include "cli/status_messages.h"

namespace capstan::node {
namespace {

struct Node {
  std::string name, role;
  std::vector<std::string> reaches;
  Micros alone_for = -1;
};

std::vector<NodeView> views(const std::vector<Node>& nodes, Mode mode = Mode::kCp) {
  std::vector<NodeView> out;
  int port = 2379;
  for (const Node& node : nodes) {
    NodeView view{node.name, "127.0.0.1:" + std::to_string(port), StatusResult{}, ""};
    port += 100;
    StatusResult& s = *view.status;
    s.mode = mode;
    s.role = node.role;
    s.term = 2;
    s.applied = 1204;
    s.revision = {9};
    s.voters = static_cast<int>(nodes.size());
    s.quorum = s.voters / 2 + 1;
    s.reachable = 1 + static_cast<int>(node.reaches.size());
    s.alone_for = node.alone_for;
    for (const Node& other : nodes) {
      PeerStatus peer;
      peer.name = other.name;
      peer.self = other.name == node.name;
      for (const std::string& name : node.reaches) {
        if (name == other.name) peer.reachable = true;
      }
      s.peers.push_back(peer);
    }
    out.push_back(view);
  }
  return out;
}

}  // namespace

TEST_CASE("status: a whole cluster has one side, and says what it tolerates") {
  const auto nodes = views({{"n1", "leader", {"n2", "n3"}},
                            {"n2", "follower", {"n1", "n3"}},
                            {"n3", "follower", {"n1", "n2"}}});
  CHECK(status_table(nodes) ==
        "NODE  ADDRESS         STATE     REACHES  TERM  APPLIED  SIDE\n"
        "n1    127.0.0.1:2379  leader    n2 n3       2     1204  -\n"
        "n2    127.0.0.1:2479  follower  n1 n3       2     1204  -\n"
        "n3    127.0.0.1:2579  follower  n1 n2       2     1204  -\n"
        "cp  3 of 3 voters, tolerates 1 failure   converged\n");
}

TEST_CASE("status: a partition shows its sides and who is alone since when") {
  auto nodes = views({{"n1", "follower", {}, 4'100'000},
                      {"n2", "leader", {"n3"}, -1},
                      {"n3", "follower", {"n2"}, -1}});
  nodes[1].status->applied = nodes[2].status->applied = 1300;
  CHECK(status_table(nodes) ==
        "NODE  ADDRESS         STATE     REACHES  TERM  APPLIED  SIDE\n"
        "n1    127.0.0.1:2379  follower  none        2     1204  A\n"
        "n2    127.0.0.1:2479  leader    n3          2     1300  B\n"
        "n3    127.0.0.1:2579  follower  n2          2     1300  B\n"
        "cp  2 of 3 voters, tolerates 0 failures   PARTITION: n1 | n2 n3\n"
        "n1 has been isolated for 4.1 s\n");
  CHECK(status_plain(nodes).starts_with("n1\t127.0.0.1:2379\tfollower\tnobody\t2\t1204\tA\n"));
}

TEST_CASE("status: a three-way partition of 30 nodes has one line for each side and cause") {
  std::vector<Node> all(30);
  for (std::size_t i = 0; i < all.size(); ++i) {
    all[i] = {"n" + std::to_string(i + 1), "replica", {}, 7 * kSecond + Micros(i) * kSecond};
    for (std::size_t peer = i / 10 * 10; peer < i / 10 * 10 + 10; ++peer) {
      if (peer != i) all[i].reaches.push_back("n" + std::to_string(peer + 1));
    }
  }
  auto nodes = views(all, Mode::kAp);
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    StatusResult& status = nodes[i].status.value();
    status.id = {i + 1};
    status.complete_age = 8 * kSecond;
    status.digest_text = std::to_string(i / 10);
    for (std::size_t peer = 0; peer < nodes.size(); ++peer) {
      status.peers[peer].id = {peer + 1};
      if (peer / 10 == i / 10) continue;
      status.peers[peer].lacks = peer + 1;
      status.errors.push_back("lab: " + all[i].name + " drops all frames to " + all[peer].name +
                              " for 5" + std::to_string(i) + " s more");
    }
  }
  nodes[16].status.value().errors.emplace_back("the disk is full");
  const std::string text = status_table(nodes);
  CHECK(text.contains("replica  n1..n4 n6..n10  "));
  CHECK(text.substr(text.find("ap  30")) ==
        "ap  30 of 30 replicas respond   PARTITION: n1..n10 | n11..n20 | n21..n30   divergent\n"
        "n1..n10 have been unable to reach n11..n30 for 7.0 s\n"
        "n11..n20 have been unable to reach n1..n10 and n21..n30 for 17.0 s\n"
        "n21..n30 have been unable to reach n1..n20 for 27.0 s\n"
        "n1..n10 are missing up to 10 writes; they have all writes older than 8.0 s\n"
        "n11..n20 are missing up to 20 writes; they have all writes older than 8.0 s\n"
        "n21..n30 are missing up to 30 writes; they have all writes older than 8.0 s\n"
        "lab: n1 drops all frames to n11 for 50 s more\n"
        "  (600 such messages from n1..n30 about n1..n30)\n"
        "n17: the disk is full\n");
  CHECK(status_plain(nodes).contains("\tn2 n3 n4 n5 n6 n7 n8 n9 n10\t"));
  CHECK(status_table({nodes[0]}).contains("lab: n1 drops all frames to n30 for"));
}

TEST_CASE("status: a range needs consecutive numbers, and other long lists are cut") {
  CHECK(name_ranges({"db-08", "db-09", "db-10", "db-11", "web-12"}) == "db-08..db-11 web-12");
  CHECK(listed_ranges({"n1", "n2", "n3", "n5"}) == "n1, n2, n3 and n5");
  CHECK(name_ranges({"a", "b", "c", "d", "e", "f", "g"}) == "a b c d e f g");
  CHECK(name_ranges({"a", "b", "c", "d", "e", "f", "g", "h"}) == "a b c d e f (2 more)");
}

TEST_CASE("status: reaching one way is not being on one side") {
  CHECK(sides_of(views({{"n1", "r", {"n2"}}, {"n2", "r", {}}})) == std::vector<int>{0, 1});
  CHECK(sides_of(views({{"n1", "r", {"n2"}}, {"n2", "r", {"n1", "n3"}}, {"n3", "r", {"n2"}}})) ==
        std::vector<int>{0, 0, 0});  // a bridge is no split
}

TEST_CASE("status: a cut that a third bridges is named as such") {
  auto nodes =
      views({{"n1", "leader", {"n3"}}, {"n2", "candidate", {"n3"}}, {"n3", "f", {"n1", "n2"}}});
  const std::string line =
      "n1 and n2 cannot reach each other, but n3 reaches both: partial partition\n";
  CHECK(status_table(nodes).ends_with(line));
  nodes[1].status.reset();  // asked from n1's side
  CHECK(status_table(nodes).ends_with(line));
}

TEST_CASE("status: an AP cluster has no quorum if no responding node has one") {
  auto nodes = views({{"n1", "replica", {}}, {"n2", "replica", {"n3"}}, {"n3", "replica", {"n2"}}},
                     Mode::kAp);
  nodes[0].status->no_quorum = "reaches 1 of 3 replicas";
  CHECK(!status_table(nodes).contains("no quorum"));
  nodes[1].status->no_quorum = "reaches 2 of 3 replicas, and one is rebuilt";
  nodes[2].status.reset();
  CHECK(status_table(nodes).contains(
      "\nno quorum: n2 reaches 2 of 3 replicas, and one is rebuilt\n"));
}

TEST_CASE("status: a node that does not answer is on no side and not counted as equal") {
  auto nodes = views({{"n1", "replica", {"n2"}}, {"n2", "replica", {"n1"}}}, Mode::kAp);
  CHECK(status_table(nodes).find("2 of 2 replicas respond   converged") != std::string::npos);
  nodes[1].status.reset();
  nodes[1].why = "no answer";
  CHECK(sides_of(nodes) == std::vector<int>{0, -1});
  const std::string text = status_table(nodes);
  CHECK(text.find("no answer") != std::string::npos);
  CHECK(text.find("converged") == std::string::npos);
}

TEST_CASE("status: a lost disk that only one node knows by name is no divergence") {
  auto nodes = views({{"n1", "replica", {"n2"}}, {"n2", "replica", {"n1"}}}, Mode::kAp);
  nodes[0].status->vector_text = "n1:1=5 n2:1=1";
  nodes[1].status->vector_text = "n1:1=5 99a1e4f1a0d5ee9b:1=1";
  CHECK(status_table(nodes).contains("converged"));
  nodes[1].status->vector_text = "n1:1=5 99a1e4f1a0d5ee9b:1=2";
  CHECK(status_table(nodes).contains("divergent"));
}

TEST_CASE("status: zones are listed, and so is a node that lacks one") {
  auto nodes = views({{"n1", "replica", {"n2"}}, {"n2", "replica", {"n1"}}}, Mode::kAp);
  CHECK(!status_table(nodes).contains("zone"));
  if (auto& status = nodes[0].status) status->peers[0].zone = "eu";
  CHECK(status_table(nodes).contains("zone eu: n1\n"));
  CHECK(status_table(nodes).contains("no zone: n2\n"));
}

TEST_CASE("status: a duplicate is not shown as recovering") {
  auto nodes = views({{"n1", "leader", {"n2"}}, {"n2", "recovering", {"n1"}}}, Mode::kCp);
  if (auto& status = nodes[1].status) status->lifecycle.state = "duplicate";
  CHECK(status_table(nodes).contains("duplicate"));
}

TEST_CASE("status: recovering voters count in no quorum") {
  const auto nodes = views({{"n1", "follower", {"n2", "n3"}},
                            {"n2", "recovering", {"n1", "n3"}},
                            {"n3", "recovering", {"n1", "n2"}}},
                           Mode::kCp);
  CHECK(status_table(nodes).contains("3 of 3 voters, 2 recovering, no quorum"));
}

TEST_CASE("status: AP nodes with equal vectors and unequal digests are not equal") {
  auto nodes = views({{"n1", "replica", {"n2"}}, {"n2", "replica", {"n1"}}}, Mode::kAp);
  nodes[0].status->vector_text = nodes[1].status->vector_text = "n1:1:5";
  nodes[0].status->digest_text = "00000000000000aa";
  nodes[1].status->digest_text = "00000000000000ab";
  CHECK(status_table(nodes).find("divergent") != std::string::npos);
}

}  // namespace capstan::node
