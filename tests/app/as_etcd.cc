#include "tests/app/as_etcd.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <memory>

#include "tests/app/processes.h"
#include "tests/support/asked.h"
#include "tests/support/free_ports.h"

namespace capstan::node {

const std::string kEtcdctl = "env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=@ ";

namespace {

// A store under test: where to ask, in turns.
struct Subject {
  std::string name;
  std::vector<std::string> addresses;
};

void replace(std::string& line, const std::string& what, const std::string& by) {
  for (std::size_t at; (at = line.find(what)) != std::string::npos;) {
    line.replace(at, what.size(), by);
  }
}

// Whether a node answers the line from its own state, which can lag behind the leader's.
bool reads_locally(const Line& line) {
  constexpr std::array kLocal{"member list", "member/list", "hashkv",
                              "/metrics",    "/health",     "serializable"};
  return line.goes_on ||
         std::ranges::any_of(kLocal, [&](const char* part) { return line.what.contains(part); });
}

// Whether the line proposes a membership change. etcd replies to a change before its Raft module
// marks it as applied, and silently drops another change that arrives in between. A committed write
// closes that window. Deleting a missing key is such a write, and it does not change the revision.
bool changes_members(const Line& line) {
  constexpr std::array kVerbs{"add", "promote", "remove", "update"};
  return std::ranges::any_of(kVerbs, [&](const std::string& verb) {
    return line.what.contains("member " + verb) || line.what.contains("member/" + verb);
  });
}

void walk(const Subject& store, const std::vector<Line>& lines, const Ground& ground) {
  CAPTURE(store.name);
  std::string all;
  for (const std::string& each : store.addresses) all += (all.empty() ? "" : ",") + each;
  const auto placed = [&](std::string line, const std::string& address) {
    replace(line, "@@", all);
    replace(line, "@", address);
    return line;
  };
  // What a line says, without the lines of etcdctl's own log.
  const auto said_by = [&](const std::string& address, const std::string& line) {
    return test::said_by("{ " + placed(line, address) + "\n} 2>&1 | grep -v '^{\"level\"'");
  };
  for (const std::string& address : store.addresses) {
    std::string ready;
    for (int i = 0; i < 300 && !ready.contains("is healthy"); ++i) {
      ready = said_by(address, kEtcdctl + ground.etcdctl + " endpoint health");
    }
    REQUIRE(ready.contains("is healthy"));
  }
  if (ground.cluster) {
    // etcd takes no new member until the others have been together for 5 s.
    said_by(store.addresses[0], "until " + kEtcdctl + "member add x --peer-urls=$(" + kEtcdctl +
                                    "member list | cut -d' ' -f4 | head -1 | tr -d ,) 2>&1 | "
                                    "grep 'already exists'; do sleep 0.1; done");
  }
  std::size_t asked = 0;
  for (const Line& line : lines) {
    CAPTURE(line.what);
    const std::string& address = store.addresses[asked++ % store.addresses.size()];
    // After a linearizable read, the node has applied all earlier writes.
    if (reads_locally(line)) said_by(address, kEtcdctl + ground.etcdctl + " get nothing");
    if (changes_members(line)) said_by(address, kEtcdctl + ground.etcdctl + " del nothing");
    if (!line.goes_on) {
      CHECK(said_by(address, line.what) == line.says);
      continue;
    }
    CHECK(Beside(placed(line.what, address)).wait_for(line.says) == line.says);
  }
}

void walk_etcd(const std::string& program, const std::vector<Line>& lines, const Ground& ground) {
  const test::TempDir directory;
  Subject store{"etcd", {}};
  std::string flags, members;
  for (const std::string& flag : ground.flags) flags += " " + flag;
  const std::string scheme = flags.contains("--cert-file") ? "https://" : "http://";
  const std::vector<std::uint16_t> ports = test::free_ports(ground.cluster ? 3 : 1, 2);
  const auto peer = [](int port) { return "http://127.0.0.1:" + std::to_string(port + 1); };
  for (const int port : ports) {
    store.addresses.push_back("127.0.0.1:" + std::to_string(port));
    members += (members.empty() ? "n" : ",n") + std::to_string(port) + "=" + peer(port);
  }
  std::vector<std::unique_ptr<Beside>> nodes;
  for (const int port : ports) {
    const std::string name = "n" + std::to_string(port);
    const std::string client = scheme + "127.0.0.1:" + std::to_string(port);
    nodes.push_back(std::make_unique<Beside>(
        program + flags + " --name " + name + " --data-dir " + directory.path() + "/" + name +
        " --listen-client-urls " + client + " --advertise-client-urls " + client +
        " --listen-peer-urls " + peer(port) + " --initial-advertise-peer-urls " + peer(port) +
        " --initial-cluster " + members));
  }
  walk(store, lines, ground);
}

}  // namespace

TlsGround::TlsGround(const std::vector<std::string>& names) {
  authority.write(path("ca.pem"));
  authority.issue(path("node.pem"), path("node.key"));
  for (const std::string& name : names) {
    authority.issue(path(name + ".pem"), path(name + ".key"), {.common_name = name});
  }
  flags = {"--cert-file=" + path("node.pem"), "--key-file=" + path("node.key")};
  etcdctl = "--cacert=" + path("ca.pem");
}

void walk_all(const std::vector<Line>& lines, const Ground& ground) {
  if (!installed("/usr/bin/etcdctl")) return;
  // A build that is slow looks for faults of memory and threads: three nodes have them all, and
  // etcd is the same beside every build.
  const bool slow = test::share_of(100) < 100;
  for (const std::size_t nodes : {std::size_t{1}, std::size_t{3}}) {
    if (nodes == 1 && (ground.cluster || slow)) continue;
    const TestCluster cluster(Mode::kCp, nodes, ground.flags);
    Subject store{"capstan, " + std::to_string(nodes) + " nodes", {}};
    for (std::size_t i = 0; i < nodes; ++i) store.addresses.push_back(cluster.address(i));
    walk(store, lines, ground);
  }
  if (slow) return;
  const std::string etcd = test::etcd_program();
  if (installed(etcd.c_str())) walk_etcd(etcd, lines, ground);
}

std::string gateway(const std::string& path, const std::string& body) {
  return "curl -s -X POST -d '" + body + "' http://@" + path + "; echo";
}
std::string gateway_error(const std::string& text, int code) {
  return R"({"error":")" + text + R"(","message":")" + text + R"(","code":)" +
         std::to_string(code) + "}\n";
}

}  // namespace capstan::node
