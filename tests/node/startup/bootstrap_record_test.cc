#include "node/startup/bootstrap_record.h"

#include <doctest/doctest.h>

#include <span>

#include "tests/support/fault_fs.h"

namespace capstan::node {

TEST_CASE("bootstrap record: it is read back, and damage to any byte is detected") {
  test::FaultFs fs;
  const auto directory = fs.directory("data");
  CHECK(load_bootstrap_record(*directory).error().code == ErrorCode::kNotFound);
  const BootstrapRecord record{
      .cluster = {7},
      .self = {2},
      .members = {{{1}, "n1", {"::1", 2380}, {}, true}, {{2}, "n2", {"b", 9}, {"http://b:8"}}},
      .address = peer_urls_of("https://c:10,unix:///s").value(),
      .accepted = true};
  REQUIRE(store_bootstrap_record(*directory, record));
  const BootstrapRecord read = load_bootstrap_record(*directory).value();
  CHECK(read.address == record.address);
  CHECK((read.accepted && !read.joined && !read.removed && read.members.at(0).witness));
  CHECK(read.members.at(0).peer == record.members[0].peer);
  CHECK(read.members.at(1).client_urls == record.members[1].client_urls);

  const auto file = directory->open("bootstrap").value();
  const std::string bytes = file->read(0, 4096).value();
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    std::string damaged = bytes;
    damaged[i] ^= 1;
    const ByteView part(damaged);
    REQUIRE(file->write(0, std::span(&part, 1)));
    CHECK(!load_bootstrap_record(*directory));
  }
}

}  // namespace capstan::node
