#include "lab/run/divergence_meter.h"

#include <doctest/doctest.h>

#include <random>

#include "lab/check/elements.h"

namespace capstan::lab {
namespace {

Operation sibling_write(Micros at, const std::string& context, Outcome outcome = Outcome::kOk) {
  Operation op;
  op.kind = OpKind::kInsert;
  op.key = "k";
  op.value = std::to_string(at);
  op.end = at;
  op.outcome = outcome;
  op.saw_previous = true;
  if (!context.empty()) op.previous = context;
  return op;
}

bool siblings_diverge(const History& history, const std::vector<std::string>& contents,
                      Micros settled) {
  std::vector<std::unique_ptr<Dump>> dumps;
  dumps.reserve(contents.size());
  for (const std::string& content : contents) {
    dumps.push_back(std::make_unique<Dump>(Dump{{"k", {content, 0}}}));
  }
  return DivergenceMeter().count(history, dumps, settled) > 0;
}

TEST_CASE("divergence: the states of a single copy agree, whatever the age of a write's context") {
  for (unsigned seed = 1; seed <= 200; ++seed) {
    CAPTURE(seed);
    std::mt19937 random(seed);
    History history;
    std::vector<std::string> siblings;
    std::vector<std::string> states{""};
    for (Micros at = 1; at <= 12; ++at) {
      const std::string context = states[random() % states.size()];
      const Outcome outcome = random() % 3 == 0 ? Outcome::kUnknown : Outcome::kOk;
      history.push_back(sibling_write(at, context, outcome));
      for (const std::string_view replaced : values_in(context)) std::erase(siblings, replaced);
      siblings.push_back(history.back().value);
      states.push_back(content_of(siblings));
    }
    CHECK_FALSE(siblings_diverge(history, {states.begin() + 8, states.end()}, 9));
  }
}

TEST_CASE("divergence: a recent sibling does not hide a missing write") {
  const History history{sibling_write(1, ""), sibling_write(2, "1"), sibling_write(9, "1")};
  CHECK(siblings_diverge(history, {"2", "9"}, 5));
  CHECK(siblings_diverge(history, {"2", "1,2"}, 5));
  CHECK_FALSE(siblings_diverge(history, {"2", "2,9"}, 5));
}

}  // namespace
}  // namespace capstan::lab
