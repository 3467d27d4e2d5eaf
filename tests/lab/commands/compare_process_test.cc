// The main job as a person starts it: six real processes, a cut, a scorecard, and nothing left.
#include <doctest/doctest.h>

#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>

#include "lab/run/child_process.h"
#include "node/config/exit_codes.h"
#include "tests/lab/commands/run_compare.h"
#include "tests/support/asked.h"
#include "tests/support/shell.h"
#include "tests/support/skip.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {
namespace {

namespace fs = std::filesystem;

std::string free_address() { return "127.0.0.1:" + std::to_string(free_port_pair().value()); }

std::vector<std::string> quick_args(const std::string& out) {
  // The full load overloads two cores if the nodes run under a sanitizer.
  return {"compare", "--quick", "--seed=3", "--rate=" + std::to_string(test::share_of(40)),
          "--keys=" + std::to_string(test::share_of(60)), "--out=" + out};
}

// A quick comparison with more flags, run to its end in a scratch directory.
struct QuickRun {
  explicit QuickRun(const std::vector<std::string>& flags) {
    std::vector<std::string> args = quick_args(out);
    args.insert(args.end(), flags.begin(), flags.end());
    // A machine that stands still for seconds can leave a write's fate open (5); a broken promise
    // (1) is never tried again.
    for (int attempt = 0; attempt < 3 && code == 5; ++attempt) {
      RunningProgram compare(args, directory.path());
      code = compare.wait();
      said += compare.output();
    }
  }
  // Requires that the run passed.
  nlohmann::json report(const std::string& name) const {
    REQUIRE(code == 0);
    auto json = nlohmann::json::parse(file_text(out + name), nullptr, false);
    REQUIRE(json.is_object());
    return json;
  }
  void check_only_reports_remain() const {
    fs::remove_all(out);
    CHECK(fs::is_empty(directory.path()));
    CHECK(processes_mentioning(directory.path()).empty());
  }

  test::TempDir directory;
  std::string out = directory.path() + "/out";
  int code = 5;
  std::string said;
};

// The last moment of the run that a report's page shows again, by group.
nlohmann::json last_picture(const std::string& page) {
  const std::string begin = "id=\"pictures\">";
  const std::size_t from = page.find(begin);
  if (from == std::string::npos) return {};
  const std::size_t data = from + begin.size();
  const auto all =
      nlohmann::json::parse(page.substr(data, page.find("</script>", data) - data), nullptr, false);
  return all.is_array() ? all.back()["groups"] : nlohmann::json();
}

TEST_CASE("compare: a quick run keeps every promise, writes its reports and leaves nothing else") {
  const QuickRun run(std::vector<std::string>{});
  INFO(run.said);
  const auto json = run.report("/compare-3.json");
  CHECK(json["verdict"] == "yes");
  CHECK(json["cp"]["checks"]["linearizable"]["verdict"] == "yes");
  CHECK(json["cp"]["n1"]["accepted"].get<int>() < json["cp"]["n1"]["writes"].get<int>());
  CHECK(json["ap"]["n1"]["accepted"] == json["ap"]["n1"]["writes"]);
  CHECK(json["ap"]["keys_with_two_values"].get<int>() > 0);
  CHECK(json["ap"]["accounts"]["lost"].get<int>() > 0);
  CHECK(json["ap"]["lost_writes"].size() == json["ap"]["accounts"]["lost"].get<std::size_t>());
  CHECK(file_text(run.out + "/compare-3.html").starts_with("<!doctype html>"));
  run.check_only_reports_remain();
}

TEST_CASE("compare: of keys of both modes in one cluster each half keeps its own promise") {
  const QuickRun run({"--mixed"});
  INFO(run.said);
  const auto json = run.report("/compare-3-mixed.json");
  CHECK(json["cp"]["checks"]["linearizable"]["verdict"] == "yes");
  CHECK(json["cp"]["n1"]["accepted"].get<int>() < json["cp"]["n1"]["writes"].get<int>());
  CHECK(json["ap"]["n1"]["accepted"] == json["ap"]["n1"]["writes"]);
  CHECK(json["ap"]["keys_with_two_values"].get<int>() > 0);
  const auto halves = last_picture(file_text(run.out + "/compare-3-mixed.html"));
  REQUIRE(halves.size() == 2);
  CHECK(halves[0]["mode"] == "cp");
  CHECK(halves[1]["mode"] == "ap");
  const auto& bank = halves[0]["nodes"][0]["reply"]["status"];
  const auto& likes = halves[1]["nodes"][0]["reply"]["status"];
  CHECK(bank["refused"].get<int>() > 0);
  CHECK(likes["writes"].get<int>() > 0);
  CHECK(likes["refused"] == 0);
  run.check_only_reports_remain();
}

TEST_CASE("compare: hosts of their own, cut by the kernel's firewall, leave nothing either") {
  const QuickRun run({"--net=netns", "--type=siblings"});
  INFO(run.said);
  if (run.code == node::kExitNotAllowed) {
    test::skip(run.said);
    return;
  }
  CHECK(run.code == 0);
  run.check_only_reports_remain();
}

// Five nodes of each mode, real processes, cut 2 | 2 | 1 and then 3 | 2.
TEST_CASE("compare: with five nodes AP takes every write on every side, CP only on a majority's") {
  struct Row {
    const char* cut;
    std::vector<const char*> sides;  // by their names in the report
    std::vector<bool> cp_goes_on;
    std::string stem;
  };
  const Row rows[] = {
      {"n1,n2 / n3,n4 / n5", {"n1_n2", "n3_n4", "n5"}, {false, false, false},
       "/compare-3-5nodes-n1n2_n3n4_n5"},
      {"n1,n2 / n3,n4,n5", {"n1_n2", "n3_n4_n5"}, {false, true}, "/compare-3-5nodes-n1n2_n3n4n5"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.cut);
    const QuickRun run({"--nodes=5", std::string("--cut=") + row.cut});
    INFO(run.said);
    const auto json = run.report(row.stem + ".json");
    for (std::size_t i = 0; i < row.sides.size(); ++i) {
      CAPTURE(row.sides[i]);
      REQUIRE(json["ap"].contains(row.sides[i]));
      REQUIRE(json["cp"].contains(row.sides[i]));
      const auto& ap = json["ap"][row.sides[i]];
      const auto& cp = json["cp"][row.sides[i]];
      CHECK(ap["writes"].get<int>() > 0);
      CHECK(ap["accepted"] == ap["writes"]);
      if (row.cp_goes_on[i]) {
        CHECK(cp["accepted"].get<int>() > 0);
      } else {
        CHECK(cp["accepted"] == 0);
        CHECK(cp["refused"].get<int>() > 0);
      }
    }
    CHECK(json["ap"]["keys_with_two_values"].get<int>() > 0);
    CHECK(json["cp"]["keys_with_two_values"] == 0);
    const auto& accounts = json["ap"]["accounts"];
    CHECK(accounts["unaccounted"] == 0);
    CHECK(accounts["survived"].get<int>() + accounts["superseded"].get<int>() +
              accounts["lost"].get<int>() ==
          accounts["acknowledged"].get<int>());
    CHECK(json["ap"].contains("equal_again_after_us"));
    const std::string page = file_text(run.out + row.stem + ".html");
    CHECK(page.find(">n5</text>") != std::string::npos);
    CHECK(page.find("The CAP trade-off") == std::string::npos);  // which has n1 | n2 n3
  }
}

TEST_CASE("compare: of numbers that both sides add to nothing is lost") {
  const QuickRun run({"--type=counter", "--history"});
  INFO(run.said);
  const auto json = run.report("/compare-3-counter.json");
  const auto& accounts = json["ap"]["accounts"];
  CHECK(json["ap"]["n1"]["accepted"] == json["ap"]["n1"]["writes"]);
  CHECK(json["ap"]["keys_with_two_values"].get<int>() > 0);
  CHECK(accounts["merged"] == accounts["acknowledged"]);
  CHECK(accounts["lost"] == 0);
  CHECK(json["cp"]["n1"]["accepted"] == 0);
  CHECK(json["cp"]["keys_with_two_values"] == 0);
  RunningProgram judge({"check", run.out + "/compare-3-counter.ap.jsonl"}, run.directory.path());
  CHECK(judge.wait() == 1);  // it has stale reads
}

TEST_CASE("compare: other faults than a cut, and the accounts close") {
  struct Row {
    std::string scenario;
    bool ap_refuses;
  };
  for (const auto& [scenario, ap_refuses] : {Row{"kill", true}, Row{"mute", false}}) {
    CAPTURE(scenario);
    const QuickRun run({"--scenario=" + scenario});
    INFO(run.said);
    const auto json = run.report("/compare-3-" + scenario + ".json");
    CHECK(json["plan"]["fault"] == scenario);
    CHECK(json["cp"]["n1"]["accepted"].get<int>() < json["cp"]["n1"]["writes"].get<int>());
    CHECK((json["ap"]["n1"]["accepted"] < json["ap"]["n1"]["writes"]) == ap_refuses);
    CHECK(run.said.find("--scenario " + scenario) != std::string::npos);
    CHECK(processes_mentioning(run.directory.path()).empty());
  }
}

TEST_CASE("compare: Ctrl-C leaves no process, no directory and no report, whenever it comes") {
  for (const char* moment : {"compare ", "load:", "CUT", "HEAL"}) {
    CAPTURE(moment);
    const test::TempDir directory;
    RunningProgram compare(quick_args(directory.path() + "/out"), directory.path());
    const bool reached = compare.read_until(moment);
    INFO(compare.output());
    REQUIRE(reached);
    compare.signal(SIGINT);
    CHECK(compare.wait() == 130);
    CHECK(fs::is_empty(directory.path()));
    CHECK(processes_mentioning(directory.path()).empty());
  }
}

TEST_CASE("compare: who reads only the first line leaves nothing behind") {
  const test::TempDir directory;
  const test::Said said = test::run_line(
      "TMPDIR=" + directory.path() + ' ' + capstan_program() +
      " compare --quick --rate=40 --keys=60 --out=" + directory.path() + "/out | head -1");
  CHECK(said.out.starts_with("compare    3 CP + 3 AP nodes"));
  CHECK(std::ranges::count(said.out, '\n') == 1);  // nor any word of a broken pipe
  fs::remove_all(directory.path() + "/out");
  CHECK(fs::is_empty(directory.path()));
  CHECK(processes_mentioning(directory.path()).empty());
}

TEST_CASE("compare: killed outright, it takes its nodes with it") {
  const test::TempDir directory;
  RunningProgram compare(quick_args(directory.path() + "/out"), directory.path());
  REQUIRE(compare.read_until("load:"));
  const std::vector<pid_t> nodes = processes_mentioning("--data-dir=" + directory.path());
  CHECK(nodes.size() == 6);
  compare.signal(SIGKILL);
  CHECK(compare.wait() == 128 + SIGKILL);
  for (pid_t node : nodes) CHECK(gone(node));
}

TEST_CASE("compare and bench: a wrong call is a sentence and exit 2, nothing is started") {
  struct Row {
    std::vector<std::string> args;
    const char* sentence;
  };
  const Row rows[] = {
      {{"compare", "--sede=3"}, "did you mean --seed?"},
      {{"compare", "--rate=0"}, "--rate=0 is invalid; expected 1 to 20000."},
      {{"compare", "--nodes=1"}, "--nodes=1 is invalid; expected 2 to 7."},
      {{"compare", "--nodes=5", "--cut=n1,n2,n3,n4,n5"},
       "--cut: \"n1,n2,n3,n4,n5\" names every node"},
      {{"compare", "--cut=n1/n2"},
       "each of the 3 nodes must be on a side, for example: n1 / n2,n3"},
      {{"compare", "--cut=n1/n2,n4"}, "unknown node \"n4\""},
      {{"compare", "--scenario=flood"},
       "--scenario=flood is invalid; expected one of minority-leader, "},
      {{"compare", "--type=heap"}, "--type=heap is invalid; expected register, counter, "},
      {{"compare", "--net=wifi"}, "--net=wifi is invalid; expected loopback, netns or virtual."},
      {{"compare", "--type=counter", "--scenario=mtu-hole"}, "mtu-hole requires large values"},
      {{"compare", "--against=etcd", "--scenario=bridge"}, "supports only symmetric partitions"},
      {{"compare", "now"}, "unexpected argument \"now\""},
      {{"compare", "--durability=maybe"},
       "--durability=maybe is invalid; expected sync, interval or none."},
      {{"bench", "--op=jump"},
       "--op=jump is invalid; expected put, get, mixed, set, hset, zadd or incr."},
      {{"bench", "--endpoints=:x"}, "--endpoints=:x is invalid; expected HOST:PORT[,...]"},
      {{"bench", "--endpoints=127.0.0.1:1x", "--clients=0"}, "127.0.0.1:1x is invalid"},
      {{"bench", "--clients=0"}, "--clients=0 is invalid; expected 1 to 10000."},
  };
  for (const Row& row : rows) {
    const test::TempDir directory;
    RunningProgram program(row.args, directory.path());
    CHECK(program.wait() == 2);
    CAPTURE(program.output());
    CHECK(program.output().find(row.sentence) != std::string::npos);
    CHECK(fs::is_empty(directory.path()));
  }
}

TEST_CASE("bench: nobody at the address is exit 7") {
  const std::string address = free_address();
  const test::TempDir directory;
  RunningProgram bench({"bench", "--endpoints=" + address}, directory.path());
  CHECK(bench.wait() == 7);
}

TEST_CASE("bench: started with closed standard streams, as by a service, it ends in order") {
  const std::string address = free_address();
  for (const char* streams : {"<&-", ">&-", "2>&-", "<&- >&- 2>&-"}) {
    CAPTURE(streams);
    const std::string command = "'" + capstan_program() + "' bench --endpoints=" + address +
                                " >/dev/null 2>/dev/null " + streams;
    const int status = std::system(command.c_str());
    REQUIRE(WIFEXITED(status));
    CHECK(WEXITSTATUS(status) == 7);
  }
}

TEST_CASE("compare: against a real etcd, the same cut leaves the same side without writes") {
  const test::TempDir directory;
  const std::string program = test::etcd_program();
  if (!test::installed(program.c_str())) return;
  const std::string out = directory.path() + "/out";
  std::string line =
      "PATH=$PATH:" + fs::path(program).parent_path().string() + ' ' + capstan_program();
  for (const std::string& arg : quick_args(out)) line += ' ' + arg;
  test::Said compare{.out = "", .code = 5};
  for (int attempt = 0; attempt < 3 && compare.code == 5; ++attempt) {
    compare = test::run_line(line + " --against=etcd");
  }
  INFO(compare.out);
  REQUIRE(compare.code == 0);
  const auto json = nlohmann::json::parse(file_text(out + "/compare-3-etcd.json"), nullptr, false);
  REQUIRE(json.is_object());
  for (const char* store : {"cp", "etcd"}) {
    CAPTURE(store);
    CHECK(json[store]["checks"]["linearizable"]["verdict"] == "yes");
    CHECK(json[store]["checks"]["linearizable"]["promised"] == true);
    CHECK(json[store]["n1"]["accepted"].get<int>() < json[store]["n1"]["writes"].get<int>());
    CHECK(json[store]["accounts"]["acknowledged"].get<int>() > 0);
  }
}

TEST_CASE("bench: against a real node it counts what was answered, closed loop and fixed rate") {
  const test::TempDir directory;
  const std::string address = free_address();
  RunningProgram node({"serve", "--mode=cp", "--name=n1", "--listen=" + address,
                       "--join=n1=" + address, "--data-dir=" + directory.path() + "/n1",
                       "--free-bytes-min=64MiB", "--wal-segment-bytes=4MiB"},
                      directory.path());
  REQUIRE(node.read_until(" ready: "));
  for (const char* rate : {"--rate=0", "--rate=200"}) {
    CAPTURE(rate);
    RunningProgram bench(
        {"bench", "--endpoints=" + address, "--op=mixed", "--clients=2", "--inflight=2",
         "--keys=50", "--preload", "--duration=300ms", "--warmup=100ms", "--json", rate},
        directory.path());
    const int code = bench.wait();
    INFO(bench.output());
    CHECK(code == 0);
    const auto json = nlohmann::json::parse(bench.output(), nullptr, false);
    REQUIRE(json.is_object());
    CHECK(json["ok"].get<int>() > 0);
    CHECK(json["unknown"] == 0);
    const int timed =
        json["latency_put"]["count"].get<int>() + json["latency_get"]["count"].get<int>();
    CHECK(json["latency"]["count"].get<int>() == timed + json["never_sent"].get<int>());
    // At a fixed rate also what was due in the window and answered after it.
    if (std::string(rate) == "--rate=0") CHECK(timed == json["ok"].get<int>());
  }
  RunningProgram parts({"bench", "--endpoints=" + address, "--clients=2", "--duration=500ms",
                        "--warmup=0s", "--every=100ms", "--json"},
                       directory.path());
  CHECK(parts.wait() == 0);
  std::istringstream lines(parts.output());
  int count = 0;
  std::uint64_t ok = 0;
  for (std::string line; std::getline(lines, line);) {
    const auto json = nlohmann::json::parse(line, nullptr, false);
    REQUIRE(json.is_object());
    if (json["kind"] == "bench_part") {
      ++count;
      ok += json["latency"]["count"].get<std::uint64_t>();
    } else {
      CHECK(json["ok"].get<std::uint64_t>() >= ok);
    }
  }
  CHECK(count >= 3);
  CHECK(ok > 0);
  node.signal(SIGTERM);
  CHECK(node.wait() == 0);
}

}  // namespace
}  // namespace capstan::lab
