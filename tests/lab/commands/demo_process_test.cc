// The demo as someone plays with it: at a terminal, and from a pipe.
#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>

#include "tests/lab/commands/run_compare.h"
#include "tests/support/shell.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {
namespace {

namespace fs = std::filesystem;

// A demo at a terminal whose nodes are all gone in the end.
struct Played {
  ~Played() {
    CHECK(fs::is_empty(scratch.path()));
    CHECK(processes_mentioning(scratch.path()).empty());
  }
  bool sees(const std::string& text) { return demo.read_until(text); }
  // What is typed before the prompt is there may be read in another way.
  void enter(const std::string& line) {
    REQUIRE(sees("> "));
    demo.type(line);
  }
  // Repeats `line` in the CP cluster until its output contains `text`.
  void until_seen(const std::string& line, const std::string& text) {
    for (bool seen = false; !seen;) {
      const std::size_t before = demo.output().size();
      enter(line);
      enter("use cp\n");
      seen = demo.output().find(text, before) != std::string::npos;
    }
  }

  test::TempDir scratch;
  RunningProgram demo{{"demo"}, scratch.path(), RunningProgram::On::kTerminal};
};

TEST_CASE("demo: a cut that CP refuses to write through and AP does not") {
  Played at;
  at.enter("put greeting hello\n");
  CHECK(at.sees("ok n"));
  at.enter("lab cut n1 / n2,n3\n");
  CHECK(at.sees("partitioned for 60.0 s"));
  // Of a write that was on its way when the cut came nobody knows.
  at.until_seen("put greeting salut --node n1\n", "refused: no quorum");
  at.enter("use ap\n");
  at.enter("node n1\n");
  CHECK(at.sees("ap n1"));
  at.enter("put greeting salut\n");
  CHECK(at.sees("ok "));  // "(local)" once it has noticed
  CHECK(at.sees("n1:1:"));
  at.enter("lab heal\n");
  CHECK(at.sees("healed"));
  at.enter("quit\n");
  CHECK(at.demo.wait() == 0);
}

TEST_CASE("demo: where the terminal takes no UTF-8 every word is plain ASCII") {
  const test::TempDir scratch;
  RunningProgram demo({"demo"}, scratch.path(), RunningProgram::On::kTerminal, "C");
  REQUIRE(demo.read_until("> "));
  demo.type("put greeting hello\n");
  REQUIRE(demo.read_until("ok n"));
  REQUIRE(demo.read_until("> "));
  demo.type("quit\n");
  CHECK(demo.wait() == 0);
  CHECK(std::ranges::none_of(demo.output(), [](char c) { return c < 0; }));
}

TEST_CASE("demo: Tab completes, quotes hold words together, Up brings back") {
  Played at;
  at.enter("use a\t\n");
  CHECK(at.sees("ap"));
  at.enter("put 'two words' \"and more\"\n");
  CHECK(at.sees("ok "));
  at.enter("get two\\ words\n");
  CHECK(at.sees("\nand more"));
  at.enter("\x1b[A\n");
  CHECK(at.sees("\nand more"));
  at.enter("put 'open\n");
  CHECK(at.sees("unterminated quote"));
  at.enter("node n4\n");
  CHECK(at.sees("usage: node [NAME], where NAME is n1 to n3"));
  // Before the editor takes the keys, Ctrl-D is none.
  at.enter("hea\t");
  CHECK(at.sees("l-report"));
  at.demo.type("\x15\x04");
  CHECK(at.demo.wait() == 0);
}

TEST_CASE("demo: Ctrl-C ends a command that runs, and the demo where none does") {
  Played at;
  at.enter("bench --duration=60s --every=100ms\n");
  CHECK(at.sees("/s ok"));
  at.demo.type("\x03");
  at.enter("\x03");
  CHECK(at.demo.wait() == 130);
}

TEST_CASE("demo: the load is what one wants, and a node that was killed comes back") {
  Played at;
  at.enter("lab load 50 nonsense\n");
  CHECK(at.sees("usage: lab load N [counters], or lab load off"));
  at.enter("lab load 50 counters\n");
  // Until somebody has counted.
  at.until_seen("list load/ --limit=100\n", "/count\r\n");
  at.enter("lab load off\n");
  at.enter("lab kill n2\n");
  CHECK(at.sees("n2 is down"));
  at.until_seen("status\n", "unreachable");
  at.until_seen("status\n", "3 of 3 voters, tolerates 1 failure");
  at.enter("quit\n");
  CHECK(at.demo.wait() == 0);
}

TEST_CASE("top: draws the nodes again and again, cuts and heals, and gives the terminal back") {
  Played at;
  at.enter("top\n");
  CHECK(at.sees("\x1b[?1049h"));
  CHECK(at.sees("WRITES/S"));
  CHECK(at.sees("WRITES/S"));
  at.demo.type("q");
  CHECK(at.sees("\x1b[?1049l"));
  at.enter("top\n");
  CHECK(at.sees("WRITES/S"));
  at.demo.type("2");
  CHECK(at.sees("c: isolate n2"));
  at.demo.type("c");
  CHECK(at.sees("partitioned; heals automatically"));
  CHECK(at.sees("PARTITION: n1 n3 | n2"));
  at.demo.type("h");
  CHECK(at.sees("healed"));
  CHECK(at.sees("3 of 3 voters"));
  at.demo.type("\x03");
  CHECK(at.sees("\x1b[?1049l"));
  at.enter("quit\n");
  CHECK(at.demo.wait() == 0);
}

TEST_CASE("demo: commands from a pipe, as far as the first that fails") {
  const test::TempDir scratch;
  const auto piped = [&](const std::string& lines, const std::string& flags) {
    return test::run_line("printf '" + lines + "' | TMPDIR=" + scratch.path() + ' ' +
                          capstan_program() + " demo " + flags);
  };
  const std::string lines = "use ap\\nput a 1\\nget none --quiet\\nget a\\n";
  const test::Said stops = piped(lines, ""), goes_on = piped(lines, "--keep-going");
  CHECK(stops.code == 3);
  CHECK(!stops.out.ends_with("\n1\n"));
  CHECK(goes_on.code == 0);
  CHECK(goes_on.out.ends_with("\n1\n"));
  CHECK(fs::is_empty(scratch.path()));
}

}  // namespace
}  // namespace capstan::lab
