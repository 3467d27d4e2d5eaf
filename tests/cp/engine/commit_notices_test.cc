#include <doctest/doctest.h>

#include <string>
#include <variant>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::cp {
namespace {

struct DelayedNotices {
  test::CpCluster cluster{{.commit_notice_delay = kMillisecond}};
  const int leader = cluster.elect();
  const int follower = test::follower_of(cluster, leader);
};

TEST_CASE_FIXTURE(DelayedNotices, "commit notices: sequential writes need none but the last") {
  cluster.run(2);
  int heartbeats = 0;
  cluster.filter = [&](int, int, const Message& message) {
    heartbeats += std::holds_alternative<Heartbeat>(message.body) ? 1 : 0;
    return true;
  };
  for (int i = 0; i < 10; ++i) {
    const test::PendingReply reply = cluster.put(leader, "k", std::to_string(i));
    cluster.turns_wanted = 0;
    cluster.settle();
    REQUIRE(reply->has_value());
    CHECK(cluster.turns_wanted > 0);
    CHECK(next(cluster.engine(follower).applied()) == cluster.engine(leader).applied());
  }
  CHECK(heartbeats == 0);
  cluster.skip(kMillisecond);
  cluster.engine(leader).begin_turn({cluster.now(), cluster.wall()});
  cluster.engine(leader).end_turn();
  cluster.settle();
  CHECK(heartbeats == 2);
  CHECK(test::same_state(cluster));
}

TEST_CASE_FIXTURE(DelayedNotices, "commit notices: the clients of a follower do not wait") {
  cluster.run(2);
  const test::PendingReply put = cluster.put(follower, "k", "first");
  cluster.settle();
  CHECK(put->has_value());
  cluster.put(leader, "k", "second");
  cluster.settle();
  const test::PendingReply get = cluster.get(follower, "k");
  cluster.settle();
  REQUIRE(get->has_value());
  CHECK(test::value_of(**get) == "second");
}

}  // namespace
}  // namespace capstan::cp
