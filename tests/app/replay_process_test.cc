// An outage that real nodes wrote down, and what is made of it.
#include <doctest/doctest.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "lab/run/child_process.h"
#include "node/admin/incident_log.h"
#include "node/config/exit_codes.h"
#include "tests/app/processes.h"

namespace capstan::node {
namespace {

TEST_CASE("replay: a recorded outage costs the same in its own mode, and nothing refused in ap") {
  TestCluster cluster(Mode::kCp, 3, {"--record", "--lab"});
  const auto write_everywhere = [&](int each) {
    int accepted = 0;
    for (int i = 0; i < each; ++i) {
      for (std::size_t node = 0; node < 3; ++node) {
        const RunResult put = run_capstan(
            {"put", "k" + std::to_string(i), "v", "--endpoints=" + cluster.address(node)});
        accepted += put.exit == 0 ? 1 : 0;
      }
    }
    return accepted;
  };
  // The ports open before the cluster has formed.
  for (const char* node : {"--node=n1", "--node=n2", "--node=n3"}) {
    REQUIRE(cluster.run_until(kExitNotFound, {"get", "k0", node}).exit == kExitNotFound);
  }
  CHECK(write_everywhere(3) == 9);
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  // Until it is felt: what is under way in that moment may end as unknown.
  REQUIRE(cluster.run_until(4, {"put", "felt", "v"}).exit == 4);
  CHECK(write_everywhere(3) == 6);
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  cluster.run_until_ok({"put", "healed", "v"});
  std::vector<std::string> args{"replay", "--as=cp,ap,ap:counter", "--json"};
  for (std::size_t node = 0; node < 3; ++node) {
    cluster.node(node).signal(SIGTERM);
    cluster.node(node).wait_end();
    args.push_back(cluster.data_dir(node));
  }

  const RunResult replayed = run_capstan(args);
  INFO(replayed.out, replayed.err);
  REQUIRE(replayed.exit == 0);
  const auto json = nlohmann::json::parse(replayed.out);
  const auto& was = json["recorded"];
  const auto& cp = json["runs"][0];
  const auto& ap = json["runs"][1];
  const auto& counted = json["runs"][2];
  const int writes =
      was["accepted"].get<int>() + was["refused"].get<int>() + was["unknown"].get<int>();
  CHECK(was["refused"].get<int>() >= 3);
  // Around the moments of cut and heal a write may end otherwise than it did.
  CHECK(std::abs(cp["accepted"].get<int>() - was["accepted"].get<int>()) <= 3);
  CHECK(cp["lost"] == 0);
  CHECK(ap["accepted"] == writes);
  CHECK(ap["survived"].get<int>() + ap["superseded"].get<int>() + ap["lost"].get<int>() == writes);
  CHECK(counted["merged"] == writes);
  for (const auto& run : json["runs"]) {
    CHECK(run["unaccounted"] == 0);
    CHECK(run["equal_after_us"].get<std::int64_t>() >= 0);
  }
  CHECK(run_capstan(args).out == replayed.out);
}

TEST_CASE("replay: what cannot be replayed is told in a sentence") {
  const test::TempDir directory;
  const std::string file = directory / "some.txt";
  CHECK(contains(run_capstan({"replay"}).err, "serve --record"));
  CHECK(contains(run_capstan({"replay", file}).err, "is empty or cannot be read"));
  std::ofstream(file) << "no incident\nat all\n";
  CHECK(run_capstan({"replay", file}) == Exit{2, "some.txt:1: expected one JSON object per line"});
  CHECK(contains(run_capstan({"replay", file, "--as=both"}).err, "invalid recording"));
}

TEST_CASE("incidents: a file has a bound, and the later half is there") {
  const test::TempDir directory;
  const std::string path = directory / "incident.jsonl";
  {
    auto log = IncidentLog::open(
        {.path = path, .bytes_max = 20'000, .node = "n1", .mode = Mode::kCp, .members = {"n1"}});
    REQUIRE(log.has_value());
    PutRequest put;
    for (int i = 0; i < 600; ++i) {
      put.key = "key " + std::to_string(i);
      (*log)->answered(IncidentLog::asked_in(put), Reply{}, i, 5);
      // So that it is written in more than one go.
      if (i % 100 == 99) {
        while (!contains(lab::file_text(path), put.key + '"')) {
        }
      }
    }
  }
  const std::string before = lab::file_text(path + ".before"), now = lab::file_text(path);
  CHECK(before.size() + now.size() < 40'000);
  CHECK(contains(now, "\"incident\":\"n1\""));
  CHECK(contains(now, "\"key 599\""));
  CHECK(contains(before + now, "\"key 400\""));
}

TEST_CASE("incidents: of each request what it does to keys, and no value") {
  const auto said = [](const RequestBody& body) {
    std::string text;
    for (const IncidentLog::Asked& one : IncidentLog::asked_in(body)) {
      text += std::string(one.what) + ' ' + one.key + ';';
    }
    return text;
  };
  PutRequest put;
  put.key = "a";
  put.value = "secret";
  CHECK(said(put) == "put a;");
  CHECK(said(RangeRequest{.range = {"a", "b"}}) == "get a;");
  CHECK(said(DeleteRangeRequest{.range = {"a", ""}}) == "del a;");
  TxnRequest txn;
  txn.success = {{put},
                 {RangeRequest{.range = {"b", ""}}},
                 {DataRequest{{"incrby", "n", "5"}}},
                 {DataRequest{{"sadd", "s", "x"}}},
                 {DataRequest{{"scard", "s"}}}};
  CHECK(said(txn) == "put a;get b;add n;put s;get s;");
  txn.compare.emplace_back();
  CHECK(said(txn) == "if a;if n;if s;");
  CHECK(said(StatusRequest{}).empty());
  txn.compare.clear();
  txn.success = {{DataRequest{{"del", "a", "b"}}}, {DataRequest{{"pexpire", "a", "100"}}}};
  CHECK(said(txn) == "del a;del b;expire a;");
}

}  // namespace
}  // namespace capstan::node
