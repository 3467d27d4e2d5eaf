#include "cp/engine/engine.h"

#include <doctest/doctest.h>

#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "tests/cp/engine/cp_cluster.h"

using namespace capstan;
using test::CpCluster;
using test::Elected;
using test::follower_of;
using test::same_state;
using test::value_of;

namespace {

// Keeps the trace of a test instead of printing it.
class Traced {
 public:
  Traced() {
    set_trace_sink([this](std::string_view line) { lines_.emplace_back(line); });
  }
  ~Traced() { set_trace_sink(nullptr); }
  // Lines of this event, that also hold `text`.
  std::vector<std::string> of(std::string_view event, std::string_view text = "") const {
    std::vector<std::string> out;
    for (const std::string& line : lines_) {
      if (line.find(' ' + std::string(event) + "  ") != std::string::npos &&
          line.find(text) != std::string::npos) {
        out.push_back(line);
      }
    }
    return out;
  }

 private:
  std::vector<std::string> lines_;
};

// The one version of "k" that member `n` reads.
KeyValue key_k_at(CpCluster& cluster, int n) {
  const auto kvs = std::get<RangeResult>(cluster.get_now(n, "k").body).kvs;
  REQUIRE(kvs.size() == 1);
  return kvs[0];
}

// Records the follower's forwards.
struct Forwarding : Elected {
  Forwarding() {
    cluster.filter = [this](int from, int, const cp::Message& m) {
      if (from == follower && std::holds_alternative<cp::Forward>(m.body)) copies.push_back(m);
      return true;
    };
  }
  std::vector<cp::Message> copies;
};

}  // namespace

TEST_CASE_FIXTURE(Elected, "engine: three fresh members form a cluster, elect and serve") {
  const Reply put = cluster.put_now(leader, "color", "red");
  CHECK(put.outcome == Outcome::kOk);
  CHECK(put.header.revision == Revision{2});
  CHECK(put.write_id.sequence == Sequence{1});
  CHECK(value_of(cluster.get_now(leader, "color")) == "red");
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
}

TEST_CASE("engine: a cluster of one serves as well") {
  CpCluster cluster(1);
  CHECK(cluster.elect() == 1);
  CHECK(cluster.put_now(1, "k", "v").outcome == Outcome::kOk);
  CHECK(value_of(cluster.get_now(1, "k")) == "v");
}

TEST_CASE("engine: a cluster of one acknowledges nothing before its disk has it") {
  CpCluster cluster(1);
  cluster.elect();
  cluster.disk(1).held = true;
  const auto reply = cluster.put(1, "k", "v");
  cluster.run(20);
  CHECK(!reply->has_value());
  cluster.disk(1).held = false;
  CHECK(cluster.wait(reply).outcome == Outcome::kOk);
}

TEST_CASE_FIXTURE(Elected, "engine: followers take writes and linearizable reads for the leader") {
  const Reply put = cluster.put_now(follower, "k", "v1");
  CHECK(put.outcome == Outcome::kOk);
  CHECK(put.header.member == CpCluster::id(follower));
  CHECK(put.write_id.actor.node == NodeId{1000u + static_cast<unsigned>(follower)});
  CHECK(value_of(cluster.get_now(follower, "k")) == "v1");
  cluster.put_now(leader, "k", "v2");
  CHECK(value_of(cluster.get_now(follower, "k")) == "v2");
}

TEST_CASE_FIXTURE(Elected,
                  "engine: a follower is read however long the leader's answers are on their way") {
  cluster.put_now(leader, "k", "v");
  std::deque<std::pair<Micros, cp::Message>> late;
  std::size_t arriving = 0;
  cluster.filter = [&](int, int, const cp::Message& message) {
    if (!std::holds_alternative<cp::ReadReply>(message.body)) return true;
    if (arriving > 0) return arriving-- > 0;
    late.emplace_back(cluster.now() + 500 * kMillisecond, message);
    return false;
  };
  const auto reply = cluster.get(follower, "k");
  for (int tick = 0; tick < 60; ++tick) {
    cluster.run();
    for (; !late.empty() && late.front().first <= cluster.now(); late.pop_front()) {
      cluster.inject(leader, follower, late.front().second);
      ++arriving;
    }
  }
  REQUIRE(reply->has_value());
  CHECK(value_of(**reply) == "v");
}

TEST_CASE_FIXTURE(Elected,
                  "engine: a write is not acknowledged before a majority holds it durably") {
  for (int n = 1; n <= 3; ++n) cluster.disk(n).held = n != leader;
  const auto reply = cluster.put(leader, "k", "v");
  cluster.run(5);
  CHECK(!reply->has_value());
  cluster.disk(follower).held = false;
  CHECK(cluster.wait(reply).outcome == Outcome::kOk);
}

TEST_CASE_FIXTURE(Elected, "engine: two followers commit without the leader's own disk") {
  cluster.disk(leader).held = true;
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
}

TEST_CASE("engine: a leader cut off answers unknown in time, refuses at once, and is right after") {
  CpCluster cluster(3);
  const int old_leader = cluster.elect();
  cluster.put_now(old_leader, "k", "before");
  cluster.cut({old_leader});
  const Micros cut_at = cluster.now();
  const auto in_flight = cluster.put(old_leader, "k", "in flight");
  const Reply first = cluster.wait(in_flight);
  CHECK(first.outcome == Outcome::kUnknown);
  CHECK(first.reason == Reason::kLeaderLost);
  CHECK(cluster.now() - cut_at <= 1'500 * kMillisecond);

  const auto refused = cluster.put(old_leader, "k", "late");
  cluster.settle();
  REQUIRE(refused->has_value());
  CHECK((*refused)->outcome == Outcome::kFailed);
  CHECK((*refused)->reason == Reason::kNoQuorum);
  CHECK((*refused)->detail.starts_with(
      "refused: no quorum. n" + std::to_string(old_leader) +
      " reaches 1 of 3 voters (needs 2); all peers unreachable for "));
  const auto read = cluster.get(old_leader, "k");
  cluster.settle();
  REQUIRE(read->has_value());
  CHECK((*read)->reason == Reason::kNoQuorum);
  // An old value is there for who asks for one, with its age.
  const Reply old = cluster.wait(cluster.get(old_leader, "k", true));
  CHECK(value_of(old) == "before");
  CHECK(old.age_at_least >= 0);
  CHECK(old.age_at_least <= cluster.now() - cut_at);  // it led until then: younger, if anything

  const int other = follower_of(cluster, old_leader);
  CHECK(cluster.put_now(other, "k", "after").outcome == Outcome::kOk);
  CHECK(cluster.now() - cut_at <= 2'000 * kMillisecond);

  cluster.heal();
  const Micros heal_at = cluster.now();
  // The old leader may refuse for a moment; within half a second it is right.
  Reply healed;
  do {
    healed = cluster.get_now(old_leader, "k");
    cluster.run();
  } while (healed.outcome != Outcome::kOk && cluster.now() - heal_at < kSecond);
  CHECK(value_of(healed) == "after");
  CHECK(cluster.now() - heal_at <= 500 * kMillisecond);
}

TEST_CASE_FIXTURE(
    Elected,
    "engine: a member that reaches a majority but not its leader refuses at once, and why") {
  cluster.cut_pair(leader, follower);
  cluster.run(200);
  CHECK(cluster.leader() == leader);  // the third keeps it
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
  const std::string name = "n" + std::to_string(follower);
  const std::string whom = "n" + std::to_string(leader);
  for (const auto& asked : {cluster.put(follower, "k", "w"), cluster.get(follower, "k")}) {
    cluster.settle();
    REQUIRE(asked->has_value());
    CHECK((*asked)->outcome == Outcome::kFailed);
    CHECK((*asked)->reason == Reason::kNoLeader);
    CHECK((*asked)->detail.starts_with("refused: no leader. " + name + " reaches 2 of 3 voters, " +
                                       "but has had no leader for "));
    CHECK((*asked)->detail.find(whom + " may be the leader but is unreachable.") !=
          std::string::npos);
  }
  cluster.heal();
  cluster.run(10);
  CHECK(cluster.put_now(follower, "k", "x").outcome == Outcome::kOk);
}

TEST_CASE_FIXTURE(Elected, "engine: the majority is not disturbed when a minority comes back") {
  cluster.cut({follower});
  cluster.run(200);
  const Term term = cluster.engine(leader).raft().term();
  cluster.heal();
  cluster.run(100);
  CHECK(cluster.leader() == leader);
  CHECK(cluster.engine(leader).raft().term() == term);
  CHECK(cluster.engine(follower).raft().term() == term);
}

TEST_CASE_FIXTURE(Elected, "engine: a write given to a leader that dies is offered again, once") {
  // The forward never reaches the leader.
  cluster.drop<cp::Forward>();
  const auto reply = cluster.put(follower, "k", "v");
  cluster.settle();
  cluster.filter = nullptr;
  cluster.crash(leader);
  const Reply done = cluster.wait(reply);
  CHECK(done.outcome == Outcome::kOk);
  CHECK(key_k_at(cluster, follower).version == 1);
}

TEST_CASE_FIXTURE(Forwarding, "engine: a forward that arrives twice is one write") {
  CHECK(cluster.put_now(follower, "k", "v").outcome == Outcome::kOk);
  REQUIRE(copies.size() == 1);
  cluster.inject(follower, leader, copies[0]);
  cluster.run(5);
  CHECK(key_k_at(cluster, follower).version == 1);
}

TEST_CASE_FIXTURE(
    Forwarding,
    "engine: a forward of a disk that was wiped since, arriving again, is still one write") {
  CHECK(cluster.put_now(follower, "k", "old disk").outcome == Outcome::kOk);
  cluster.crash(follower);
  cluster.wipe(follower);
  cluster.start(follower);
  CHECK(cluster.put_now(follower, "k", "new disk").outcome == Outcome::kOk);
  REQUIRE(copies.size() == 2);
  REQUIRE(cluster.leader() == leader);
  for (const cp::Message& copy : copies) cluster.inject(follower, leader, copy);
  cluster.run(5);
  const KeyValue kv = key_k_at(cluster, leader);
  CHECK(kv.version == 2);
  CHECK(kv.value == "new disk");
}

TEST_CASE("engine: the leader killed, the next write is acknowledged within 300 ms") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    CpCluster cluster({.seed = seed});
    const int leader = cluster.elect();
    cluster.put_now(leader, "k", "v");
    cluster.crash(leader);
    const Micros killed_at = cluster.now();
    CHECK(cluster.put_now(follower_of(cluster, leader), "k", "w").outcome == Outcome::kOk);
    CHECK(cluster.now() - killed_at <= 300 * kMillisecond);
  }
}

TEST_CASE_FIXTURE(Elected, "engine: everything acknowledged survives the crash of all") {
  for (int i = 0; i < 20; ++i) {
    CHECK(cluster.put_now(leader, "k" + std::to_string(i), "v").outcome == Outcome::kOk);
  }
  cluster.restart_all();
  const int next = cluster.elect();
  for (int i = 0; i < 20; ++i) {
    CHECK(value_of(cluster.get_now(next, "k" + std::to_string(i))) == "v");
  }
}

TEST_CASE_FIXTURE(Elected,
                  "engine: a retry under the same request id applies once and says what was done") {
  const PutRequest put{"k", "v"};
  const Reply first = cluster.wait(cluster.submit(leader, put, "request-1"));
  cluster.put_now(leader, "k", "other");
  const Reply again = cluster.wait(cluster.submit(follower_of(cluster, leader), put, "request-1"));
  CHECK(again.outcome == Outcome::kOk);
  CHECK(again.write_id == first.write_id);
  CHECK(again.header.revision == first.header.revision);
  CHECK(value_of(cluster.get_now(leader, "k")) == "other");
}

TEST_CASE("engine: a checkpoint holds data and position together, and the log is cut behind it") {
  CpCluster cluster({.checkpoint_table_bytes = 4096});
  const int leader = cluster.elect();
  for (int i = 0; i < 100; ++i) {
    CHECK(cluster.put_now(leader, "k" + std::to_string(i % 7), std::string(100, 'v')).outcome ==
          Outcome::kOk);
  }
  CHECK(cluster.disk(leader).checkpoints > 0);
  CHECK(cluster.disk(leader).records() < 80);
  const std::uint64_t digest = cluster.engine(leader).state_digest();
  cluster.restart_all();
  const int next = cluster.elect();
  CHECK(cluster.engine(next).state_digest() == digest);
  CHECK(cluster.engine(next).revision() == Revision{101});
}

TEST_CASE("engine: a checkpoint does not run ahead of the member's own log") {
  CpCluster cluster({.checkpoint_table_bytes = 2048});
  const int leader = cluster.elect();
  cluster.disk(leader).on_checkpoint = [&] {
    // What goes into the base is in our own durable log.
    CHECK(cluster.engine(leader).applied() <= cluster.engine(leader).raft().log().stable());
  };
  cluster.disk(leader).held = true;
  for (int i = 0; i < 40; ++i) {
    cluster.put(leader, "k" + std::to_string(i), std::string(100, 'v'));
    cluster.run();
  }
  CHECK(cluster.disk(leader).checkpoints == 0);
  cluster.disk(leader).held = false;
  cluster.run(20);
  CHECK(cluster.disk(leader).checkpoints > 0);
}

TEST_CASE("engine: a wiped member follows without a vote until the leader has restored it") {
  CpCluster cluster({.checkpoint_table_bytes = 4096});
  const int leader = cluster.elect();
  cluster.put_keys(leader, 50, std::string(100, 'v'));
  const int victim = follower_of(cluster, leader);
  cluster.crash(victim);
  cluster.wipe(victim);
  cluster.start(victim);
  cluster.settle();
  CHECK(cluster.engine(victim).raft().standing() != cp::Standing::kNormal);
  CHECK(cluster.run_until([&] { return cluster.is_normal(victim); }));
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
  // It is a full member again: with it and the leader alone, writes commit.
  const int other = 6 - leader - victim;
  cluster.crash(other);
  CHECK(cluster.put_now(leader, "more", "v").outcome == Outcome::kOk);
}

TEST_CASE_FIXTURE(Elected, "engine: a wiped member and one voter are no majority") {
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
  const int victim = follower_of(cluster, leader);
  const int other = 6 - leader - victim;
  // The write may be on the leader and the victim only; both are lost to the third.
  cluster.crash(victim);
  cluster.wipe(victim);
  cluster.crash(leader);
  cluster.start(victim);
  cluster.run(300);
  CHECK(cluster.leader() == 0);
  CHECK(cluster.engine(victim).raft().standing() == cp::Standing::kImpaired);
  cluster.start(leader);
  cluster.elect();
  CHECK(value_of(cluster.get_now(other, "k")) == "v");
}

TEST_CASE_FIXTURE(Elected, "engine: a member with a rotten log is filled again before it votes") {
  cluster.put_keys(leader, 30);
  const int victim = follower_of(cluster, leader);
  cluster.crash(victim);
  cluster.rot(victim);
  cluster.start(victim);
  CHECK(cluster.engine(victim).raft().standing() == cp::Standing::kImpaired);
  CHECK(cluster.run_until([&] { return cluster.is_normal(victim); }));
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
  // Restored is remembered, though the disk still tells of the gap.
  cluster.restart(victim);
  CHECK(cluster.is_normal(victim));
}

TEST_CASE_FIXTURE(Elected, "engine: stop hands the office over before it is done") {
  bool stopped = false;
  cluster.engine(leader).stop([&] { stopped = true; });
  CHECK(cluster.run_until([&] { return stopped; }));
  CHECK(cluster.leader() != leader);
  CHECK(cluster.leader() != 0);
}

TEST_CASE_FIXTURE(
    Elected, "engine: a full disk refuses puts with the reason and keeps reading and deleting") {
  cluster.put_now(leader, "k", "v");
  cluster.disk(leader).space = false;
  CHECK(cluster.put_now(leader, "k", "w").reason == Reason::kNoSpace);
  CHECK(cluster.put_now(follower_of(cluster, leader), "k", "w").reason == Reason::kNoSpace);
  CHECK(value_of(cluster.get_now(leader, "k")) == "v");
  CHECK(cluster.ask(leader, DeleteRangeRequest{{"k", ""}}).outcome == Outcome::kOk);
  cluster.disk(leader).space = true;
  CHECK(cluster.put_now(leader, "k", "x").outcome == Outcome::kOk);
}

TEST_CASE_FIXTURE(
    Elected,
    "engine: more writes than it can do in a second are refused at once, and those taken done") {
  for (int n = 1; n <= 3; ++n) cluster.disk(n).held = true;
  std::vector<test::PendingReply> taken;
  test::PendingReply last;
  for (int i = 0; i < 20'000 && !(last && *last); ++i) {
    taken.push_back(last = cluster.put(leader, "k", std::to_string(i)));
    if (i % 100 == 0) cluster.settle();
  }
  REQUIRE(last->has_value());
  CHECK((*last)->reason == Reason::kOverloaded);
  CHECK((*last)->outcome == Outcome::kFailed);
  for (int n = 1; n <= 3; ++n) cluster.disk(n).held = false;
  std::size_t done = 0, refused = 0;
  for (const auto& write : taken) {
    const Reply reply = cluster.wait(write);
    done += reply.outcome == Outcome::kOk;
    refused += reply.reason == Reason::kOverloaded;
  }
  CHECK(done > 16'000);
  CHECK(done + refused == taken.size());
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
}

TEST_CASE("engine: a lost quorum is one line of the trace on each node that lost it") {
  const Traced trace;
  CpCluster cluster(3);
  const int leader = cluster.elect();
  cluster.cut({leader});
  cluster.run(100);
  const std::string name = "n" + std::to_string(leader);
  CHECK(trace.of("quorum_lost").size() == 1);
  CHECK(trace.of("quorum_lost", name + " reaches 1 of 3 voters").size() == 1);
  // Why it gave up its office stands in the line that says it did.
  CHECK(trace.of("stepped_down", name + ": term 1, reached only 1 of 3 voters").size() == 1);
}

TEST_CASE("engine: the leader hands over to whom it is told, and no write fails for it") {
  CpCluster cluster(3);
  int leader = cluster.elect();
  for (int round = 0; round < 6; ++round) {
    const int target = leader % 3 + 1;
    std::vector<test::PendingReply> writes;
    const auto put_everywhere = [&] {
      for (int n = 1; n <= 3; ++n) writes.push_back(cluster.put(n, "k", std::to_string(n)));
    };
    put_everywhere();
    const auto moved = cluster.submit(leader, MoveLeaderRequest{CpCluster::id(target)});
    for (int i = 0; i < 5; ++i) {
      put_everywhere();
      cluster.run();
    }
    CHECK(cluster.wait(moved).outcome == Outcome::kOk);
    CHECK(cluster.leader() == target);
    for (const auto& write : writes) CHECK(cluster.wait(write).outcome == Outcome::kOk);
    leader = target;
  }
}

TEST_CASE_FIXTURE(
    Elected,
    "engine: a leader does not hand over to nobody, and says so when it did not work out") {
  const int other = leader % 3 + 1;
  const auto ask = [&](int n, MemberId to) { return cluster.ask(n, MoveLeaderRequest{to}); };
  const Reply at_follower = ask(other, CpCluster::id(other));
  CHECK(at_follower.reason == Reason::kLeaderOnly);
  CHECK(at_follower.detail.find("send the request to n" + std::to_string(leader)) !=
        std::string::npos);
  CHECK(ask(leader, {99}).reason == Reason::kBadTransferee);
  CHECK(ask(leader, CpCluster::id(leader)).outcome == Outcome::kOk);
  // It is there, but never hears that it may lead.
  cluster.drop<cp::TimeoutNow>();
  const auto lost = cluster.submit(leader, MoveLeaderRequest{CpCluster::id(other)});
  cluster.run();
  CHECK(ask(leader, CpCluster::id(other)).reason == Reason::kOverloaded);
  const auto write = cluster.put(leader, "k", "v");
  CHECK(cluster.wait(lost).outcome == Outcome::kUnknown);
  CHECK(cluster.wait(write).outcome == Outcome::kOk);
  CHECK(cluster.leader() == leader);
  cluster.crash(other);
  cluster.run(30);
  const Reply dead = ask(leader, CpCluster::id(other));
  CHECK(dead.outcome == Outcome::kFailed);
  CHECK(dead.reason == Reason::kTimeout);
}

TEST_CASE("engine: a disk that takes no checkpoint holds writes up, and the table stays small") {
  constexpr std::size_t kPart = 2 * kApplyBytesMax;  // one turn can overshoot by half a part
  CpCluster cluster({.checkpoint_table_bytes = kPart});
  const int leader = cluster.elect();
  for (int n = 1; n <= 3; ++n) cluster.disk(n).checkpoints_held = true;
  std::vector<test::PendingReply> replies;
  for (int i = 0; i < 200; ++i) {
    replies.push_back(cluster.put(leader, "k" + std::to_string(i), std::string(kPart / 20, 'v')));
    cluster.run();
  }
  CHECK(!*replies.back());
  for (int n = 1; n <= 3; ++n) CHECK(cluster.status(n).table_bytes < 9 * kPart);
  for (int n = 1; n <= 3; ++n) cluster.disk(n).checkpoints_held = false;
  for (const auto& reply : replies) CHECK(cluster.wait(reply).outcome == Outcome::kOk);
}
