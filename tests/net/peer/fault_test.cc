#include "net/peer/faults.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace capstan::net {
namespace {

const std::vector<std::string> kThree = {"n1", "n2", "n3"};
const std::vector<std::string> kFive = {"n1", "n2", "n3", "n4", "n5"};

std::string text_of(const Cut& cut) {
  std::string out;
  for (const DirectedDrop& drop : cut.drops) out += drop.from + '>' + drop.to + ' ';
  return out;
}

TEST_CASE("cut: sides are parted by slashes, names by commas, blanks mean nothing") {
  for (const char* text : {"n1 / n2,n3", "n1/n2,n3", " n1 /n3 , n2 ", "n1\t/ n2,n3"}) {
    CAPTURE(text);
    const Result<Cut> cut = parse_cut(text, kThree);
    REQUIRE(cut);
    CHECK(text_of(*cut) == "n1>n2 n1>n3 n2>n1 n3>n1 ");
    CHECK(cut->notes.empty());
  }
}

TEST_CASE("cut: a single side is isolated from all other members") {
  const Result<Cut> one = parse_cut("n1 ", kThree);
  REQUIRE(one);
  CHECK(text_of(*one) == "n1>n2 n1>n3 n2>n1 n3>n1 ");
  CHECK(one->notes.empty());

  const Result<Cut> two = parse_cut("n4,n2", kFive);
  REQUIRE(two);
  const Cut spelled_out = parse_cut("n4,n2 / n1,n3,n5", kFive).value();
  CHECK(two->sides == spelled_out.sides);
  CHECK(two->drops == spelled_out.drops);
  CHECK(two->notes.empty());

  CHECK(!parse_cut("n9", kThree));
  CHECK(!parse_cut("n1", {"n1"}));
}

TEST_CASE("cut: three sides are cut from each other, both ways") {
  const Result<Cut> cut = parse_cut("n1,n2 / n3,n4 / n5", kFive);
  REQUIRE(cut);
  CHECK(cut->drops.size() == 2 * (4 + 2 + 2));
  CHECK(cut->sides.size() == 3);
  CHECK(cut->notes.empty());
}

TEST_CASE("cut: who is named on no side still reaches both, and that is said") {
  const Result<Cut> one = parse_cut("n1 / n2", kThree);
  REQUIRE(one);
  CHECK(text_of(*one) == "n1>n2 n2>n1 ");
  REQUIRE(one->notes.size() == 1);
  CHECK(one->notes[0] ==
        "partial partition: n3 still reaches n1 and n2. To isolate n1: capstan lab cut n1 / n2,n3");
  const Result<Cut> two = parse_cut("n1,n2 / n3", kFive);
  REQUIRE(two);
  CHECK(two->notes.at(0) ==
        "partial partition: n4 and n5 still reach n1, n2 and n3. To isolate n1 and n2: capstan lab "
        "cut n1,n2 / n3,n4,n5");
}

TEST_CASE("cut: what makes no sense is answered with a sentence that shows the way") {
  struct Row {
    const char* text;
    const char* says;
  };
  const Row rows[] = {
      {"n1,n2,n3",
       "\"n1,n2,n3\" names every node, so the other side is empty. Example: capstan lab cut n1 / "
       "n2,n3"},
      {"", "empty side or name"},
      {"n1 /", "empty side or name. Example: capstan lab cut n1 / n2,n3"},
      {"/ n1", "empty side or name"},
      {"n1 / n2,,n3", "empty side or name"},
      {"n1 / n4", "unknown node \"n4\"; the members are n1, n2 and n3"},
      {"n1,n2 / n2,n3", "n2 is listed twice; a node can be on only one side"},
      {"n1 n2 / n3", "unknown node \"n1 n2\""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.text);
    const Result<Cut> cut = parse_cut(row.text, kThree);
    REQUIRE(!cut);
    CHECK(cut.error().code == ErrorCode::kInvalid);
    CHECK(cut.error().context.find(row.says) != std::string::npos);
  }
}

TEST_CASE("oneway: frames of the first to the second are dropped, nothing else") {
  for (const char* text : {"n1 n2", "n1 > n2", "n1>n2", "  n1   n2 "}) {
    CAPTURE(text);
    const Result<Cut> cut = parse_oneway(text, kThree);
    REQUIRE(cut);
    CHECK(text_of(*cut) == "n1>n2 ");
    CHECK(cut->notes.at(0) ==
          "asymmetric partition: n2 receives no messages from n1; n3 still reaches both");
  }
  CHECK(parse_oneway("n1 n1", kThree).error().context.find("itself") != std::string::npos);
  CHECK(!parse_oneway("n1", kThree));
  CHECK(!parse_oneway("n1 n2 n3", kThree));
  CHECK(!parse_oneway("n1 n9", kThree));
}

TEST_CASE("cut: each node's part names its own links and directions") {
  const Cut cut = parse_cut("n1 / n2,n3", kThree).value();
  const std::vector<NamedFault> first = faults_of(cut, "n1"), second = faults_of(cut, "n2");
  REQUIRE(first.size() == 2);
  CHECK(first[0].peer == "n2");
  CHECK((first[0].drop_in && first[0].drop_out));
  REQUIRE(second.size() == 1);
  CHECK(second[0].peer == "n1");
  const Cut oneway = parse_oneway("n1 n2", kThree).value();
  CHECK((!faults_of(oneway, "n1")[0].drop_in && faults_of(oneway, "n1")[0].drop_out));
  CHECK((faults_of(oneway, "n2")[0].drop_in && !faults_of(oneway, "n2")[0].drop_out));
  CHECK(faults_of(oneway, "n3").empty());
}

TEST_CASE("faults: each has a direction and an end, and a new set replaces the old") {
  Faults faults;
  CHECK(!faults.drops_in(MemberId{2}, 0));
  faults.cut({{MemberId{2}, true, false, 100}, {MemberId{3}, true, true, 200}});
  CHECK(faults.drops_in(MemberId{2}, 99));
  CHECK(!faults.drops_out(MemberId{2}, 99));
  CHECK(!faults.drops_in(MemberId{2}, 100));
  CHECK(faults.drops_out(MemberId{3}, 199));
  CHECK(faults.show(99).size() == 2);
  CHECK(faults.show(150).size() == 1);
  CHECK(faults.show(200).empty());
  faults.cut({{MemberId{1}, true, true, 300}});
  CHECK(!faults.drops_in(MemberId{3}, 150));
  faults.heal();
  CHECK(!faults.drops_in(MemberId{1}, 150));
}

TEST_CASE("faults: delay and loss have ends of their own, and a new cut leaves them") {
  const MemberId peer{2};
  Faults faults;
  faults.set({.peer = peer, .out = true, .until = 100, .kind = FaultKind::kDelay, .delay = 30});
  faults.set(
      {.peer = peer, .out = true, .until = 200, .kind = FaultKind::kLoss, .loss_percent = 40});
  faults.cut({{MemberId{3}, true, true, 300}});
  CHECK(faults.delay_to(peer, 99) == 30);
  CHECK(faults.delay_to(peer, 100) == 0);
  CHECK(faults.loss_percent_to(peer, 199, 1) == 40);
  CHECK(faults.loss_percent_to(MemberId{3}, 99, 1) == 0);
  CHECK(!faults.drops_out(peer, 99));
  CHECK(faults.show(99).size() == 3);
  CHECK(faults.show(150).size() == 2);
  faults.set({.peer = peer, .out = true, .until = 300, .kind = FaultKind::kLoss});
  CHECK(faults.loss_percent_to(peer, 150, 1) == 0);
  CHECK(faults.show(150).size() == 1);
  faults.set({.peer = peer,
              .out = true,
              .until = 300,
              .kind = FaultKind::kLoss,
              .loss_percent = 100,
              .above_bytes = 1400});
  CHECK(faults.loss_percent_to(peer, 150, 1400) == 0);
  CHECK(faults.loss_percent_to(peer, 150, 1401) == 100);
}

}  // namespace
}  // namespace capstan::net
