// Notifications from real nodes to a socket that stands in for systemd.
#include <doctest/doctest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <string>
#include <vector>

#include "tests/app/processes.h"
#include "tests/support/free_ports.h"

namespace capstan::node {
namespace {

class NotifySocket {
 public:
  NotifySocket() {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    REQUIRE(path_.size() < sizeof address.sun_path);
    path_.copy(address.sun_path, path_.size());
    REQUIRE(bind(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  }
  ~NotifySocket() { close(fd_); }
  NotifySocket(const NotifySocket&) = delete;
  NotifySocket& operator=(const NotifySocket&) = delete;

  std::vector<std::string> environment() const { return {"NOTIFY_SOCKET=" + path_}; }

  // Returns the next datagram, or an empty string after the timeout.
  std::string receive(int timeout_ms = 30'000) const {
    pollfd readable{fd_, POLLIN, 0};
    if (poll(&readable, 1, timeout_ms) != 1) return "";
    std::array<char, 4096> buffer{};
    const ssize_t size = recv(fd_, buffer.data(), buffer.size(), 0);
    REQUIRE(size > 0);
    return {buffer.data(), static_cast<std::size_t>(size)};
  }

 private:
  test::TempDir directory_;
  std::string path_ = directory_ / "notify";
  int fd_ = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
};

// The flags of the first member of a three-node cluster whose other members never start.
struct FirstOfThree {
  explicit FirstOfThree(const std::string& mode) {
    const auto ports = test::free_ports(3, 2);
    const auto at = [&](std::size_t i) { return "127.0.0.1:" + std::to_string(ports[i]); };
    address = at(0);
    flags = {"--mode=" + mode, "--name=n1", "--join=" + at(0) + "," + at(1) + "," + at(2),
             "--data-dir=" + (directory / "data"), "--wal-segment-bytes=1MiB"};
  }

  test::TempDir directory;
  std::string address;
  std::vector<std::string> flags;
};

}  // namespace

TEST_CASE("service notify: a node sends READY=1 without a quorum and STOPPING=1 on SIGTERM") {
  for (const std::string mode : {"cp", "ap"}) {
    CAPTURE(mode);
    const NotifySocket manager;
    const FirstOfThree first(mode);
    NodeProcess node(first.flags, manager.environment());
    const std::string ready = manager.receive();
    REQUIRE(ready.starts_with("READY=1\nSTATUS="));
    CHECK(contains(ready, first.address));
    CHECK(run_capstan({"status", "--endpoints=" + first.address}).exit == 0);
    CHECK(manager.receive(0).empty());

    node.signal(SIGTERM);
    CHECK(manager.receive().starts_with("STOPPING=1\n"));
    CHECK(node.wait_end() == 0);
    CHECK(manager.receive(0).empty());
  }
}

TEST_CASE("service notify: a node that fails to start sends nothing") {
  const FirstOfThree first("cp");
  NodeProcess running(first.flags);
  REQUIRE_FALSE(running.wait_ready().empty());

  const NotifySocket manager;
  NodeProcess second(first.flags, manager.environment());
  CHECK(second.says("the client address " + first.address + " is in use by another process"));
  CHECK(second.wait_end() == 2);
  CHECK(manager.receive(0).empty());
}

TEST_CASE("service notify: a missing socket is logged and the node keeps running") {
  const FirstOfThree first("ap");
  NodeProcess node(first.flags, {"NOTIFY_SOCKET=" + (first.directory / "missing")});
  CHECK(node.says("notify_failed"));
  CHECK(run_capstan({"status", "--endpoints=" + first.address}).exit == 0);
}

TEST_CASE("service notify: nodes spawned by another command send nothing") {
  const NotifySocket manager;
  const test::TempDir out;
  const RunResult result =
      run_capstan({"compare", "--quick", "--nodes=2", "--rate=20", "--out=" + out.path()},
                  manager.environment());
  CHECK_MESSAGE(result.exit == 0, result.err);
  CHECK(manager.receive(0).empty());
}

}  // namespace capstan::node
