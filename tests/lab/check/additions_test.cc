#include "lab/check/additions.h"
#include "tests/lab/check/operations.h"

#include <doctest/doctest.h>

namespace capstan::lab {
namespace {

Operation add(Micros start, Micros end, Outcome outcome = Outcome::kOk) {
  return {.kind = OpKind::kAdd, .key = "k", .start = start, .end = end, .outcome = outcome};
}
Accounts settled(const History& history, const char* value) {
  const FinalState nodes[] = {{.name = "n1", .dump = {{"k", {value, 1}}}}};
  return settle_additions(Mode::kAp, history, nodes);
}

TEST_CASE("additions: the number is what was acknowledged, and what was unknown may be in it") {
  const History history{add(0, 5), add(2, 9), add(3, 4, Outcome::kUnknown),
                        add(3, 4, Outcome::kFailed)};
  CHECK(settled(history, "2").verdict == Verdict::kYes);
  CHECK(settled(history, "2").merged == 2);
  CHECK(settled(history, "3").unknown_applied == 1);
  CHECK(settled(history, "3").verdict == Verdict::kYes);
  CHECK(settled(history, "1").verdict == Verdict::kNo);
  CHECK(settled(history, "1").unaccounted == 1);
  CHECK(settled(history, "4").verdict == Verdict::kNo);
  CHECK(settle_additions(Mode::kCp, history, {}).unaccounted == 2);
}

TEST_CASE("additions: a read sees all that was acknowledged before it, and nothing from later") {
  struct Row {
    std::optional<std::string> value;
    bool fits, is_short;
  };
  for (const auto& [value, fits, is_short] : {Row{{}, false, true}, Row{"1", true, false},
                                              Row{"2", true, false}, Row{"3", false, false}}) {
    const History history{add(0, 5), add(8, 20), got(value, 10, 15), add(16, 18)};
    CHECK((check_reads_of_numbers(history).verdict == Verdict::kYes) == fits);
    CHECK(count_marked_reads(history, find_short_reads(history)).stale == (is_short ? 1 : 0));
  }
}

}  // namespace
}  // namespace capstan::lab
