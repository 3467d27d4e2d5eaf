#include "tests/app/processes.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <ostream>

namespace capstan::node {
namespace {

using Clock = std::chrono::steady_clock;
constexpr auto kPatience = std::chrono::seconds(30);

struct Child {
  pid_t pid;
  int out, err;
};

Child spawn(std::vector<std::string> args, std::vector<std::string> environment) {
  int out[2], err[2];
  REQUIRE(pipe2(out, O_CLOEXEC) == 0);
  REQUIRE(pipe2(err, O_CLOEXEC) == 0);
  args.insert(args.begin(), capstan_program());
  // How a sanitizer reports is the suite's to say, for the processes it starts as well; by PATH it
  // finds what names the functions.

  for (const char* name : {"ASAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS", "PATH"}) {
    const char* value = std::getenv(name);
    if (value != nullptr) environment.push_back(std::string(name) + '=' + value);
  }
  const std::vector<char*> argv = lab::exec_array(args), env = lab::exec_array(environment);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  REQUIRE(pid >= 0);
  if (pid == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(99);
    const int null = open("/dev/null", O_RDONLY);
    dup2(null, STDIN_FILENO);
    dup2(out[1], STDOUT_FILENO);
    dup2(err[1], STDERR_FILENO);
    execve(argv[0], argv.data(), env.data());
    _exit(98);
  }
  close(out[1]);
  close(err[1]);
  return {pid, out[0], err[0]};
}

int wait_for(pid_t pid) {
  int status = 0;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

// Reads both pipes until both are closed.
void read_both(const Child& child, std::string& out, std::string& err) {
  pollfd fds[] = {{child.out, POLLIN, 0}, {child.err, POLLIN, 0}};
  std::string* into[] = {&out, &err};
  char buffer[65536];
  while (fds[0].fd >= 0 || fds[1].fd >= 0) {
    poll(fds, 2, -1);
    for (int i = 0; i < 2; ++i) {
      if (fds[i].fd < 0 || fds[i].revents == 0) continue;
      const ssize_t n = read(fds[i].fd, buffer, sizeof buffer);
      if (n > 0) {
        into[i]->append(buffer, static_cast<std::size_t>(n));
      } else {
        close(fds[i].fd);
        fds[i].fd = -1;
      }
    }
  }
}

// False if the deadline passes or the writer has ended.
bool wait_readable(int pipe, Clock::time_point deadline) {
  const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(deadline - Clock::now());
  pollfd fd{pipe, POLLIN, 0};
  return left.count() > 0 && poll(&fd, 1, static_cast<int>(left.count())) > 0 &&
         (fd.revents & POLLIN) != 0;
}

// Repeats `command` until it prints `count` nodes whose status satisfies `holds`.
void wait_for_status(const TestCluster& cluster, const std::vector<std::string>& command,
                     std::size_t count, const auto& holds) {
  const auto all_hold = [&](const RunResult& result) {
    const auto reply = nlohmann::json::parse(result.out, nullptr, false);
    return reply.contains("nodes") && reply.at("nodes").size() == count &&
           std::ranges::all_of(reply.at("nodes"),
                               [&](const auto& node) { return holds(node.at("status")); });
  };
  const std::vector<std::string> args = combined(command, {"--json"});
  const auto deadline = Clock::now() + kPatience;
  RunResult last = cluster.run(args);
  while (!all_hold(last) && Clock::now() < deadline) {
    poll(nullptr, 0, 20);
    last = cluster.run(args);
  }
  REQUIRE_MESSAGE(all_hold(last), last.out, last.err);
}

}  // namespace

bool operator==(const RunResult& result, const Exit& expected) {
  return result.exit == expected.code && result.err.contains(expected.message) &&
         result.err.contains(expected.hint);
}

std::ostream& operator<<(std::ostream& out, const RunResult& result) {
  return out << "exit code " << result.exit << '\n' << result.out << result.err;
}

Beside::Beside(const std::string& command)
    : process_(lab::ChildProcess::start({"/bin/sh", "-c", "exec " + command}, file_).value()) {}

Beside::~Beside() { ::kill(-process_->pid(), SIGKILL); }  // with all that a pipeline started

std::string Beside::said() const { return lab::file_text(file_); }

std::string Beside::wait_for(const std::string& text) const {
  const auto deadline = Clock::now() + kPatience;
  while (said() != text && Clock::now() < deadline) poll(nullptr, 0, 10);
  return said();
}

std::string Beside::wait_for_end(const std::string& text) const {
  const auto deadline = Clock::now() + kPatience;
  while (!said().ends_with(text) && Clock::now() < deadline) poll(nullptr, 0, 10);
  return said();
}

std::string npm_modules() {
  const char* set = std::getenv("NODE_PATH");
  const std::string program = capstan_program();
  return set != nullptr ? set : program.substr(0, program.rfind('/')) + "/npm/node_modules";
}

RunResult run_capstan(std::vector<std::string> args, std::vector<std::string> environment) {
  const Child child = spawn(std::move(args), std::move(environment));
  RunResult result;
  read_both(child, result.out, result.err);
  result.exit = wait_for(child.pid);
  return result;
}

RunResult run_capstan_until(int exit, const std::vector<std::string>& args, int tries) {
  RunResult last;
  for (int i = 0; i < tries && last.exit != exit; ++i) last = run_capstan(args);
  return last;
}

RunResult run_serve(const std::vector<std::string>& flags) {
  return run_capstan(combined({"serve"}, flags));
}

NodeProcess::NodeProcess(std::vector<std::string> args,
                         const std::vector<std::string>& environment) {
  args.insert(args.begin(), "serve");
  const Child child = spawn(args, environment);
  pid_ = child.pid;
  out_ = child.out;
  err_ = child.err;
  fcntl(err_, F_SETFL, O_NONBLOCK);
}

NodeProcess::~NodeProcess() {
  kill();
  close(out_);
  close(err_);
}

const std::string& NodeProcess::wait_ready() {
  const auto deadline = Clock::now() + kPatience;
  std::string text;
  while (ready_.empty() && wait_readable(out_, deadline)) {
    char c;
    if (read(out_, &c, 1) != 1) break;
    if (c != '\n') {
      text += c;
    } else if (text.find(" ready: ") != std::string::npos) {
      ready_ = text;
    } else {
      text.clear();
    }
  }
  return ready_;
}

void NodeProcess::require_ready() {
  if (wait_ready().empty()) FAIL("a node did not start: ", err());
}

void NodeProcess::signal(int number) { ::kill(pid_, number); }

void NodeProcess::kill() {
  if (exit_ < 0) signal(SIGKILL);
  wait_end();
}

int NodeProcess::wait_end() {
  if (exit_ < 0) exit_ = wait_for(pid_);
  return exit_;
}

const std::string& NodeProcess::err() {
  char buffer[65536];
  for (ssize_t n; (n = read(err_, buffer, sizeof buffer)) > 0;) {
    err_text_.append(buffer, static_cast<std::size_t>(n));
  }
  return err_text_;
}

bool NodeProcess::says(const std::string& part) {
  const auto deadline = Clock::now() + kPatience;
  while (!err().contains(part)) {
    if (!wait_readable(err_, deadline)) return false;
  }
  return true;
}

std::vector<std::string> ExtraNode::with_location(std::vector<std::string> flags) const {
  return combined(std::move(flags), {"--listen=" + address(), "--data-dir=" + data_dir()});
}

RunResult ExtraNode::run_until(int exit, const std::vector<std::string>& args, int tries) const {
  return run_capstan_until(exit, combined(args, {"--endpoints=" + address()}), tries);
}

TestCluster::TestCluster(Mode mode, std::size_t nodes, std::vector<std::string> flags)
    : mode_(mode), flags_(std::move(flags)), ports_(test::free_ports(nodes, 2)), nodes_(nodes) {
  for (std::size_t i = 0; i < nodes; ++i) {
    nodes_[i] = std::make_unique<NodeProcess>(serve_args(i));
  }
  for (const auto& node : nodes_) node->require_ready();
  const bool tls = std::ranges::any_of(
      flags_, [](const std::string& flag) { return flag.starts_with("--cert-file="); });
  if (nodes > 1 && !tls) wait_connected();
}

void TestCluster::wait_connected(const std::vector<std::string>& command) const {
  wait_for_status(*this, command, nodes_.size(), [this](const nlohmann::json& status) {
    return status.at("lifecycle").at("ready") == true && status.at("reachable") == nodes_.size();
  });
}

void TestCluster::wait_confirmed(const std::vector<std::string>& command) const {
  wait_for_status(*this, command, nodes_.size(), [](const nlohmann::json& status) {
    return std::ranges::all_of(status.at("peers"),
                               [](const nlohmann::json& peer) { return peer.at("lacks") == 0; });
  });
}

std::vector<std::string> TestCluster::serve_args(std::size_t i) const {
  std::vector<std::string> args{"--mode=" + std::string(to_text(mode_)),
                                "--name=n" + std::to_string(i + 1),
                                "--join=" + endpoints(),
                                "--data-dir=" + data_dir(i),
                                "--wal-segment-bytes=1MiB",
                                "--free-bytes-min=1MiB",
                                "--log-level=warn",
                                "--lab"};
  args.insert(args.end(), flags_.begin(), flags_.end());
  return args;
}

std::string TestCluster::data_dir(std::size_t i) const {
  return directory_.path() + "/n" + std::to_string(i + 1);
}
std::string TestCluster::address(std::size_t i) const {
  return "127.0.0.1:" + std::to_string(ports_[i]);
}
std::string TestCluster::peer_address(std::size_t i) const {
  return "127.0.0.1:" + std::to_string(ports_[i] + 1);
}
std::string TestCluster::endpoints() const {
  std::string out;
  for (std::size_t i = 0; i < ports_.size(); ++i) out += (i == 0 ? "" : ",") + address(i);
  return out;
}

void TestCluster::start(std::size_t i) {
  nodes_[i].reset();  // a running process would still hold the ports
  nodes_[i] = std::make_unique<NodeProcess>(serve_args(i));
  nodes_[i]->require_ready();
}

void TestCluster::crash_and_restart(const std::vector<std::size_t>& nodes) {
  for (const std::size_t i : nodes) kill(i);
  for (const std::size_t i : nodes) start(i);
}

std::size_t TestCluster::leader() const {
  const std::string table = run({"status", "--plain"}).out;
  std::size_t i = 0;
  while (i < ports_.size() && !table.contains(address(i) + "\tleader\t")) ++i;
  REQUIRE_MESSAGE(i < ports_.size(), table);
  return i;
}

RunResult TestCluster::run(std::vector<std::string> args) const {
  return run_capstan(std::move(args), {"NO_COLOR=1", "CAPSTAN_ENDPOINTS=" + endpoints()});
}

RunResult TestCluster::at(const std::string& node, std::vector<std::string> args) const {
  return run(combined(std::move(args), {"--node=" + node}));
}

RunResult TestCluster::run_until(int exit, const std::vector<std::string>& args) const {
  const auto deadline = Clock::now() + kPatience;
  RunResult result = run(args);
  while (result.exit != exit && Clock::now() < deadline) {
    // each try is a whole process, so this is no spinning; 20 ms keep two cores for the nodes
    poll(nullptr, 0, 20);
    result = run(args);
  }
  return result;
}

std::string TestCluster::expect_ok(const std::vector<std::string>& args) const {
  const RunResult result = run_until_ok(args);
  CHECK(result == Exit{0});
  return result.out;
}

RunResult TestCluster::expect_output(const std::vector<std::string>& args, const std::string& part,
                                     int tries) const {
  RunResult last;
  for (int i = 0; i < tries && !last.out.contains(part); ++i) last = run(args);
  CHECK_MESSAGE(last.out.contains(part), "expected ", part, " in ", last.out, last.err);
  return last;
}

void TestCluster::expect_exactly(const std::vector<std::string>& args, const std::string& out,
                                 int tries) const {
  RunResult last = run(args);
  for (int i = 0; i < tries && last.out != out; ++i) last = run(args);
  CHECK_MESSAGE(last.out == out, args.back(), ": ", last.err);
}

std::string TestCluster::etcdctl(std::size_t i, const std::string& arguments) const {
  return said_by("env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=" + address(i) + ' ' + arguments);
}

std::string TestCluster::redis_cli(std::size_t i, const std::string& arguments) const {
  return said_by("redis-cli -p " + port(i) + ' ' + arguments);
}

}  // namespace capstan::node
