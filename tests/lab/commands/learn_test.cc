// The lessons: by what they themselves tell to type, on real nodes.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "lab/commands/lessons.h"
#include "lab/run/child_process.h"
#include "tests/lab/commands/run_compare.h"
#include "tests/support/shell.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {
namespace {

TEST_CASE("learn: 11 lessons, each step done by its own line and by nothing else") {
  CHECK(lessons().size() == 11);
  for (const Lesson& lesson : lessons()) {
    for (const Step& step : lesson.steps) {
      CAPTURE(step.task);
      CHECK(!step.done({}));
      CHECK(!step.done({{"help"}, Mode::kCp, "n1", 0}));
      for (const std::string_view text : {step.task, step.seen, step.otherwise, lesson.opening}) {
        for (std::size_t at = 0, end = 0; end != std::string_view::npos; at = end + 1) {
          end = text.find('\n', at);
          CHECK(text.substr(at, end - at).size() <= 80);
        }
      }
    }
  }
}

TEST_CASE("learn: who has everything shown gets through, and the file says so") {
  const test::TempDir scratch;
  const auto run = [&](const std::string& line) {
    return test::run_line("cd " + scratch.path() + " && TMPDIR=. " + line);
  };
  const std::string learn = capstan_program() + " learn";
  const test::Said all = run("yes show | head -60 | " + learn);
  INFO(all.out);
  CHECK(all.code == 0);
  CHECK(all.out.find("You have finished the last lesson.") != std::string::npos);
  // What the texts claim to be seen.
  for (const char* seen :
       {"refused: no quorum. n1 reaches 1 of 3", "unknown: no majority",
        "key1  mine  lost to  theirs", "cannot give the level quorum", "\nfree\n",
        "the counter has 5 left, but this node holds rights to only 0", "\n2\n"}) {
    CAPTURE(seen);
    CHECK(all.out.find(seen) != std::string::npos);
  }
  const test::Said graded = run(learn + " --grade capstan-learn.json none.json");
  CHECK(graded.code == 1);
  CHECK(
      graded.out.find("capstan-learn.json  1  2  3  4  5  6  7  8  9  10  11   49 of 49 steps, 49 "
                      "using show\n") != std::string::npos);
  CHECK(graded.out.find("none.json: not a capstan learn progress file") != std::string::npos);

  // Who does a lesson again, and leaves, has done it all the same.
  CHECK(run("printf 'show\\nquit\\n' | " + learn + " 1").code == 0);
  CHECK(run(learn + " --grade capstan-learn.json").code == 0);

  // A refusal that is said to have been none does not fit any more, nor what comes behind it.
  std::string text = file_text(scratch.path() + "/capstan-learn.json");
  text.replace(text.find("\"code\": 4"), 9, "\"code\": 0");
  std::ofstream(scratch.path() + "/other.json") << text;
  const test::Said caught = run(learn + " --grade other.json");
  CHECK(caught.code == 1);
  CHECK(caught.out ==
        "other.json  1  2  .  4  5  6  7  8  9  10  11   45 of 49 steps, 45 using show\n");
  CHECK(run("ls -d capstan-demo-* 2>/dev/null").out.empty());
}

}  // namespace
}  // namespace capstan::lab
