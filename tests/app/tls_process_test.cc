// Real nodes whose ports are TLS, and who talks to them: our own commands, curl, etcdctl, etcd3.
#include <doctest/doctest.h>

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "tests/app/as_etcd.h"
#include "tests/app/processes.h"
#include "tests/support/certificates.h"
#include "tests/support/free_ports.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {
namespace {

// An authority, a certificate for this machine and one for a client.
struct Files : TlsGround {
  // Of serve: TLS on the client port, with certificates demanded or not.
  std::vector<std::string> client_port(bool demand) const {
    return demand ? combined(flags, {"--trusted-ca-file=" + path("ca.pem")}) : flags;
  }
  std::vector<std::string> peer_port() const {
    return {"--peer-cert-file=" + path("node.pem"), "--peer-key-file=" + path("node.key"),
            "--peer-trusted-ca-file=" + path("ca.pem")};
  }
  // Everyone shows a certificate to everyone.
  std::vector<std::string> both_ports() const { return combined(client_port(true), peer_port()); }
  // Of our own commands.
  std::string ca() const { return "--cacert=" + path("ca.pem"); }
  std::vector<std::string> known() const {
    return {ca(), "--cert=" + path("client.pem"), "--key=" + path("client.key")};
  }
  // The same of other people's.
  std::string etcdctl_at(const std::string& endpoints) const {
    return "env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints " + endpoints + " --cacert " +
           path("ca.pem") + " --cert " + path("client.pem") + " --key " + path("client.key") + " ";
  }
  std::string curl() const {
    return "curl -sS --cacert " + path("ca.pem") + " --cert " + path("client.pem") + " --key " +
           path("client.key") + " ";
  }
};

// One node; `https` is its address.
struct OneNode : ExtraNode {
  explicit OneNode(const std::vector<std::string>& flags) {
    start(with_location(
        combined(flags, {"--mode=cp", "--wal-segment-bytes=1MiB", "--free-bytes-min=1MiB"})));
  }
  // A command with these flags; until it has become a leader a node refuses.
  RunResult run(std::vector<std::string> args, const std::vector<std::string>& flags) const {
    args = combined(std::move(args), flags);
    RunResult result = run_capstan(args);
    for (int i = 0; i < 300 && result.exit == 4; ++i) result = run_capstan(args);
    return result;
  }
  std::string https = "https://" + address();
};

// n1 and n2, each with flags of its own.
struct TwoNodes {
  TwoNodes(const std::vector<std::string>& one, const std::vector<std::string>& two,
           const std::vector<std::string>& environment = {"NO_COLOR=1"}) {
    const std::vector<std::uint16_t> ports = test::free_ports(2, 2);
    const std::string join =
        "127.0.0.1:" + std::to_string(ports[0]) + ",127.0.0.1:" + std::to_string(ports[1]);
    for (std::size_t i = 0; i < 2; ++i) {
      const std::string name = "n" + std::to_string(i + 1);
      endpoints[i] = "--endpoints=127.0.0.1:" + std::to_string(ports[i]);
      nodes[i] = std::make_unique<NodeProcess>(
          combined({"--mode=cp", "--name=" + name, "--join=" + join, "--data-dir=" + (data / name),
                    "--wal-segment-bytes=1MiB", "--free-bytes-min=1MiB", "--log-level=warn"},
                   i == 0 ? one : two),
          environment);
    }
  }
  test::TempDir data;
  std::string endpoints[2];
  std::unique_ptr<NodeProcess> nodes[2];
};

}  // namespace

TEST_CASE("tls: our own commands put and get over https, with the authority or without checking") {
  const Files files;
  OneNode at(files.client_port(false));
  CHECK(contains(at.process->wait_ready(), "clients " + at.https + ","));
  const std::string endpoints = "--endpoints=" + at.https;
  CHECK(at.run({"put", "k", "v"}, {endpoints, files.ca()}).exit == 0);
  CHECK(at.run({"get", "k"}, {endpoints, files.ca()}).out == "v\n");
  CHECK(at.run({"get", "k"}, {endpoints, "--insecure-skip-tls-verify"}).out == "v\n");
  // with --cacert an address alone means https://
  const std::string bare = "--endpoints=" + at.address();
  CHECK(at.run({"get", "k"}, {bare, files.ca()}).out == "v\n");
  const RunResult status = at.run({"status"}, {endpoints, files.ca()});
  CHECK(contains(status.out, "leader"));

  CHECK(at.run({"get", "k"}, {bare}) ==
        Exit{7, "plaintext request sent to a TLS port: use https://"});
  CHECK(at.run({"get", "k"}, {endpoints}) ==
        Exit{7,
             "its certificate is not signed by a system CA; specify its CA with --cacert=FILE. "
             "The request was not sent."});
  CHECK(at.run({"get", "k"}, {endpoints, "--cacert=/no/such.pem"}) ==
        Exit{2, "--cacert=/no/such.pem cannot be read: No such file or directory."});
  CHECK(at.run({"get", "k"}, {endpoints, "--cert=" + files.path("client.pem")}).exit == 2);
}

TEST_CASE("tls: a node that demands certificates serves who shows one, and nobody else") {
  const Files files;
  const OneNode at(files.client_port(true));
  const std::string endpoints = "--endpoints=" + at.https;
  const auto known = combined(files.known(), {endpoints});
  CHECK(at.run({"put", "k", "v"}, known).exit == 0);
  CHECK(at.run({"get", "k"}, known).out == "v\n");
  CHECK(at.run({"put", "k", "w"}, {endpoints, files.ca()}) ==
        Exit{7, "it requires a client certificate; set --cert and --key"});
  CHECK(at.run({"get", "k"}, known).out == "v\n");
  if (!installed("/usr/bin/curl")) return;
  CHECK(said_by(files.curl() + at.https + "/health") == "{\"health\":\"true\"}");
  const std::string nameless = "curl -sS --cacert " + files.path("ca.pem") + " ";
  CHECK(contains(said_by(nameless + at.https + "/health"), "certificate required"));
  files.authority.issue(files.path("client.pem"), files.path("client.key"),
                        {.valid_to_seconds = -60});
  CHECK(contains(said_by(files.curl() + at.https + "/health"), "expired"));
}

TEST_CASE("tls: curl, etcdctl and python3-etcd3 are served as they are") {
  const Files files;
  const OneNode at(files.client_port(false));
  CHECK(at.run({"put", "k", "v"}, {"--endpoints=" + at.https, files.ca()}).exit == 0);
  const std::string ca = files.path("ca.pem");
  if (installed("/usr/bin/curl")) {
    CHECK(said_by("curl -sS --cacert " + ca + " " + at.https + "/health") ==
          "{\"health\":\"true\"}");
    CHECK(contains(said_by("curl -sS " + at.https + "/health"), "SSL certificate problem"));
    CHECK(said_by("curl -sS http://" + at.address()) ==
          "plaintext request sent to a TLS port: use https://.\n");
  }
  if (installed("/usr/bin/etcdctl")) {
    const std::string etcdctl =
        "env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints " + at.https + " --cacert " + ca + " ";
    CHECK(said_by(etcdctl + "put a b") == "OK\n");
    CHECK(said_by(etcdctl + "get a") == "a\nb\n");
    const std::string seen = "PUT\na\nb\n";
    CHECK(Beside(etcdctl + "watch a --rev=1").wait_for(seen) == seen);
    CHECK(contains(said_by(etcdctl + "member list"), at.https));
  }
  if (installed("/usr/lib/python3/dist-packages/etcd3/__init__.py")) {
    CHECK(said_by("/usr/bin/python3 -c \"import etcd3\nc = etcd3.client(host='127.0.0.1', port=" +
                  std::to_string(at.port) + ", ca_cert='" + ca +
                  "')\nc.put('p', 'q')\nprint(c.get('p')[0])\"") == "b'q'\n");
  }
}

TEST_CASE("tls: the load generator finds the leader and loads it over https") {
  const Files files;
  const OneNode at(files.client_port(true));
  const auto known = combined(files.known(), {"--endpoints=" + at.https});
  CHECK(at.run({"put", "k", "v"}, known).exit == 0);
  const std::vector<std::string> bench{"bench",         "--leader",    "--clients=2",
                                       "--duration=1s", "--warmup=0s", "--json"};
  const RunResult loaded = run_capstan(combined(bench, known));
  CHECK(loaded.exit == 0);
  CHECK(contains(loaded.out, "\"failed\":0,\"unknown\":0,"));
  CHECK(!contains(loaded.out, "\"ok\":0,"));
  CHECK(run_capstan(combined(bench, {files.ca(), "--endpoints=" + at.https})).exit == 7);
}

TEST_CASE("tls: inside it a port speaks h2 or http/1.1, as the client can, and nothing else") {
  const Files files;
  const OneNode at(files.client_port(false));
  if (installed("/usr/bin/openssl")) {
    const auto agreed = [&](const std::string& offered) {
      return said_by("openssl s_client -connect " + at.address() + " -CAfile " +
                     files.path("ca.pem") + " -alpn " + offered + " </dev/null");
    };
    CHECK(contains(agreed("h2"), "ALPN protocol: h2\n"));
    CHECK(contains(agreed("http/1.1"), "ALPN protocol: http/1.1\n"));
    CHECK(contains(agreed("h2,http/1.1"), "ALPN protocol: http/1.1\n"));
    CHECK(contains(agreed("spdy/1"), "no application protocol"));
  }
  if (installed("/usr/bin/curl")) {
    CHECK(at.run({"put", "a", "b"}, {"--endpoints=" + at.https, files.ca()}).exit == 0);
    const std::string got =
        said_by(files.curl() + "--http2 -w ' over %{http_version}' -d '{\"key\":\"YQ==\"}' " +
                at.https + "/v3/kv/range");
    CHECK(contains(got, "\"value\":\"Yg==\""));
    CHECK(got.ends_with(" over 1.1"));
  }
}

TEST_CASE("tls: a port shows the certificates of its file, and none that it only trusts") {
  if (!installed("/usr/bin/openssl")) return;
  const Files files;
  const OneNode at(files.client_port(true));
  const auto shown = [&] {
    return said_by("openssl s_client -connect " + at.address() + " -cert " +
                   files.path("client.pem") + " -key " + files.path("client.key") +
                   " -showcerts </dev/null 2>/dev/null | grep -c BEGIN");
  };
  CHECK(shown() == "1\n");
  CHECK(test::run_line("cat " + files.path("ca.pem") + " >> " + files.path("node.pem")).code == 0);
  CHECK(shown() == "2\n");
}

TEST_CASE("tls: a renewed certificate is used without a restart, and an open watch goes on") {
  const Files files;
  OneNode at(files.client_port(false));
  const std::string endpoints = "--endpoints=" + at.https;
  CHECK(at.run({"put", "k", "1"}, {endpoints, files.ca()}).exit == 0);
  std::unique_ptr<Beside> watch;
  if (installed("/usr/bin/etcdctl")) {
    watch = std::make_unique<Beside>(files.etcdctl_at(at.https) + "watch k --rev=1");
    CHECK(watch->wait_for("PUT\nk\n1\n") == "PUT\nk\n1\n");
  }
  test::Authority other("another authority");
  other.write(files.path("other.pem"));
  other.issue(files.path("node.pem"), files.path("node.key"));
  const std::string renewed = "--cacert=" + files.path("other.pem");
  CHECK(at.run({"put", "k", "2"}, {endpoints, renewed}).exit == 0);
  CHECK(at.run({"get", "k"}, {endpoints, files.ca()}).exit == 7);
  CHECK(at.process->says("tls_reloaded"));
  if (watch) CHECK(watch->wait_for("PUT\nk\n1\nPUT\nk\n2\n") == "PUT\nk\n1\nPUT\nk\n2\n");
  std::filesystem::resize_file(files.path("node.key"), 10);
  CHECK(at.run({"get", "k"}, {endpoints, renewed}).out == "2\n");
  CHECK(at.process->says("tls_reload_failed"));
}

// ---- Between nodes ------------------------------------------------------------------------------

TEST_CASE("tls: three nodes with TLS on both ports work in either mode, and meet again") {
  const Files files;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(to_text(mode));
    TestCluster cluster(mode, 3, files.both_ports());
    cluster.wait_connected(combined({"status"}, files.known()));
    CHECK(cluster.run_until_ok(combined({"put", "a", "1"}, files.known())).exit == 0);
    cluster.kill(2);
    CHECK(cluster.run_until_ok(combined({"put", "b", "2"}, files.known())).exit == 0);
    cluster.start(2);
    for (std::size_t i = 0; i < 3; ++i) {
      const std::string here = "--endpoints=https://" + cluster.address(i);
      CHECK(cluster.run_until_ok(combined({"get", "b", here}, files.known())).out == "2\n");
    }
    const RunResult status = cluster.run_until_ok(combined({"status"}, files.known()));
    CHECK(status.exit == 0);
    CHECK(!contains(status.out, "TLS"));  // nobody has anything to complain of
    if (!installed("/usr/bin/curl")) continue;
    CHECK(said_by("curl -sS http://" + cluster.peer_address(0)) ==
          "plaintext request sent to a TLS port: use https://.\n");
    CHECK(
        cluster.node(0).says("n1 expects TLS on its peer port, but 127.0.0.1 sent plaintext that "
                             "is not the Capstan peer protocol"));
    const std::string peer = "https://" + cluster.peer_address(0);
    CHECK(contains(said_by("curl -sS --cacert " + files.path("ca.pem") + " " + peer + "/version"),
                   "certificate required"));
  }
}

TEST_CASE("tls: etcdctl with a certificate works on three nodes, and without one on none") {
  if (!installed("/usr/bin/etcdctl")) return;
  const Files files;
  const TestCluster cluster(Mode::kCp, 3, files.both_ports());
  cluster.wait_connected(combined({"status"}, files.known()));
  CHECK(cluster.run_until_ok(combined({"put", "a", "1"}, files.known())).exit == 0);
  std::string all;
  for (std::size_t i = 0; i < 3; ++i)
    all += (i == 0 ? "https://" : ",https://") + cluster.address(i);
  const std::string etcdctl = files.etcdctl_at(all);
  CHECK(said_by(etcdctl + "put a 2") == "OK\n");
  CHECK(said_by(etcdctl + "get a") == "a\n2\n");
  const std::string seen = "PUT\na\n1\nPUT\na\n2\n";
  CHECK(Beside(etcdctl + "watch a --rev=1").wait_for(seen) == seen);
  for (std::size_t i = 0; i < 3; ++i) {
    const std::string member = "n" + std::to_string(i + 1) + ", https://" +
                               cluster.peer_address(i) + ", https://" + cluster.address(i) +
                               ", false\n";
    // Where it takes clients a node says in its hello to those that are asked here.
    std::string members;
    for (int tries = 0; tries < 300 && !contains(members, member); ++tries) {
      members = said_by(etcdctl + "member list");
    }
    CHECK(contains(members, member));
  }
  const test::Said nameless = test::run_line(
      "env ETCDCTL_API=3 /usr/bin/etcdctl --command-timeout 1s --dial-timeout 1s --endpoints " +
      all + " --cacert " + files.path("ca.pem") + " put a 3");
  CHECK(nameless.code != 0);
  CHECK(!contains(nameless.out, "OK"));
  CHECK(said_by(etcdctl + "get a") == "a\n2\n");
}

TEST_CASE("tls: nodes join a cluster that has it, by --join and by etcd's flags") {
  const Files files;
  const OneNode first(files.both_ports());
  std::vector<std::string> certificate = files.known();
  certificate.push_back("--endpoints=" + first.https);
  REQUIRE(first.run({"put", "k", "v"}, certificate).exit == 0);

  ExtraNode by_join, by_flags;
  by_join.start(
      combined(by_join.with_location({"--mode=cp", "--name=m2", "--join=" + first.address()}),
               files.both_ports()));

  const std::string peer = "https://" + by_flags.peer_address();
  REQUIRE(first.run({"members", "add", peer}, certificate).exit == 0);
  by_flags.start(
      combined({"--mode=cp", "--name=m3", "--listen-client-urls=https://" + by_flags.address(),
                "--listen-peer-urls=" + peer, "--initial-cluster-state=existing",
                "--initial-cluster=m3=" + peer + ",n1=https://" + first.peer_address(),
                "--data-dir=" + by_flags.data_dir()},
               files.both_ports()));
  for (const ExtraNode* node : {&by_join, &by_flags}) {
    certificate.back() = "--endpoints=https://" + node->address();
    CHECK(first.run({"get", "k"}, certificate).out == "v\n");
  }
}

TEST_CASE("tls: nodes take a new authority's certificates from each other without a restart") {
  const Files files;
  TestCluster cluster(Mode::kCp, 3, files.both_ports());
  cluster.wait_connected(combined({"status"}, files.known()));
  CHECK(cluster.run_until_ok(combined({"put", "a", "1"}, files.known())).exit == 0);
  test::Authority other("another authority");
  other.write(files.path("ca.pem"));
  other.issue(files.path("node.pem"), files.path("node.key"));
  other.issue(files.path("client.pem"), files.path("client.key"));
  CHECK(cluster.run_until_ok(combined({"put", "a", "2"}, files.known())).exit == 0);
  cluster.crash_and_restart({2});  // has never heard of the first authority
  const std::string here = "--endpoints=https://" + cluster.address(2);
  CHECK(cluster.run_until_ok(combined({"get", "a", here}, files.known())).out == "2\n");
}

TEST_CASE("tls: a node with TLS on its peer port and one without say so, in log and status") {
  const Files files;
  TwoNodes both(files.peer_port(), {});
  NodeProcess &with = *both.nodes[0], &without = *both.nodes[1];
  const std::string either = ": set --peer-cert-file and --peer-key-file on all nodes or on none";
  const std::string expects =
      "n1 expects TLS on its peer port, but n2 connected in plaintext" + either;
  CHECK(without.says(expects));
  CHECK(contains(run_capstan({"status", both.endpoints[1]}).out, expects));
  // This one hears it in two ways: n2 dials without, and answers without. The last is in the
  // status.
  CHECK(with.says(either));
  CHECK(contains(run_capstan({"status", both.endpoints[0]}).out, either));
}

TEST_CASE("tls: without --peer-trusted-ca-file nodes trust the system's authorities") {
  const Files files;
  const std::vector<std::string> own{"--peer-cert-file=" + files.path("node.pem"),
                                     "--peer-key-file=" + files.path("node.key")};
  TwoNodes strangers(own, own);
  CHECK(
      strangers.nodes[0]->says("its certificate is not signed by a system CA; specify its CA with "
                               "--peer-trusted-ca-file=FILE"));
  const TwoNodes known(own, own, {"NO_COLOR=1", "SSL_CERT_FILE=" + files.path("ca.pem")});
  CHECK(run_capstan_until(0, {"put", "k", "v", known.endpoints[0]}, 300).exit == 0);
}

TEST_CASE("tls: what a node cannot use for TLS is said before it starts") {
  const Files files;
  files.authority.issue(files.path("old.pem"), files.path("old.key"), {.valid_to_seconds = -60});
  files.authority.issue(files.path("early.pem"), files.path("early.key"),
                        {.valid_from_seconds = 600});
  files.authority.issue(files.path("locked.pem"), files.path("locked.key"),
                        {.key_password = "secret"});
  struct Row {
    std::string certificate, key, says;
  };
  const Row rows[] = {
      {"none.pem", "node.key", "cert-file=@none.pem cannot be read: No such file or directory."},
      {"node.key", "node.key", "cert-file=@node.key contains no certificate"},
      {"node.pem", "node.pem", "key-file=@node.pem contains no private key"},
      {"node.pem", "client.key",
       "key-file=@client.key does not match the certificate in --&cert-file=@node.pem"},
      {"old.pem", "old.key", "cert-file=@old.pem expired on "},
      {"early.pem", "early.key", "cert-file=@early.pem is not valid before "},
      {"locked.pem", "locked.key", "key-file=@locked.key is encrypted"},
  };
  for (const std::string port : {"", "peer-"}) {
    for (const Row& row : rows) {
      std::string says = "capstan serve: --" + port + row.says;
      for (std::size_t at; (at = says.find('@')) != std::string::npos;) {
        says.replace(at, 1, files.path(""));
      }
      if (const std::size_t at = says.find('&'); at != std::string::npos) says.replace(at, 1, port);
      CAPTURE(says);
      const ExtraNode place;
      NodeProcess node(place.with_location(
          {"--mode=cp", "--" + port + "cert-file=" + files.path(row.certificate),
           "--" + port + "key-file=" + files.path(row.key)}));
      REQUIRE(node.wait_ready().empty());
      CHECK(node.wait_end() == 2);
      CHECK(contains(node.err(), says));
    }
  }
}

TEST_CASE("as etcd: TLS, with a certificate of the client's or without") {
  TlsGround tls;
  const std::string ca = tls.path("ca.pem"), client = tls.path("client.pem"),
                    key = tls.path("client.key");
  const std::string curl = "curl -sS --cacert " + ca + " ", etcdctl = kEtcdctl + tls.etcdctl + " ";
  const std::string range = R"(https://@/v3/kv/range -d '{"key":"aw==","count_only":true}' )"
                            R"(| grep -o '"count":"1"')";
  const Line put{etcdctl + "put k v", "OK\n"}, counted{curl + range, "\"count\":\"1\"\n"},
      watched{etcdctl + "watch k --rev=2", "PUT\nk\nv\n", true};
  const std::string late = "Error: context deadline exceeded\n";
  walk_all({put,
            counted,
            watched,
            {"env ETCDCTL_API=3 /usr/bin/etcdctl --endpoints=https://@ " + tls.etcdctl + " get k",
             "k\nv\n"},
            {kEtcdctl + "--command-timeout=1s --dial-timeout=1s get k", late},
            {"curl -sS https://@/health 2>&1 | grep -o 'SSL certificate problem'",
             "SSL certificate problem\n"}},
           tls);
  // Whoever has none stays outside.
  tls.flags.insert(tls.flags.end(), {"--client-cert-auth", "--trusted-ca-file=" + ca});
  tls.etcdctl += " --cert=" + client + " --key=" + key;
  const std::string known = kEtcdctl + tls.etcdctl + " ";
  walk_all({{known + "put k v", "OK\n"},
            {curl + "--cert " + client + " --key " + key + " " + range, "\"count\":\"1\"\n"},
            {known + "watch k --rev=2", "PUT\nk\nv\n", true},
            {etcdctl + "--command-timeout=1s --dial-timeout=1s get k", late},
            {curl + "https://@/health 2> /dev/null || echo refused", "refused\n"}},
           tls);
}

}  // namespace capstan::node
