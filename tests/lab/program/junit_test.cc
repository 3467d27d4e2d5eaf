#include "lab/program/junit.h"

#include <doctest/doctest.h>

#include <array>
#include <utility>

namespace capstan::lab {
namespace {

// One line per test: group, name, outcome, milliseconds and message.
std::string junit_summary(std::string_view xml) {
  const auto tests = parse_junit(xml);
  if (!tests) return tests.error().context;
  std::string text;
  for (const TestCase& test : *tests) {
    text += test.group + '|' + test.name + '|' +
            std::array{"passed", "failed", "skipped"}[std::to_underlying(test.outcome)] + '|' +
            (test.duration < 0 ? "?" : std::to_string(test.duration / kMillisecond)) + '|' +
            test.message + '\n';
  }
  return text;
}

TEST_CASE("junit: pytest's report, in which a failed teardown repeats the test") {
  CHECK(junit_summary(R"(<?xml version="1.0" encoding="utf-8"?><testsuites><testsuite name="pytest">
    <testcase classname="t.Cart" name="test_add[a/b]" time="0.012"/>
    <testcase classname="t" name="test_pay" time="0.003"><failure message="assert 1 &lt; 0">x</failure></testcase>
    <testcase classname="t" name="test_pay" time="0.001"><error message="failed on teardown"/></testcase>
    <testcase classname="t" name="test_old" time="0.000"><skipped type="pytest.xfail"/></testcase>
    </testsuite></testsuites>)") ==
        "t.Cart|test_add[a/b]|passed|12|\nt|test_pay|failed|4|assert 1 < 0\n"
        "t|test_old|skipped|0|\n");
}

TEST_CASE("junit: Jest and Node.js name the group in the suite") {
  CHECK(junit_summary(R"(<testsuites><testsuite name="cart">
    <testcase classname="cart adds" name="cart adds" time="1.5"><failure>Error: no</failure></testcase>
    </testsuite></testsuites>)") == "cart|cart adds|failed|1500|Error: no\n");
  // Node.js writes control characters, which XML does not allow.
  CHECK(junit_summary("<testsuites><testcase name='top' time='0.002001' classname='test'/>"
                      "<testsuite name='a'><testsuite name='b'>"
                      "<testcase name='in\x1b' time='0' classname='test'/>"
                      "</testsuite></testsuite><!-- tests 2 --></testsuites>") ==
        "|top|passed|2|\na > b|in\\x1b|passed|0|\n");
}

TEST_CASE("junit: a Go test with subtests counts only if it fails by itself") {
  CHECK(
      junit_summary(R"(<testsuite name="pkg">
    <testcase classname="pkg" name="TestA/x" time="0.01"><failure message="Failed"><![CDATA[a_test.go:3: no]]></failure></testcase>
    <testcase classname="pkg" name="TestA" time="0.01"><failure message="Failed"/></testcase>
    <testcase classname="pkg" name="TestB" time="0.02"><failure message="Failed"/></testcase>
    <testcase classname="pkg" name="TestB/x" time="0.02"/></testsuite>)") ==
      "pkg|TestA/x|failed|10|a_test.go:3: no\npkg|TestB|failed|0|Failed\npkg|TestB/x|passed|20|\n");
}

TEST_CASE("junit: a duration that is no plain number is unknown") {
  for (const std::string time : {"", "1,5", "1,234.5", "-1", "nan", "1e99", "2s"})
    CHECK(junit_summary("<testsuite><testcase name='a' time='" + time + "'/></testsuite>") ==
          "|a|passed|?|\n");
}

TEST_CASE("junit: another document is an error that names the cause") {
  CHECK(junit_summary("<testsuite>\n<testcase name='a'").starts_with("invalid XML in line 2: "));
  CHECK(parse_junit("").error().code == ErrorCode::kMalformed);
  CHECK(parse_junit("<coverage/>").error().code == ErrorCode::kNotFound);
}

TEST_CASE("junit: tests with one name get different IDs") {
  auto tests =
      parse_junit("<testsuite><testcase name='a'/><testcase name='a'/></testsuite>").value();
  number_equal_ids(tests);
  REQUIRE(tests.size() == 2);
  CHECK(tests[0].id != tests[1].id);
}

}  // namespace
}  // namespace capstan::lab
