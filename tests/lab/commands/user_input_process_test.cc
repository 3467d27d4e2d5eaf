// The lab commands accept input in the forms that users type and paste.
#include <doctest/doctest.h>

#include <filesystem>
#include <string>

#include "lab/commands/lessons.h"
#include "tests/support/shell.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {
namespace {

// Runs capstan in a temporary directory that is also its home directory.
class TemporaryHome {
 public:
  test::Said run(const std::string& arguments, const std::string& input = "") const {
    return test::run_line("cd " + directory_.path() + " && printf '" + input +
                          "' | HOME=$PWD TMPDIR=$PWD " + test::capstan_program() + ' ' + arguments);
  }
  bool has(const std::string& path) const { return std::filesystem::exists(directory_ / path); }

 private:
  test::TempDir directory_;
};

TEST_CASE("input: demo accepts a leading program name and values in any case") {
  const test::Said demo = TemporaryHome().run("demo --load=0",
                                              "capstan use AP\n"
                                              "./run put capstan pasted\n"
                                              "capstan lab load 1 Counters\n"
                                              "capstan lab load OFF\n"
                                              "capstan\n"
                                              "capstan lab heal\n"
                                              "build/capstan get capstan\n");
  INFO(demo.out);
  CHECK(demo.code == 0);
  CHECK(demo.out.ends_with("\npasted\n"));
}

TEST_CASE("input: learn accepts a leading program name and a one-sided partition") {
  const TemporaryHome home;
  const test::Said lesson = home.run("learn 2 '--file=~/progress.json'",
                                     "capstan lab cut n1\n./run status\nuse AP\ncapstan status\n");
  INFO(lesson.out);
  CHECK(home.has("progress.json"));
  CHECK(home.run("learn --grade '~/progress.json'").out.ends_with(" 4 of 49 steps\n"));
}

TEST_CASE("input: learn accepts a keyspace mode in any case") {
  CHECK(lessons()[8].steps.front().done(
      {{"keyspace", "create", "likes/", "--mode=AP"}, Mode::kCp, "", 0}));
}

TEST_CASE("input: the quiz hides its answers and accepts them in any case") {
  const TemporaryHome home;
  const test::Said quiz =
      home.run("learn 8", "compare --quick --net=virtual --rate=10\nAP\nCP\nAp\nshow\n");
  INFO(quiz.out);
  CHECK(quiz.out.contains("\n     compare --quick\n"));
  CHECK_FALSE(quiz.out.contains("\n     cp\n"));
  CHECK_FALSE(quiz.out.contains("\n     ap\n"));
  CHECK(quiz.out.contains("Consider what a stale balance"));
  CHECK(
      home.run("learn --grade capstan-learn.json").out.ends_with(" 4 of 49 steps, 1 using show\n"));
}

TEST_CASE("input: compare, check and replay accept any case and home-relative paths") {
  const TemporaryHome home;
  const test::Said compare = home.run(
      "compare --quick --rate=10 --keys=5 --history --net=Virtual --type=REGISTER "
      "--durability=SYNC --scenario=Minority-Leader --cut=n2 '--out=~/reports'");
  INFO(compare.out);
  REQUIRE(compare.code == 0);
  CHECK(compare.out.contains("partition: n2 | n1 n3"));
  const std::string stem = "~/reports/compare-7-minority-leader-n2_n1n3";
  CHECK(home.run("check '" + stem + ".ap.jsonl' --for=Linearizable '--svg=~/a.svg'").code == 1);
  CHECK(home.has("a.svg"));
  CHECK(home.run("replay '" + stem + ".json' '--as=CP, AP:Counter'").code == 0);
  CHECK_FALSE(home.has("~"));
}

// Each command stops at the flag that it validates last, so it has accepted all the others.
TEST_CASE("input: bench and maelstrom accept any case, compound durations and size suffixes") {
  const TemporaryHome home;
  CHECK(home.run("bench --op=GET --consistency=S --key-bytes=1Ki --value-bytes=1Mi --warmup=1m30s "
                 "'--endpoints=:1, HTTP://[::1]:1/' --duration=0s")
            .out.contains("--duration=0s is invalid"));
  CHECK(home.run("maelstrom --workload=G-Set --mode=CP --election-timeout=0s1ms")
            .out.contains("--election-timeout=0s1ms is invalid; expected at least 50ms."));
}

}  // namespace
}  // namespace capstan::lab
