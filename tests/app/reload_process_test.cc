// SIGHUP to real nodes.
#include <doctest/doctest.h>

#include <csignal>
#include <fstream>

#include "tests/app/processes.h"
#include "tests/support/certificates.h"

namespace capstan::node {
namespace {

// A node whose configuration is a file.
struct Configured : ExtraNode {
  explicit Configured(const std::string& text) {
    std::ofstream(file) << text;
    start(with_location({"--config=" + file, "--wal-segment-bytes=1MiB"}));
  }

  // Another file from now on; true once the node has said so.
  bool reload(const std::string& text, const std::string& said) {
    std::ofstream(file) << text;
    process->signal(SIGHUP);
    return process->says(said);
  }
  // Repeats it until it ends so.
  bool comes_to(int exit, const std::vector<std::string>& command) const {
    return run_until(exit, command, 3000).exit == exit;
  }

  std::string file = directory / "capstan.toml";
};

}  // namespace

TEST_CASE("reload: what can change does, what cannot is named, and a bad file changes nothing") {
  const std::string rest = "mode = \"cp\"\nfree-bytes-min = 1048576\n";
  Configured at(rest + "log-level = \"warn\"\n");
  CHECK(at.reload(rest + "log-level = \"info\"\ndurability = \"none\"\nlab = true\n",
                  "reloaded  applied: log-level\n"));
  CHECK(at.reload(
      rest + "log-levle = \"debug\"\n",
      "unknown setting \"log-levle\"; did you mean log-level? The configuration is unchanged.\n"));
  CHECK(at.reload(rest + "log-level = \"info\"\nquota-ap-bytes = -1\n",
                  "quota-ap-bytes=-1 is out of range"));
  CHECK(at.reload(rest + "log-level = \"info\"\nlab = true\n",
                  "needs_restart  restart the node to apply lab\n"));
  CHECK(at.reload(rest + "log-level = \"info\"\n", "reloaded  no reloadable setting changed\n"));
}

TEST_CASE("reload: limits hold from then on, and those that are gone no longer") {
  const std::string rest = "mode = \"cp\"\n";
  Configured at(rest + "free-bytes-min = 1048576\n");
  REQUIRE(at.comes_to(0, {"put", "a", "1"}));
  REQUIRE(at.reload(rest + "free-bytes-min = \"1000000GiB\"\n", "applied: free-bytes-min\n"));
  CHECK(at.comes_to(4, {"put", "a", "2"}));
  REQUIRE(at.reload(rest + "free-bytes-min = 1048576\nquota-backend-bytes = 1\n",
                    "applied: quota-backend-bytes and free-bytes-min\n"));
  CHECK(at.comes_to(4, {"put", "a", "3"}));
  REQUIRE(at.reload(rest + "free-bytes-min = 1048576\n", "applied: quota-backend-bytes\n"));
  CHECK(at.comes_to(0, {"put", "a", "4"}));
}

TEST_CASE("reload: a port with TLS takes other files") {
  const test::TempDir files;
  const test::Authority first{"first"}, second{"second"};
  first.write(files / "first.pem");
  second.write(files / "second.pem");
  first.issue(files / "a.pem", files / "a.key");
  second.issue(files / "b.pem", files / "b.key");
  const auto with = [&](const std::string& name) {
    return "mode = \"ap\"\nfree-bytes-min = 1048576\ncert-file = \"" + (files / name) +
           ".pem\"\nkey-file = \"" + (files / name) + ".key\"\n";
  };
  Configured at(with("a"));
  CHECK(at.comes_to(0, {"put", "k", "v", "--cacert=" + (files / "first.pem")}));
  CHECK(at.reload(with("b"), "applied: cert-file and key-file\n"));
  CHECK(at.comes_to(0, {"get", "k", "--cacert=" + (files / "second.pem")}));
  CHECK(at.comes_to(7, {"get", "k", "--cacert=" + (files / "first.pem")}));
  CHECK(at.reload("mode = \"ap\"\nfree-bytes-min = 1048576\n",
                  "needs_restart  restart the node to apply cert-file and key-file"));
  CHECK(at.comes_to(0, {"get", "k", "--cacert=" + (files / "second.pem")}));
}

TEST_CASE("a node that was started at a terminal ends when that is closed") {
  if (!installed("/usr/bin/script")) return;
  const ExtraNode node;
  {
    const Beside terminal("script -qfc 'exec " + capstan_program() + " serve --mode=ap --listen=" +
                          node.address() + " --data-dir=" + node.data_dir() +
                          " --wal-segment-bytes=1MiB --free-bytes-min=1MiB' /dev/null");
    for (int i = 0; i < 3000 && !contains(terminal.said(), " ready: "); ++i) {
      run_capstan({"get", "k", "--endpoints=" + node.address()});
    }
    REQUIRE(contains(terminal.said(), " ready: "));
  }
  CHECK(node.run_until(7, {"get", "k"}, 3000).exit == 7);
}

}  // namespace capstan::node
