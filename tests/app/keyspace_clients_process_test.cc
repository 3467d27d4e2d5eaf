// What clients are promised follows the keyspace of their keys, in every protocol, whatever --mode
// the nodes were started with.
#include <doctest/doctest.h>

#include <string>

#include "tests/app/processes.h"
#include "tests/app/shop.h"
#include "tests/support/checkout/source_dir.h"

namespace capstan::node {
namespace {

// What one part of tests/app/python/keyspaces.py finds wrong.
std::string clients_find(const Shop& shop, const std::string& part) {
  return said_by("/usr/bin/python3 " + capstan::test::source_dir() +
                 "/tests/app/python/keyspaces.py " + capstan_program() + " " +
                 shop.cluster.endpoints() + " " + part);
}

void check_in_both_clusters(const std::string& part) {
  for (const Mode own : {Mode::kCp, Mode::kAp}) {
    INFO("--mode=", std::string(to_text(own)));
    CHECK(clients_find(Shop(own), part) == "nothing\n");
  }
}

}  // namespace

TEST_CASE("keyspaces: each protocol says mode and epoch, and refuses a stale one with the rule") {
  check_in_both_clusters("epochs");
}

TEST_CASE("keyspaces: a pipeline keeps its order in either mode, and from one into the other") {
  check_in_both_clusters("pipelines");
}

TEST_CASE("keyspaces: compare-and-set works in CP ones, and a foreign lease is refused as such") {
  check_in_both_clusters("conditions");
}

TEST_CASE("keyspaces: a session's token is of all of them, and outlasts their changes of mode") {
  check_in_both_clusters("sessions");
}

TEST_CASE("keyspaces: a token is stale where its node was left out, and while its write is aside") {
  CHECK(clients_find(Shop(), "left_out") == "nothing\n");
}

TEST_CASE("keyspaces: in a cluster of --mode=ap the log tells outcomes, and is compacted") {
  const Shop shop(Mode::kAp);
  const std::string put =
      shop.cluster.run_until_ok({"put", "bank/a", "1", "--request-id=7", "--json", "--node=n1"})
          .out;
  const std::size_t at = put.find("n1:");
  REQUIRE(at != std::string::npos);
  const std::string id = put.substr(at, put.find('"', at) - at);
  CHECK(shop.at("n1", {"outcome", id}).exit == 0);
  CHECK(contains(shop.at("n2", {"outcome", id}).err, "--node=n1"));
  CHECK(shop.at("n2", {"outcome", "--of-request=7"}).exit == 0);
  CHECK(shop.at("n2", {"outcome", "--of-request=8"}).exit == 4);
  CHECK(shop.cluster.run({"compact", "2"}).exit == 0);
}

}  // namespace capstan::node
