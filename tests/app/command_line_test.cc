// The command line beside put and get: on real nodes, as a person or a shell uses it.
#include <doctest/doctest.h>

#include "lab/run/child_process.h"
#include "node/config/options.h"
#include "tests/app/processes.h"
#include "tests/support/checkout/source_dir.h"

namespace capstan::node {

TEST_CASE("keys are listed, and watched as they change, in both modes") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    TestCluster cluster(mode, 1);
    cluster.start(0);
    cluster.run_until_ok({"put", "user/2", "b"});
    cluster.run_until_ok({"put", "user/1", "a"});
    cluster.run_until_ok({"put", "other", "c"});
    CHECK(cluster.run({"list"}).out == "other\nuser/1\nuser/2\n");
    CHECK(cluster.run({"list", "user/", "--limit=1"}).out == "user/1\n");
    CHECK(cluster.run({"list", "none"}).exit == 3);
    const Beside watch(capstan_program() +
                       " watch user/ --prefix --endpoints=" + cluster.endpoints());
    // It has begun once it sees one of these.
    for (int i = 0; watch.said().empty() && i < 3000; ++i) cluster.run({"put", "user/0", "x"});
    cluster.run({"put", "other", "unseen"});
    cluster.run({"del", "user/1"});
    cluster.run({"put", "user/3", "d e"});
    const std::string said = watch.wait_for_end("put\tuser/3\td e\n");
    CHECK(said.starts_with("put\tuser/0\tx\n"));
    CHECK(said.ends_with("delete\tuser/1\nput\tuser/3\td e\n"));
  }
}

TEST_CASE("the shell completes commands, flags, nodes and keys") {
  TestCluster cluster(Mode::kAp, 2);
  cluster.start(0);
  cluster.start(1);
  cluster.run_until_ok({"put", "greeting", "hello"});
  const auto completed = [&](const std::string& words) {
    return said_by("bash -c 'export CAPSTAN_ENDPOINTS=" + cluster.endpoints() + "; capstan() { " +
                   capstan_program() +
                   " \"$@\"; }; source <(capstan completion bash); COMP_WORDS=(capstan " + words +
                   "); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _capstan; echo \"${COMPREPLY[*]}\"'");
  };
  CHECK(completed("heal") == "heal-report\n");
  CHECK(completed("get gr") == "greeting\n");
  CHECK(completed("lab h") == "heal\n");
  CHECK(completed("lab cut \"\"") == "n1 n2\n");
  CHECK(completed("put a b --node \"\"") == "n1 n2\n");
  CHECK(completed("get --sta") == "--stale\n");
  CHECK(run_capstan({"completion", "tcsh"}).exit == 2);
}

TEST_CASE("help: docs/reference.md is what the program says, and man can read it") {
  const std::string committed = lab::file_text(capstan::test::source_dir() + "/docs/reference.md");
  // To write it anew: capstan help reference > docs/reference.md
  CHECK(run_capstan({"help", "reference"}).out == committed);
  if (!installed("/usr/bin/man")) return;
  const std::string page =
      said_by(capstan_program() + " help man | MANWIDTH=100 man -E ascii -l - 2>&1 | col -bx");
  CHECK(contains(page, "COMMANDS\n"));
  CHECK(contains(page, "capstan put KEY VALUE [flags]    write a key\n"));
  CHECK(contains(page, "--request-id=ID"));
}

TEST_CASE("usage errors: a control character in an argument does not reach the terminal") {
  if (!installed("/usr/bin/script")) return;
  for (const char* command : {"", "put", "serve", "config show", "check", "bench", "demo"}) {
    CAPTURE(command);
    const std::string line = capstan_program() + " " + command + " --\x1b";
    CHECK(contains(said_by("script -qc '" + line + "' /dev/null </dev/null"), "--\\x1b"));
  }
}

TEST_CASE("config show: what serve would take, and where it is from") {
  const RunResult shown =
      run_capstan({"config", "show", "--mode=ap", "--lab", "--lab-token=secret"},
                  {"CAPSTAN_NAME=n7", "ETCD_LOG_LEVEL=warn"});
  CHECK(shown.exit == 0);
  const auto has = [&](const std::string& setting, const std::string& origin) {
    const std::size_t at = shown.out.find("\n" + setting + " ");
    return at != std::string::npos &&
           shown.out.substr(at + 1, shown.out.find('\n', at + 1) - at - 1).ends_with("# " + origin);
  };
  CHECK(has("mode = \"ap\"", "flag"));
  CHECK(has("name = \"n7\"", "CAPSTAN_..."));
  CHECK(has("log-level = \"warn\"", "ETCD_..."));
  CHECK(has("durability = \"sync\"", "default"));
  CHECK(!contains(shown.out, "secret"));
  CHECK(run_capstan({"config", "show", "--mdoe=ap"}).exit == 2);
}

TEST_CASE("config show: rejects the settings that serve rejects") {
  for (const char* flag : {"--mode=banana", "--log-level=loud", "--listen=https://127.0.0.1:1"}) {
    const RunResult shown = run_capstan({"config", "show", flag});
    CHECK(shown.exit == 2);
    CHECK(shown.out.empty());
  }
  CHECK(run_capstan({"config", "show"}) == Exit{0, "requires --mode"});
}

TEST_CASE("config show: prints valid TOML and warns about a repeated flag") {
  const RunResult shown =
      run_capstan({"config", "show", "--mode=cp", "--mode=AP", "--lab=Yes", "--data-dir=a\"b\\c"});
  CHECK(shown.err == "warning: --mode is given more than once; the last value is used.\n");
  const auto file = parse_config(option_table(), "shown", shown.out);
  REQUIRE(file);
  CHECK(file->values.at("mode") == "ap");
  CHECK(file->values.at("lab") == "true");
  CHECK(file->values.at("data-dir") == "a\"b\\c");
}

TEST_CASE("config show: an unreadable file in a default location is reported") {
  const test::TempDir directory;
  const std::string enter = "cd " + directory.path() + " && ";
  const std::string show = capstan_program() + " config show --mode=cp";
  CHECK_FALSE(contains(said_by(enter + show), "warning"));
  const std::string shown = said_by(enter + "mkdir capstan.toml && " + show);
  CHECK(contains(shown, "warning: ./capstan.toml cannot be read and is ignored: Is a directory."));
  CHECK(contains(shown, "mode = \"cp\""));
}

TEST_CASE("config show: an existing data directory under a literal ~ stays in use") {
  const test::TempDir directory;
  const std::string shown =
      said_by("cd " + (directory / ".") + " && mkdir -p './~/x' && " + capstan_program() +
              " config show --mode=cp '--data-dir=~/x' 2>&1");
  CHECK(contains(shown, "data-dir = \"~/x\""));
  CHECK(contains(shown, "warning: --data-dir=~/x is read as ./~/x"));
}

TEST_CASE("help: the reference has every flag and describes the common flags once") {
  const std::string reference = run_capstan({"help", "reference"}).out;
  const std::size_t etcd_flags_bytes = run_capstan({"help", "etcd"}).out.size();
  CHECK(etcd_flags_bytes <= 8'000);
  for (const Option& option : option_table()) {
    CAPTURE(option.name);
    const std::string value = option.value.empty() ? "" : "=" + std::string(option.value);
    CHECK(contains(reference, "`--" + std::string(option.name) + value + "`"));
  }
  for (const char* flag : {"--cacert=FILE", "--request-id=ID", "--peer-key-file=FILE"}) {
    CHECK(reference.find(flag) == reference.rfind(flag));
  }
}

TEST_CASE("numbers and collections on the command line, in both modes") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    TestCluster cluster(mode, 1);
    cluster.start(0);
    CHECK(cluster.run_until_ok({"incr", "likes"}).out == "1\n");
    CHECK(cluster.run({"incr", "likes", "--by=-3"}).out == "-2\n");
    CHECK(cluster.run({"get", "likes"}).out == "-2\n");
    CHECK(cluster.run({"redis", "SADD", "basket", "pear", "apple"}).out == "2\n");
    CHECK(cluster.run({"redis", "smembers", "basket"}).out == "apple\npear\n");
    CHECK(cluster.run({"redis", "hget", "none", "f"}).exit == 3);
    CHECK(cluster.run({"incr", "basket"}) == Exit{4, "WRONGTYPE"});
    CHECK(cluster.run({"redis", "nonsense"}).exit == 2);
    CHECK(cluster.run({"incr"}).exit == 2);
  }
}

TEST_CASE("txn: what is done rests on a condition, and what was there is told when it failed") {
  TestCluster cluster(Mode::kCp, 1);
  const RunResult first = cluster.run_until_ok({"txn", "if", "version", "color", "=", "0", "then",
                                                "put", "color", "red", "and", "put", "size", "9"});
  CHECK(contains(first.out, "ok n1:"));
  CHECK(contains(first.out, ", condition succeeded, revision 2, on 1 of 1 nodes"));

  const RunResult lost = cluster.run({"txn", "if", "value", "color", "=", "blue", "and", "version",
                                      "none", "=", "3", "then", "put", "color", "green"});
  CHECK(lost.exit == 6);
  CHECK(lost.out.empty());
  CHECK(lost.err ==
        "refused: condition failed; found value color = red and version none = 0. Not "
        "applied.\n");
  CHECK(cluster.run({"get", "color"}).out == "red\n");

  const RunResult other = cluster.run({"txn", "if", "value", "color", "=", "blue", "then", "del",
                                       "color", "else", "get", "color", "and", "get", "size"});
  CHECK(other.exit == 0);
  CHECK(other.out == "color\tred\nsize\t9\n");
  CHECK(other.err == "(condition failed)\n");

  const RunResult json = cluster.run({"txn", "if", "mod", "color", "=", "7", "--json"});
  CHECK(json.exit == 6);
  CHECK(contains(json.out, R"("succeeded":false)"));
  CHECK(cluster.run({"txn", "if", "mod", "color", "=", "2"}).exit == 0);
  CHECK(cluster.run({"txn", "put", "a", "1", "and", "put", "a", "2"}).exit == 2);
  CHECK(cluster.run({"txn", "put", "a"}).exit == 2);
  CHECK(cluster.run({"txn"}).exit == 2);
  CHECK(said_by("printf 'if value color = red\nthen put color \"dark red\"\n     del size\n' | " +
                capstan_program() + " txn - --quiet --endpoints=" + cluster.endpoints() + "; " +
                capstan_program() + " get '' --prefix --endpoints=" + cluster.endpoints()) ==
        "color\tdark red\n");
}

TEST_CASE("txn: AP mode takes a batch, and says why it takes no condition") {
  TestCluster cluster(Mode::kAp, 1);
  cluster.run_until_ok({"txn", "put", "a", "1", "and", "put", "b", "2"});
  CHECK(cluster.run({"get", "b"}).out == "2\n");
  const RunResult refused = cluster.run({"txn", "if", "value", "a", "=", "1", "then", "del", "a"});
  CHECK(refused.exit == 2);
  CHECK(refused.err.starts_with("refused: compare-and-set requires CP mode."));
  CHECK(contains(refused.err, "Transactions without comparisons are supported"));
  CHECK(cluster.run({"get", "a"}).exit == 0);
}

TEST_CASE("a node with --lab-token is cut by who has it") {
  TestCluster cluster(Mode::kAp, 2, {"--lab-token=chalk"});
  cluster.start(0);
  cluster.start(1);
  CHECK(cluster.run({"lab", "cut", "n1", "/", "n2"}) ==
        Exit{8, "the token is missing or incorrect"});
  CHECK(cluster.run({"lab", "show"}).exit == 0);
  CHECK(cluster.run({"lab", "cut", "n1", "/", "n2", "--lab-token=chalk"}).exit == 0);
  CHECK(cluster.run({"lab", "heal", "--lab-token=cheese"}).exit == 8);
  CHECK(contains(cluster.run({"lab", "show"}).out, "n1  drops all frames from and to n2"));
}

}  // namespace capstan::node
