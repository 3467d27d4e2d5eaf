// The cluster that tests of keyspaces on real nodes begin with.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "tests/app/processes.h"

namespace capstan::node {

// Three nodes that may be cut, with bank/ in the log and likes/ beside it.
struct Shop {
  explicit Shop(Mode own = Mode::kCp) : cluster(own, 3, {"--lab"}) {
    make({"keyspace", "create", "bank/", "--mode=cp"});
    make({"keyspace", "create", "likes/", "--mode=ap", "--merge=counter"});
    make({"keyspace", "create", "cart/", "--mode=ap"});
    for (const char* prefix : {"bank/", "likes/", "cart/"}) cluster.wait_keyspace(prefix);
  }
  void make(const std::vector<std::string>& args) const { cluster.expect_ok(args); }
  RunResult at(const std::string& node, std::vector<std::string> args) const {
    return cluster.at(node, std::move(args));
  }
  // Until every node gives the same answer.
  void wait_everywhere(const std::vector<std::string>& args, const std::string& out) const {
    for (const std::string node : {"n1", "n2", "n3"}) {
      cluster.expect_exactly(combined(args, {"--node=" + node}), out, 500);
    }
  }

  TestCluster cluster;
};

}  // namespace capstan::node
