// The cluster that tests of keyspaces on real nodes begin with.
#pragma once

#include <doctest/doctest.h>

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
  }
  void make(const std::vector<std::string>& args) const {
    const RunResult made = cluster.run_until_ok(args);
    INFO(made.err);
    CHECK(made.exit == 0);
  }
  RunResult at(const std::string& node, std::vector<std::string> args) const {
    args.push_back("--node=" + node);
    return cluster.run(std::move(args));
  }
  // Until every node gives the same answer.
  void wait_everywhere(const std::vector<std::string>& args, const std::string& out) const {
    for (const std::string node : {"n1", "n2", "n3"}) {
      std::vector<std::string> there = args;
      there.push_back("--node=" + node);
      RunResult last = cluster.run(there);
      for (int i = 0; i < 500 && last.out != out; ++i) last = cluster.run(there);
      INFO(node << ": " << last.err);
      CHECK(last.out == out);
    }
  }

  TestCluster cluster;
};

}  // namespace capstan::node
