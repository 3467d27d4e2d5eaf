#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "cp/engine/past_log.h"
#include "tests/cp/engine/lost_writes.h"
#include "tests/cp/raft/raft_builder.h"

namespace capstan::test {
namespace {

TEST_CASE("conflict: the holder of lost writes stops, and stops again after a restart") {
  for (const LostWrites::Options options :
       {LostWrites::Options{0, false}, {1, false}, {40, false}, {5, true}, {40, true}}) {
    CAPTURE(options.new_writes);
    CAPTURE(options.by_snapshot);
    LostWrites lost(options);
    lost.cluster.elect();
    CHECK(lost.holder_stops());
    CHECK(lost.cluster.put_now(lost.cluster.elect(), "k", "v").outcome == Outcome::kOk);
    CHECK(lost.holder_stops_again());
    bool stopped = false;
    lost.cluster.engine(lost.holder).stop([&] { stopped = true; });
    CHECK(lost.cluster.run_until([&] { return stopped; }));
  }
}

TEST_CASE("conflict: the holder serves no linearizable read before the logs are compared") {
  CHECK(LostWrites({}).holder_serves_no_early_read());
}

TEST_CASE("conflict: a contradiction is refused, and stops the member once it is committed") {
  cp::Raft raft = member({});
  raft.step(k2, append(1, {}, {1, 1, 1}, 3));
  raft.persisted(raft.take_ready().write);
  raft.step(k3, append(2, {{1}, {1}}, {2}, 1));
  CHECK(!raft.has_conflict());
  CHECK(!raft.matches_leader());
  CHECK(raft.take_ready().send_after_durable.empty());
  raft.step(k3, append(2, {{1}, {1}}, {2}, 2));
  CHECK(raft.has_conflict());
  CHECK(raft.log().last() == cp::EntryId{{1}, {3}});
}

TEST_CASE("conflict: two leaders of one term are told apart by their entries") {
  const auto entry = [](const char* data) {
    return cp::Message{
        {1}, cp::Append{{}, {1}, {{{1}, {1}, cp::EntryKind::kCommands, shared_bytes(data)}}}};
  };
  cp::Raft raft = member({});
  raft.step(k2, entry("a"));
  raft.step(k2, entry("a"));
  CHECK(!raft.has_conflict());
  raft.step(k3, entry("b"));
  CHECK(raft.has_conflict());
}

TEST_CASE("conflict: a snapshot must contain the last committed entry") {
  const auto conflicts = [](cp::EntryId last, std::vector<cp::EntryId> terms) {
    cp::Raft raft = member({});
    raft.step(k2, append(3, {}, {1, 3, 3, 3}, 3));
    raft.step(k3, {{5}, cp::SnapshotChunk{last, 1, 0, false, {}, 0, std::move(terms)}});
    return raft.has_conflict();
  };
  CHECK(!conflicts({{5}, {9}}, {}));
  CHECK(!conflicts({{3}, {2}}, {{{1}, {1}}, {{3}, {2}}}));
  CHECK(!conflicts({{5}, {9}}, {{{1}, {1}}, {{3}, {2}}, {{5}, {4}}}));
  CHECK(conflicts({{5}, {9}}, {{{1}, {1}}, {{3}, {2}}, {{5}, {3}}}));
  CHECK(conflicts({{5}, {9}}, {{{1}, {1}}, {{5}, {4}}}));
  CHECK(conflicts({{5}, {3}}, {}));
  CHECK(conflicts({{2}, {9}}, {}));
}

TEST_CASE("conflict: the terms before the base of the log stay known") {
  const std::vector<cp::EntryId> terms{{{1}, {1}}, {{3}, {5}}, {{4}, {20}}};
  cp::PastLog past;
  past.reset({{3}, {10}}, terms);
  CHECK(past.terms_up_to({10}) == std::vector<cp::EntryId>{terms[0], terms[1]});
  CHECK(past.term_at({4}) == Term{1});
  CHECK(!past.position_behind({4}));
  past.reset(terms[2], terms);
  CHECK(past.terms_up_to({20}) == terms);
}

}  // namespace
}  // namespace capstan::test
