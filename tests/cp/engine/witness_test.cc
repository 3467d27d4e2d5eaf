// A voter that holds no data: what it is told, when, and what it says to clients.
#include <doctest/doctest.h>

#include "core/storage/table_snapshot.h"
#include "cp/raft/config.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/engine/new_witness.h"
#include "tests/cp/raft/raft_builder.h"

using namespace capstan;
using namespace capstan::test;
using Action = MemberChangeRequest::Action;

namespace {

constexpr int kWitness = 3;

// A fixture: two members with data and a witness, after an election.
struct Witnessed {
  CpCluster cluster{{.members = 3, .witness = kWitness}};
  const int leader = cluster.elect();
  const int other = follower_of(cluster, leader);
};

MemberChangeRequest added(int n, bool witness) {
  MemberChangeRequest request{Action::kAdd, CpCluster::id(n), CpCluster::member(n).peer};
  request.witness = witness;
  return request;
}
Index last(CpCluster& cluster, int n) { return cluster.engine(n).raft().log().last_index(); }

// Sets `sent` when the witness is sent one.
void look_for_commands(CpCluster& cluster, bool& sent) {
  cluster.filter = [&sent](int, int to, const cp::Message& message) {
    if (const auto* append = std::get_if<cp::Append>(&message.body); append && to == kWitness) {
      for (const cp::Entry& entry : append->entries) {
        if (entry.kind == cp::EntryKind::kCommands && entry.data) sent = true;
      }
    }
    return true;
  };
}

}  // namespace

TEST_CASE("config: who is a witness is written and read") {
  cp::Config config{.voters = {{1}, {2}, {3}}};
  for (int n : {1, 2, 3}) config.members.push_back(CpCluster::member(n));
  const std::string without = cp::encode_config(config);
  config.members[2].witness = true;
  const std::string bytes = cp::encode_config(config);
  CHECK(bytes[0] != without[0]);  // an older build says that it cannot read it
  CHECK(cp::decode_config(bytes) == config);
  CHECK(cp::decode_config(bytes)->is_witness({3}));
  CHECK(!cp::decode_config(bytes)->is_witness({2}));
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!cp::decode_config(ByteView(bytes).substr(0, size)));
  }
  std::string stranger = bytes;
  stranger[stranger.size() - 8] = 9;  // no member has that id
  CHECK(!cp::decode_config(stranger));
}

TEST_CASE("config: a witness is added beside two members with data, once, and never the last") {
  cp::Config config{.voters = {{1}}, .members = {CpCluster::member(1)}};
  CHECK(cp::changed(config, added(3, true), {}).error().reason == Reason::kInvalid);
  config.voters.push_back({2});
  config.members.push_back(CpCluster::member(2));
  auto with = cp::changed(config, added(3, true), {});
  REQUIRE(with.has_value());
  CHECK(with->is_witness({3}));
  CHECK(cp::changed(*with, added(4, true), {}).error().reason == Reason::kMemberExists);
  auto joint = cp::changed(*with, {Action::kPromote, {3}}, {});
  REQUIRE(joint.has_value());
  const cp::Config voting = joint->left();
  CHECK(voting.is_voter({3}));
  auto one = cp::changed(voting, {Action::kRemove, {1}}, {});
  REQUIRE(one.has_value());
  CHECK(cp::changed(one->left(), {Action::kRemove, {2}}, {}).error().reason == Reason::kInvalid);
  CHECK(cp::changed(one->left(), {Action::kRemove, {3}}, {}).has_value());
}

TEST_CASE("witness: votes and commits, is sent no command, holds nothing, and never leads") {
  CpCluster cluster({.members = 3, .witness = kWitness});
  bool commands_sent = false;
  look_for_commands(cluster, commands_sent);
  const int leader = cluster.elect();
  REQUIRE(leader != kWitness);
  for (int i = 0; i < 20; ++i) {
    CHECK(cluster.put_now(leader, "k" + std::to_string(i), "v").outcome == Outcome::kOk);
  }
  cluster.run(20);
  CHECK(!commands_sent);
  CHECK(last(cluster, kWitness) == last(cluster, leader));
  CHECK(cluster.engine(kWitness).applied() == cluster.engine(leader).applied());
  CHECK(cluster.engine(kWitness).revision() == Revision{1});
  CHECK(cluster.engine(kWitness).ready());

  // Alone with the one that does not lead, it lets that one lead; alone with nobody, nobody does.
  const int other = follower_of(cluster, leader);
  cluster.crash(leader);
  REQUIRE(cluster.elect() == other);
  CHECK(cluster.put_now(other, "k", "v").outcome == Outcome::kOk);
  cluster.crash(other);
  cluster.run(300);
  CHECK(cluster.leader() == 0);
  CHECK(!cluster.engine(kWitness).raft().is_leader());
}

TEST_CASE_FIXTURE(Witnessed, "witness: refuses clients, with the names of those who hold data") {
  cluster.run(50);
  for (const Reply& reply :
       {cluster.put_now(kWitness, "k", "v"), cluster.get_now(kWitness, "k"),
        cluster.wait(cluster.get(kWitness, "k", true)), cluster.ask(kWitness, HashRequest{}),
        cluster.ask(kWitness, LeaseGrantRequest{.ttl = 10})}) {
    CHECK(reply.outcome == Outcome::kFailed);
    CHECK(reply.reason == Reason::kWitness);
    CHECK(reply.detail.contains("n3 is a witness"));
    CHECK(reply.detail.contains("n1"));
    CHECK(reply.detail.contains("n2"));
  }
  int woken = 0;
  const auto stream = cluster.engine(kWitness).watch({.ready = [&woken] { ++woken; }});
  stream->create({.range = {"k", ""}});
  CHECK(woken > 0);
  const auto message = stream->next();
  REQUIRE(message.has_value());
  REQUIRE(message->end.has_value());
  CHECK(message->end->reason == Reason::kWitness);
  const auto backup = cluster.engine(kWitness).snapshot();
  REQUIRE(!backup.has_value());
  CHECK(backup.error().reason == Reason::kWitness);

  const StatusResult status = cluster.status(kWitness);
  CHECK(status.role == "witness");
  CHECK(status.errors.empty());
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: is not told what a member with data in step has not confirmed") {
  cluster.run(50);
  const Index before = last(cluster, leader);
  cluster.disk(other).held = true;
  const auto waiting = cluster.put(leader, "k", "v");
  cluster.run(10);
  CHECK(last(cluster, leader) > before);
  CHECK(last(cluster, kWitness) == before);
  CHECK(!*waiting);
  cluster.disk(other).held = false;
  cluster.run(2);
  REQUIRE(*waiting);
  CHECK((*waiting)->outcome == Outcome::kOk);
  CHECK(last(cluster, kWitness) == last(cluster, leader));

  SUBCASE("nor waited for when its disk hangs") {
    cluster.disk(other).held = true;
    const Micros hung = cluster.now();
    CHECK(cluster.put_now(leader, "k", "v2").outcome == Outcome::kOk);
    CHECK(cluster.now() - hung >= 2 * kElectionTimeout);
    const Micros then = cluster.now();
    CHECK(cluster.put_now(leader, "k", "v3").outcome == Outcome::kOk);
    CHECK(cluster.now() - then <= 2 * kTick);
  }
  SUBCASE("nor when its connection breaks") {
    cluster.crash(other);
    const Micros died = cluster.now();
    CHECK(cluster.put_now(leader, "k", "v2").outcome == Outcome::kOk);
    CHECK(cluster.now() - died <= 5 * kTick);
    // It comes back, is caught up, and is in step again.
    cluster.start(other);
    REQUIRE(cluster.run_until([&] { return last(cluster, other) == last(cluster, leader); }));
    cluster.run(60);
    cluster.disk(other).held = true;
    const Index tip = last(cluster, leader);
    cluster.put(leader, "k", "v3");
    cluster.run(10);
    CHECK(last(cluster, kWitness) == tip);
  }
}

TEST_CASE("witness: far behind, it is sent where the state ends and nothing of it") {
  CpCluster cluster(
      {.members = 3, .checkpoint_table_bytes = 2000, .log_window_bytes = 500, .witness = kWitness});
  const int leader = cluster.elect();
  cluster.crash(kWitness);
  cluster.put_keys(leader, 60, std::string(100, 'v'));
  cluster.start(kWitness);
  REQUIRE(cluster.run_until([&] { return last(cluster, kWitness) == last(cluster, leader); }));
  CHECK(cluster.disk(kWitness).installs > 0);
  CHECK(cluster.engine(kWitness).revision() == Revision{1});
  for (Space space : {Space::kHistory, Space::kNow}) {
    const Status read = cluster.base(kWitness).scan(space, "", "", [](ByteView, ByteView) {
      FAIL("a witness holds a row");
      return false;
    });
    CHECK(read.has_value());
  }
  // And it counts, after a restart too.
  cluster.restart(kWitness);
  cluster.crash(follower_of(cluster, leader));
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
}

TEST_CASE("witness: far behind as it is removed, it is sent no command on its way out") {
  CpCluster cluster(
      {.members = 3, .checkpoint_table_bytes = 2000, .log_window_bytes = 500, .witness = kWitness});
  bool commands_sent = false;
  look_for_commands(cluster, commands_sent);
  const int leader = cluster.elect();
  cluster.crash(kWitness);
  cluster.put_now(leader, "k", "v");
  const MemberId id = CpCluster::id(kWitness);
  REQUIRE(cluster.ask(leader, MemberChangeRequest{Action::kRemove, id}).outcome == Outcome::kOk);
  // Until no configuration that is kept knows it.
  for (int i = 0; i < 30; ++i) cluster.put_now(leader, "k", std::string(100, 'v'));
  const cp::Raft& raft = cluster.engine(leader).raft();
  REQUIRE(raft.config_at(cluster.engine(leader).applied()).record(id) == nullptr);
  REQUIRE(raft.progress().contains(id));
  CHECK(raft.is_witness(id));
  cluster.start(kWitness);
  cluster.run(100);
  CHECK(!commands_sent);
}

TEST_CASE("witness: one that is added votes by itself; one whose disk is lost is restored") {
  CpCluster cluster(2);
  const int leader = cluster.elect();
  const Reply joined = cluster.ask(leader, added(3, true));
  REQUIRE(joined.outcome == Outcome::kOk);
  const auto& list = std::get<MemberChangeResult>(joined.body).members;
  CHECK(list.back().witness);
  cluster.join(3);
  REQUIRE(cluster.run_until([&] { return cluster.engine(3).raft().config().is_voter({3}); }));
  cluster.run(20);
  CHECK(cluster.engine(3).is_witness());
  const int other = follower_of(cluster, leader);
  cluster.crash(other);
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
  cluster.start(other);
  REQUIRE(cluster.run_until([&] { return last(cluster, other) == last(cluster, leader); }));

  cluster.crash(3);
  cluster.wipe(3);
  cluster.start(3);
  REQUIRE(cluster.run_until([&] { return cluster.is_normal(3); }));
  cluster.run(20);
  CHECK(cluster.engine(3).is_witness());
  cluster.crash(leader);
  REQUIRE(cluster.elect() == other);
  CHECK(cluster.get_now(other, "k").outcome == Outcome::kOk);
}

TEST_CASE("witness: one that learns that it is one refuses what it took from clients before") {
  CpCluster cluster(2);
  const int leader = cluster.elect();
  REQUIRE(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
  REQUIRE(cluster.ask(leader, added(3, true)).outcome == Outcome::kOk);
  cluster.join(3);
  REQUIRE(!cluster.engine(3).is_witness());
  const auto stream = cluster.engine(3).watch({.ready = [] {}});
  stream->create({.range = {"k", ""}});
  REQUIRE(stream->next()->created);
  // It hears of its leader, and asks it, before the log tells what it is.
  cluster.drop<cp::Append>(3);
  REQUIRE(cluster.run_until([&] { return bool(cluster.engine(3).raft().leader()); }));
  const auto read = cluster.get(3, "k");
  const auto write = cluster.put(3, "k", "w");
  cluster.run(2);
  CHECK(!*read);
  CHECK(!*write);
  cluster.filter = nullptr;
  REQUIRE(cluster.run_until([&] { return cluster.engine(3).is_witness(); }));
  REQUIRE(cluster.run_until([&] { return *read && *write; }));
  CHECK((*read)->reason == Reason::kWitness);
  CHECK((*write)->outcome == Outcome::kUnknown);
  const auto last_word = stream->next();
  REQUIRE(last_word.has_value());
  REQUIRE(last_word->end.has_value());
  CHECK(last_word->end->reason == Reason::kWitness);
}

TEST_CASE("witness: a write that it forwarded before a change of leader is not reported failed") {
  CHECK(new_witness_reports_unknown());
}

TEST_CASE_FIXTURE(Witnessed, "witness: the office is never handed to it") {
  const Reply reply = cluster.ask(leader, MoveLeaderRequest{CpCluster::id(kWitness)});
  CHECK(reply.reason == Reason::kBadTransferee);
  CHECK(cluster.leader() == leader);
}

TEST_CASE("witness: one that is being removed does not lead by the configuration without it") {
  cp::RaftState state = state_of({.self = k3});
  for (int n : {1, 2, 3}) state.config.members.push_back(CpCluster::member(n));
  state.config.members[2].witness = true;
  const auto joint = cp::changed(state.config, {Action::kRemove, k3}, {});
  REQUIRE(joint.has_value());
  state.entries = joint_entries(*joint);
  cp::RaftOptions options;
  options.self = k3;
  cp::Raft raft(options, state, Rng{1});
  REQUIRE(!raft.config().is_member(k3));
  CHECK(raft.is_witness(k3));
  for (int i = 0; i < 300; ++i) raft.tick();
  CHECK(raft.role() == cp::Role::kFollower);
  raft.step(k1, heartbeat(1));
  raft.step(k1, {{1}, cp::TimeoutNow{}});
  CHECK(raft.role() == cp::Role::kFollower);
  // Nor does anybody vote for it.
  options.self = k2;
  state.hard.life = life_of(k2);
  cp::Raft other(options, state, Rng{1});
  other.step(k3, ask(2, {{1}, {2}}));
  other.persisted(other.take_ready().write);
  CHECK(other.hard_state().vote == MemberId{});
}

TEST_CASE_FIXTURE(
    Witnessed, "witness: a leader that is elected anew does not wait for one that is far behind") {
  cluster.crash(other);
  cluster.put_keys(leader, 200);
  cluster.start(other);
  cluster.filter = [this](int, int to, const cp::Message& message) {
    const auto* append = std::get_if<cp::Append>(&message.body);
    return to != other || append == nullptr || append->entries.size() <= 1;  // it takes very long
  };
  cluster.restart(leader);
  REQUIRE(cluster.run_until([&] { return cluster.engine(leader).raft().is_leader(); }));
  const Micros elected = cluster.now();
  REQUIRE(cluster.run_until([&] { return cluster.engine(leader).raft().established(); }));
  CHECK(cluster.now() - elected <= 5 * kTick);
  CHECK(cluster.put_now(leader, "k", "v").outcome == Outcome::kOk);
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: a disk that confirms now and then is not waited for again and again") {
  cluster.run(50);
  int slow = 0;
  for (int i = 0; i < 50; ++i) {
    cluster.disk(other).held = i % 6 != 5;
    const Micros began = cluster.now();
    cluster.put_now(leader, "k", std::to_string(i));
    if (cluster.now() - began > 10 * kTick) ++slow;
    while (cluster.now() - began < 100 * kMillisecond) cluster.run();
  }
  CHECK(slow <= 3);  // until it is out of step
}
