#include "lab/run/child_process.h"

#include <doctest/doctest.h>

#include <csignal>
#include <filesystem>

#include "lab/bench/bench_load.h"
#include "lab/run/divergence_meter.h"
#include "tests/lab/check/operations.h"
#include "tests/lab/commands/run_compare.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {
namespace {

TEST_CASE("child process: its output is kept, and its ending is told") {
  const test::TempDir directory;
  const std::string output = directory / "out";
  auto child = ChildProcess::start({"/bin/sh", "-c", "echo here; exit 3"}, output);
  REQUIRE(child.has_value());
  REQUIRE(gone((*child)->pid()));
  CHECK(!(*child)->running());
  CHECK((*child)->ending() == "exited with code 3");
  CHECK(file_text(output) == "here\n");
}

TEST_CASE("child process: destroyed while running, it is killed and reaped") {
  const test::TempDir directory;
  auto child = ChildProcess::start({"/bin/sh", "-c", "while :; do read x </dev/zero; done"},
                                   directory / "out");
  REQUIRE(child.has_value());
  CHECK((*child)->running());
  CHECK((*child)->ending().empty());
  const pid_t pid = (*child)->pid();
  child->reset();
  CHECK(kill(pid, 0) != 0);
}

TEST_CASE("child process: a program that is not there ends with 127, and is not mistaken for one") {
  const test::TempDir directory;
  auto child = ChildProcess::start({"/no/such/program"}, directory / "out");
  REQUIRE(child.has_value());
  REQUIRE(gone((*child)->pid()));
  CHECK((*child)->ending() == "exited with code 127");
}

TEST_CASE("scratch directory: gone with all that is in it") {
  std::string path;
  {
    auto directory = ScratchDirectory::create("scratch-test-");
    REQUIRE(directory.has_value());
    path = (*directory)->path();
    REQUIRE(make_directory(path + "/a").has_value());
    REQUIRE(make_directory(path + "/a/b").has_value());
    CHECK(!make_directory(path + "/x/y").has_value());
  }
  CHECK(!std::filesystem::exists(path));
}

TEST_CASE("divergence: a difference counts unless one of its values may still be on its way") {
  const auto dump = [](Dump content) { return std::make_unique<Dump>(std::move(content)); };
  History history;
  const auto put = [&](const char* key, Micros at, std::optional<std::string> previous = {}) {
    const Operation op = lab::put(std::to_string(at), at, at, Outcome::kOkLocal);
    history.emplace_back(with_previous(op, std::move(previous))).key = key;
  };
  put("a", 1);
  put("a", 2);
  put("b", 1);
  put("b", 9, "1");
  put("c", 5);
  put("d", 3);
  put("e", 2);
  DivergenceMeter meter;
  std::vector<std::unique_ptr<Dump>> dumps;
  dumps.push_back(dump({{"a", {"1", 0}}, {"b", {"1", 0}}, {"c", {"5", 0}}, {"e", {"2", 7}}}));
  dumps.push_back(nullptr);  // did not answer
  dumps.push_back(dump({{"a", {"2", 0}}, {"b", {"9", 0}}, {"d", {"3", 0}}, {"e", {"2", 8}}}));
  // a differs; b differs by a young value; c and d are on one side only; e is equal.
  CHECK(meter.count(history, dumps, 8) == 3);
  CHECK(meter.count(history, dumps, 10) == 4);
  CHECK(meter.count(history, dumps, 4) == 2);
  put("a", 11, "1");  // a recent write does not hide the older difference
  (*dumps[0])["a"].value = "11";
  CHECK(meter.count(history, dumps, 10) == 4);
  dumps.resize(1);
  CHECK(meter.count(history, dumps, 10) == 0);
}

TEST_CASE("bench: keys are numbers of a fixed width") {
  CHECK(bench_key(0, 4) == "0000");
  CHECK(bench_key(1207, 8) == "00001207");
  CHECK(bench_key(1207, 3) == "207");
}

}  // namespace
}  // namespace capstan::lab
