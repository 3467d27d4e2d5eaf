// A node's copy is damaged under it, on disk: it becomes equal to the others by itself.
#include <doctest/doctest.h>

#include <fstream>
#include <string>

#include "lab/run/child_process.h"
#include "tests/app/processes.h"

namespace capstan::node {
namespace {

const std::string kMarker(2000, 'm');

// Writes into the file as it lies there, behind the back of whoever has it open.
void overwrite(const std::string& path, std::size_t at, const std::string& bytes) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  file.seekp(static_cast<std::streamoff>(at));
  file << bytes;
  REQUIRE(file.good());
}

void put_some(const TestCluster& cluster) {
  for (const char* key : {"a", "b", "c"}) {
    REQUIRE(cluster.run({"put", key, kMarker + key, "--node=n1"}).exit == 0);
  }
  cluster.wait_converged();
}

void check_whole(TestCluster& cluster) {
  CHECK(cluster.run_until_ok({"get", "a", "--node=n1"}).out == kMarker + "a\n");
  CHECK(cluster.run({"get", "c", "--node=n1"}).out == kMarker + "c\n");
  CHECK(cluster.run({"put", "a", "new", "--node=n1"}).exit == 0);
}

}  // namespace

TEST_CASE("damaged copy: a base that cannot be opened is filled anew by the others") {
  TestCluster cluster(Mode::kAp, 3);
  put_some(cluster);
  cluster.kill(0);
  overwrite(cluster.data_dir(0) + "/base.lmdb", 0, std::string(8192, 'x'));
  cluster.start(0);
  check_whole(cluster);
}

TEST_CASE("damaged copy: a record that changes on disk is found before anybody asks for it") {
  TestCluster cluster(Mode::kAp, 3, {"--scrub-interval=1s"});
  put_some(cluster);
  const std::string base = cluster.data_dir(0) + "/base.lmdb";
  std::size_t at = std::string::npos;
  for (int i = 0; i < 3000 && at == std::string::npos; ++i) {  // until the first checkpoint
    CHECK(cluster.run({"status"}).exit == 0);
    at = lab::file_text(base).find(kMarker + "b");
  }
  REQUIRE(at != std::string::npos);
  overwrite(base, at + 100, "M");
  // Said by the process that begins anew: until then the old one answers.
  REQUIRE(cluster.node(0).says("base_damaged"));
  check_whole(cluster);
  CHECK(cluster.run({"get", "b", "--node=n1"}).out == kMarker + "b\n");
}

}  // namespace capstan::node
