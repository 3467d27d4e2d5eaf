#include "lab/run/incident.h"

#include <doctest/doctest.h>

#include "lab/report/report.h"
#include "tests/lab/report/lab_fixture.h"

namespace capstan::lab {
namespace {

TEST_CASE("incident: a comparison is done again as it was planned") {
  RunRecord record = small_record();
  record.plan = {.seed = 9,
                 .nodes = 5,
                 .type = ValueType::kSiblings,
                 .sides = {{0, 1}, {2, 3, 4}},
                 .fault = Fault::kSlowDisk,
                 .leader = 1,
                 .cut_at = 2 * kSecond,
                 .heal_at = 4 * kSecond};
  const std::string json = report_json(record, figures_of(record));
  const Result<Incident> incident = read_incident({json});
  REQUIRE(incident);
  REQUIRE(incident->plan);
  CHECK(*incident->plan == record.plan);
  CHECK(plan_load(*incident->plan) == plan_load(record.plan));
  CHECK(incident->plan->cut_at == 2 * kSecond);
  CHECK(incident->nodes.size() == 5);
  const std::size_t at = json.find("slow-disk", json.find("fault"));
  const Result<Incident> other =
      read_incident({json.substr(0, at) + "flood" + json.substr(at + 9)});
  REQUIRE(!other);
  CHECK(other.error().context.contains(R"(: field "fault" is "flood"; expected one of cut, )"));
}

// Two nodes' records as they may lie there: each with its own list of members, one that began a new
// file, one that was cut short by a crash.
TEST_CASE("incident: a new file is no new start, and a torn line stands before one") {
  const std::string one =
      R"({"v":1,"incident":"n1","mode":"cp","members":["n1","n2"]}
{"at":100,"took":50,"op":"put","key":"a","outcome":"ok"}
{"v":1,"incident":"n1","mode":"cp","members":["n1","n2"],"goes_on":true}
{"at":120,"took":5,"op":"get","key":"a","outcome":"ok"}
)";
  const std::string other =
      R"({"v":1,"incident":"n2","mode":"cp","members":["n2","n1","n3"]}
{"at":110,"took":5,"op":"get","key":"a","outcome":"ok"}
{"at":130,"took":5,"op":"pu

{"v":1,"incident":"n2","mode":"cp","members":["n2","n1"]}
{"at":900,"took":5,"op":"get","key":"a","outcome":"ok"}
)";
  const Result<Incident> incident = read_incident({one, other});
  REQUIRE(incident);
  CHECK(incident->nodes == std::vector<std::string>{"n1", "n2", "n3"});
  CHECK(incident->load.size() == 4);
  REQUIRE(incident->changes.size() == 2);  // n2 was down, n1 was not
  CHECK(incident->changes[0].a == 1);
  CHECK(incident->changes[0].b == 1);
  CHECK(!read_incident({other + "{\"at\":1000\n{\"at\":1001,\"op\":\"get\"}\n"}));
}

}  // namespace
}  // namespace capstan::lab
