// Real `capstan` processes for tests: nodes that are waited for by reading their ready line, and
// single runs of a command with everything they said.
#pragma once

#include <sys/types.h>

#include <iosfwd>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/util/types.h"
#include "lab/run/child_process.h"
#include "tests/support/free_ports.h"
#include "tests/support/shell.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {

inline bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

inline std::vector<std::string> combined(std::vector<std::string> some,
                                         const std::vector<std::string>& more) {
  some.insert(some.end(), more.begin(), more.end());
  return some;
}

// Calls `step` in a loop on a new thread, until the thread is destroyed.
std::jthread repeat_in_background(auto step) {
  return std::jthread([step](const std::stop_token& stop) {
    while (!stop.stop_requested()) step();
  });
}

using test::capstan_program;
using test::installed;
using test::said_by;

// Where tools/packages.sh has put the clients that come from npm.
std::string npm_modules();

struct RunResult {
  int exit = -1;  // 128 + number when a signal ended it
  std::string out, err;
};
// Equals a RunResult that has this exit code, and both texts somewhere in its stderr.
struct Exit {
  int code;
  std::string message = {}, hint = {};
};
bool operator==(const RunResult& result, const Exit& expected);
std::ostream& operator<<(std::ostream& out, const RunResult& result);

// Runs the program to its end.
RunResult run_capstan(std::vector<std::string> args,
                      std::vector<std::string> environment = {"NO_COLOR=1"});

// Repeats the program, at most `tries` times, until it exits with `exit`.
RunResult run_capstan_until(int exit, const std::vector<std::string>& args, int tries);
// Runs `capstan serve` with flags that make it exit.
RunResult run_serve(const std::vector<std::string>& flags);

// A line of the shell, which begins with a command, that runs beside the test and is killed with
// it; what it has said so far.
class Beside {
 public:
  explicit Beside(const std::string& command);
  ~Beside();
  Beside(const Beside&) = delete;

  std::string said() const;  // on both outputs
  // Until it has said exactly that, for at most a loose 30 s; what it has said.
  std::string wait_for(const std::string& text) const;
  // Likewise until that is the end of it.
  std::string wait_for_end(const std::string& text) const;

 private:
  test::TempDir directory_;
  std::string file_ = directory_ / "said";
  std::unique_ptr<lab::ChildProcess> process_;
};

// A running node; killed and reaped at the latest by the destructor, or when the test dies.
class NodeProcess {
 public:
  explicit NodeProcess(std::vector<std::string> args,
                       const std::vector<std::string>& environment = {"NO_COLOR=1"});
  ~NodeProcess();
  NodeProcess(const NodeProcess&) = delete;
  NodeProcess& operator=(const NodeProcess&) = delete;

  // Reads stdout up to the ready line, for at most a loose 30 s. Empty if the process ended first;
  // then err() may say why.
  const std::string& wait_ready();
  // The test fails unless the node becomes ready.
  void require_ready();
  void signal(int number);
  void kill();  // -9, and waits for the end
  // Waits for the end; as RunResult::exit.
  int wait_end();
  const std::string& err();  // all it has said there so far
  // Reads on until it has said `part` there, for at most a loose 30 s; true if it has.
  bool says(const std::string& part);
  pid_t pid() const { return pid_; }

 private:
  pid_t pid_ = -1;
  int out_ = -1, err_ = -1;
  std::string ready_, err_text_;
  int exit_ = -1;
};

// A node outside a TestCluster, with a free client port, the peer port above it and a directory.
struct ExtraNode {
  std::string address() const { return "127.0.0.1:" + std::to_string(port); }
  std::string peer_address() const { return "127.0.0.1:" + std::to_string(port + 1); }
  std::string data_dir() const { return directory / "data"; }
  // Appends --listen and --data-dir.
  std::vector<std::string> with_location(std::vector<std::string> flags) const;
  // Starts the process and waits until it is ready.
  void start(const std::vector<std::string>& flags) { process.emplace(flags).require_ready(); }
  // Repeats a command against this node, at most `tries` times, until it exits with `exit`.
  RunResult run_until(int exit, const std::vector<std::string>& args, int tries = 300) const;

  int port = test::free_ports(1, 2)[0];
  test::TempDir directory;
  std::optional<NodeProcess> process;
};

// Three nodes on free loopback ports with data in a directory of their own.
class TestCluster {
 public:
  // Calls wait_connected(), unless there is one node or clients need TLS flags.
  TestCluster(Mode mode, std::size_t nodes, std::vector<std::string> flags = {});

  // Starts node `i` (0 ..) on its old data, or anew; waits until it is ready.
  void start(std::size_t i);
  NodeProcess& node(std::size_t i) { return *nodes_[i]; }
  void kill(std::size_t i) { nodes_[i]->kill(); }
  // Kills all of these nodes, and then starts them.
  void crash_and_restart(const std::vector<std::size_t>& nodes);
  std::string address(std::size_t i) const;
  std::string port(std::size_t i) const { return std::to_string(ports_[i]); }
  std::string peer_address(std::size_t i) const;
  std::string endpoints() const;
  std::vector<std::string> serve_args(std::size_t i) const;
  std::string data_dir(std::size_t i) const;

  // Waits until the status that `command` prints shows every node ready and reaching all others.
  void wait_connected(const std::vector<std::string>& command = {"status"}) const;
  // Waits until every node has opened the keyspace and reaches all of its other replicas.
  void wait_keyspace(const std::string& prefix) const {
    wait_connected({"keyspace", "show", prefix});
  }
  // Waits until all nodes hold the same writes in the default keyspace.
  void wait_converged() const { expect_output({"status"}, "   converged", 3000); }
  // Waits until the status that `command` prints shows no peer as lacking a write. A heal report
  // counts the writes that no heartbeat has confirmed, and WAIT can return before the heartbeat.
  void wait_confirmed(const std::vector<std::string>& command = {"status"}) const;

  // The index of the CP leader. The test fails if there is none.
  std::size_t leader() const;

  // Runs a command against these nodes.
  RunResult run(std::vector<std::string> args) const;
  RunResult at(const std::string& node, std::vector<std::string> args) const;  // with --node
  // Repeats a command until it exits so, for at most a loose 30 s; what it said last.
  RunResult run_until(int exit, const std::vector<std::string>& args) const;
  RunResult run_until_ok(const std::vector<std::string>& args) const { return run_until(0, args); }
  // Checks that run_until_ok() succeeds, and returns its stdout.
  std::string expect_ok(const std::vector<std::string>& args) const;
  // Repeats a command, at most `tries` times, until its stdout contains `part`. Checks that it
  // does.
  RunResult expect_output(const std::vector<std::string>& args, const std::string& part,
                          int tries) const;
  // Likewise until its stdout equals `out`.
  void expect_exactly(const std::vector<std::string>& args, const std::string& out,
                      int tries) const;
  // Runs etcdctl or redis-cli against node `i` and returns both outputs.
  std::string etcdctl(std::size_t i, const std::string& arguments) const;
  std::string redis_cli(std::size_t i, const std::string& arguments) const;

 private:
  Mode mode_;
  std::vector<std::string> flags_;
  test::TempDir directory_;  // outlives the nodes
  std::vector<std::uint16_t> ports_;
  std::vector<std::unique_ptr<NodeProcess>> nodes_;
};

}  // namespace capstan::node
