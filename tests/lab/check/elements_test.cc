#include "lab/check/elements.h"
#include "tests/lab/check/operations.h"

#include <doctest/doctest.h>

namespace capstan::lab {
namespace {

Operation insert(const char* value, Micros start, Micros end,
                 std::optional<std::string> previous = std::nullopt,
                 Outcome outcome = Outcome::kOk) {
  Operation op = put(value, start, end, outcome);
  op.kind = OpKind::kInsert;
  return previous ? with_previous(op, std::move(previous)) : op;
}
Accounts accounts_of(const History& history, const char* content) {
  const FinalState nodes[] = {{.name = "n1", .dump = {{"k", {content}}}}};
  return settle_elements(Mode::kAp, history, nodes);
}

TEST_CASE("elements: what was acknowledged is there, or replaced by who had seen it") {
  const History history{insert("a", 0, 1), insert("b", 2, 3), insert("c", 4, 5, "a"),
                        insert("d", 6, 7, "b", Outcome::kUnknown),
                        insert("e", 6, 7, std::nullopt, Outcome::kFailed)};
  const Accounts good = accounts_of(history, "b,c");
  CHECK(good.verdict == Verdict::kYes);
  CHECK(good.merged == 2);
  CHECK(good.superseded == 1);
  CHECK(good.unknown_not_applied == 1);
  CHECK(accounts_of(history, "c,d").verdict == Verdict::kYes);
  CHECK(accounts_of(history, "c,d").unknown_applied == 1);
  CHECK(accounts_of(history, "b").unaccounted == 1);
  CHECK(accounts_of(history, "b").verdict == Verdict::kNo);
  CHECK(accounts_of(history, "b,c,e").verdict == Verdict::kNo);  // which was refused
  CHECK(settle_elements(Mode::kCp, history, {}).unaccounted == 1);
}

TEST_CASE("elements: a read has what was acknowledged before it, and nothing from later") {
  struct Row {
    std::optional<std::string> content;
    bool fits, lacks;
  };
  const History writes{insert("a", 0, 1), insert("b", 2, 3), insert("c", 8, 20, "a"),
                       insert("z", 16, 18)};
  for (const auto& [content, fits, lacks] :
       {Row{"a,b", true, false}, Row{"b,c", true, false}, Row{"b", true, false},
        Row{"a", false, true}, Row{{}, false, true}, Row{"b,z", false, false}}) {
    History history = writes;
    history.push_back(got(content, 10, 15));
    const std::string shown = content.value_or("nothing");
    INFO(shown);
    CHECK((check_reads_of_elements(history).verdict == Verdict::kYes) == fits);
    CHECK(count_marked_reads(history, find_lacking_reads(history)).stale == (lacks ? 1 : 0));
  }
}

TEST_CASE("elements: what a key holds is told in order, and read back") {
  CHECK(content_of({"v12", "v1", "v3"}) == "v1,v12,v3");
  CHECK(content_of({}).empty());
  CHECK(values_in("").empty());
  CHECK(values_in("v1") == std::vector<std::string_view>{"v1"});
  CHECK(values_in("v1,v12,v3") == std::vector<std::string_view>{"v1", "v12", "v3"});
}

}  // namespace
}  // namespace capstan::lab
