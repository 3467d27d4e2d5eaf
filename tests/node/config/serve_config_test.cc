#include "node/config/serve_config.h"

#include <doctest/doctest.h>

#include "tests/support/certificates.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {
namespace {

Checked<ServeConfig> try_config(std::vector<std::string> args, std::string_view mode = "cp") {
  if (!mode.empty()) args.push_back("--mode=" + std::string(mode));
  const auto parsed = parse(option_table(), "serve", args,
                            [](const std::string&) { return std::optional<std::string>{}; });
  REQUIRE(parsed);
  return serve_config(*parsed);
}

ServeConfig configured(std::vector<std::string> args, std::string_view mode = "cp") {
  const Checked<ServeConfig> config = try_config(std::move(args), mode);
  REQUIRE(config);
  return *config;
}

std::string config_error(std::vector<std::string> args, std::string_view mode = "cp") {
  const Checked<ServeConfig> config = try_config(std::move(args), mode);
  REQUIRE(!config);
  return config.error().sentence;
}

}  // namespace

TEST_CASE("serve: without flags but the mode, one node n1 on the default ports") {
  const auto config = configured({});
  CHECK(config.name == "n1");
  CHECK(config.data_dir == "./n1.capstan");
  CHECK(to_text(config.listen_client.at(0)) == "127.0.0.1:2379");
  CHECK(to_text(config.listen_peer.at(0)) == "127.0.0.1:2380");
  CHECK(config.members.size() == 1);
  CHECK(config.notes.empty());
}

TEST_CASE("serve: in the short form members are n1, n2, ... and the peer port is one above") {
  const auto config = configured({"--listen=10.77.0.2", "--join=10.77.0.1,10.77.0.2,10.77.0.3:99"});
  CHECK(config.name == "n2");
  CHECK(to_text(config.listen_client.at(0)) == "10.77.0.2:2379");
  CHECK(to_text(config.listen_peer.at(0)) == "10.77.0.2:2380");
  REQUIRE(config.members.size() == 3);
  CHECK(config.members[2].name == "n3");
  CHECK(to_text(config.members[2].peer) == "10.77.0.3:100");
  CHECK(config.members[2].client_urls.at(0) == "http://10.77.0.3:99");
  CHECK(config.self == config.members[1].id);
}

TEST_CASE("serve: --advertise replaces --listen as the node's address") {
  for (const std::string members : {"--name=n2", "--join=h1,h2:4000,h3"}) {
    const auto config = configured({"--listen=0.0.0.0", "--advertise=h2:4000", members});
    CHECK(config.name == "n2");
    CHECK(config.advertise_client.at(0) == "http://h2:4000");
    CHECK(config.list_text.contains("n2=h2:4001"));
    CHECK(to_text(config.listen_peer.at(0)) == "0.0.0.0:2380");
  }
  CHECK(configured({"--listen=:3000", "--advertise=h"}).advertise_client.at(0) == "http://h:3000");
  CHECK(config_error({"--advertise=h"}).starts_with("--advertise requires --listen"));
  for (const std::string bad : {"", "0.0.0.0", "[::]", "h:0", "h:65535", "https://h", "h:x"}) {
    CHECK(config_error({"--listen=0.0.0.0", "--advertise=" + bad}).starts_with("--advertise"));
  }
  for (const std::string list : {"--join=h1", "--join=h1,h2"}) {
    CHECK(config_error({"--listen=0.0.0.0", "--advertise=h4", list}).contains("a new --name"));
  }
}

TEST_CASE("serve: --name finds its address in --join, and a name in the list is a name") {
  const auto config =
      configured({"--name=b", "--join=a=127.0.0.1:1000,b=127.0.0.1:1002,c=127.0.0.1:1004"});
  CHECK(config.name == "b");
  CHECK(config.listen_client.at(0).port == 1002);
  CHECK(config.listen_peer.at(0).port == 1003);
}

TEST_CASE("serve: nodes given the same list agree on cluster and members, whoever they are") {
  const std::string join = "--join=127.0.0.1:1000,127.0.0.1:1002";
  const auto one = configured({"--name=n1", join}), two = configured({"--name=n2", join});
  CHECK(one.cluster == two.cluster);
  CHECK(one.list_text == two.list_text);
  CHECK(one.self != two.self);
  CHECK(one.members[1].id == two.self);
  const auto other = configured({"--name=n1", join, "--initial-cluster-token=other"});
  CHECK(other.cluster != one.cluster);
}

TEST_CASE("serve: both forms of one cluster are the same cluster") {
  const auto brief = configured({"--name=n1", "--join=127.0.0.1:1000,127.0.0.1:1002"});
  const auto etcd = configured(
      {"--name=n1", "--initial-cluster", "n1=http://127.0.0.1:1001,n2=http://localhost:1003",
       "--listen-client-urls=http://127.0.0.1:1000", "--listen-peer-urls=http://127.0.0.1:1001"});
  CHECK(brief.cluster == etcd.cluster);
  CHECK(brief.list_text == etcd.list_text);
}

TEST_CASE("serve: two CP voters get a note, two AP replicas do not") {
  const std::vector<std::string> args{"--name=n1", "--join=127.0.0.1:1000,127.0.0.1:1002"};
  CHECK(configured(args).notes.size() == 1);
  CHECK(configured(args).notes.at(0).starts_with("note: 2 voters tolerate no failure"));
  CHECK(configured(args, "ap").notes.empty());
}

TEST_CASE("serve: which member is the witness is part of what the nodes agree on") {
  const std::string list = "--join=127.0.0.1:1000,127.0.0.1:1002,127.0.0.1:1004";
  const auto plain = configured({"--name=n1", list});
  const auto with = configured({"--name=n1", list, "--witness=n3"});
  const auto same = configured({"--name=n3", list, "--witness=n3"});
  CHECK(with.members.at(2).witness);
  CHECK(!with.members.at(0).witness);
  CHECK(with.cluster == same.cluster);
  CHECK(with.cluster != plain.cluster);
  CHECK(with.cluster != configured({"--name=n1", list, "--witness=n2"}).cluster);
  CHECK(with.self == plain.self);
  CHECK(with.list_text.ends_with("n3=127.0.0.1:1005 (witness)"));
}

TEST_CASE("serve: a list that can hardly be meant gets a note") {
  const auto alone = configured({"--name=n1", "--initial-cluster=n1=http://127.0.0.1:2380"});
  REQUIRE(alone.notes.size() == 1);
  CHECK(alone.notes[0].starts_with("note: --initial-cluster lists only this node"));
  const auto mixed =
      configured({"--name=n2", "--initial-cluster=n1=http://localhost:2380,n2=http://10.0.0.2:2380",
                  "--listen-peer-urls=http://10.0.0.2:2380"},
                 "ap");
  REQUIRE(mixed.notes.size() == 1);
  CHECK(mixed.notes[0].starts_with("note: n1 is listed at localhost:2380, a loopback address"));
}

TEST_CASE("serve: every contradiction a node can see by itself gets its sentence") {
  struct Row {
    std::vector<std::string> args;
    const char* sentence;
    const char* mode = "cp";
  };
  const std::string three = "--initial-cluster=n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2480";
  const Row rows[] = {
      {{},
       "--mode is required. Use --mode=cp for linearizability, as in etcd, or --mode=ap to stay "
       "writable during a partition.",
       ""},
      {{}, "--mode=cap is invalid; expected cp or ap.", "cap"},
      {{"--durability=maybe"}, "--durability=maybe is invalid; expected sync, interval or none."},
      {{"--join=h1,h2,h3", "--name=n1", "--witness=n4"},
       "--witness=n4 is not a member; expected one of n1, n2, n3."},
      {{"--join=h1,h2", "--name=n1", "--witness=n2"},
       "--witness=n2 requires at least two other members that store data."},
      {{"--join=h1,h2,h3", "--name=n1", "--witness=n3"},
       "--witness=n3 requires --mode=cp. AP mode has no elections.",
       "ap"},
      {{"extra"}, "serve accepts only flags; unexpected argument \"extra\"."},
      {{"--join=127.0.0.1,localhost"},
       "--join lists 127.0.0.1:2379 twice (localhost is 127.0.0.1); member addresses must be "
       "unique."},
      {{"--join=a=h1,a=h2"}, "--join names a twice; member names must be unique."},
      {{"--name=n4", "--join=h1,h2,h3"},
       "--name=n4 is not in --join, which lists n1, n2, n3; add n4=HOST:PORT on every node. To "
       "join an existing cluster, specify this host's address in --listen."},
      {{"--name=zz", "--listen=h1", "--join=h1,h2,h3"},
       "--join gives h1:2379 the name n1, not zz; write zz=h1:2379 in --join on every node."},
      {{"--name=n2", "--listen=h1", "--join=h1,h2,h3"},
       "--listen is n1's address in --join, but --name is n2; correct one of them."},
      {{"--listen=h4", "--join=h1,h2,h3"},
       "--listen=h4:2379 is not in --join. Add it on every node, or select a listed member with "
       "--name. To join an existing cluster, specify a new --name."},
      {{"--listen=0.0.0.0", "--name=n4", "--join=h1,h2,h3"},
       "--listen=0.0.0.0:2379 is a wildcard address. To join a cluster, specify an address that "
       "the other members can reach. If this node is an initial member, correct --name or --join."},
      {{"--initial-cluster-state=existing"},
       "--initial-cluster-state=existing requires --initial-cluster, listing the current members "
       "and this node."},
      {{"--join=h1,h2,h3"},
       "cannot determine which member of --join this node is. Specify --name=n1 or "
       "--listen=HOST:PORT."},
      {{"--listen=0.0.0.0:3000", "--name=n1", "--join=h1,h2,h3"},
       "--listen has port 3000, but --join has n1 at h1:2379; correct one of them."},
      {{"--join=h1:x"}, "--join: \"h1:x\" has an invalid port; expected 0 to 65535."},
      {{"--join=fd00::1:2379"},
       "--join: \"fd00::1:2379\" has several colons; write an IPv6 address in brackets."},
      {{"--join=a b=h1"},
       "--join: \"a b\" is not a valid member name; use 1 to 64 letters, digits, hyphens, "
       "underscores or dots."},
      {{"--listen=h1", three}, "--initial-cluster cannot be combined with --listen or --join."},
      {{"--name=zz", three}, "--name=zz is not in --initial-cluster, which lists n1, n2."},
      {{three}, "--name=default is not in --initial-cluster, which lists n1, n2."},
      {{"--name=n1", three, "--initial-advertise-peer-urls=http://127.0.0.1:9"},
       "--initial-cluster has n1 at http://127.0.0.1:2380, but --initial-advertise-peer-urls is "
       "http://127.0.0.1:9; the two must match."},
      {{"--name=n2", three},
       "--initial-cluster has n2 at http://127.0.0.1:2480, but --listen-peer-urls is "
       "http://127.0.0.1:2380; the two must match."},
      {{"--listen-client-urls=https://127.0.0.1:1"},
       "--listen-client-urls: https://127.0.0.1:1 requires TLS; specify --cert-file and "
       "--key-file, or use http://."},
      {{"--cert-file=c.pem"}, "--cert-file is given without --key-file; TLS requires both."},
      {{"--key-file=c.key"}, "--key-file is given without --cert-file; TLS requires both."},
      {{"--trusted-ca-file=ca.pem"},
       "--trusted-ca-file requires TLS; specify "
       "--cert-file and --key-file as well."},
      {{"--client-cert-auth"},
       "--client-cert-auth requires TLS; specify "
       "--cert-file and --key-file as well."},
      {{"--client-cert-auth", "--cert-file=c.pem", "--key-file=c.key"},
       "--client-cert-auth requires a certificate authority; specify --trusted-ca-file=FILE as "
       "well."},
      {{"--cert-file=/no/c.pem", "--key-file=/no/c.key"},
       "--cert-file=/no/c.pem cannot be read: No such file or directory."},
      {{"--listen-peer-urls=https://127.0.0.1:1"},
       "--listen-peer-urls: https://127.0.0.1:1 requires TLS; specify --peer-cert-file and "
       "--peer-key-file, or use http://."},
      {{"--peer-cert-file=c.pem"},
       "--peer-cert-file is given without --peer-key-file; TLS requires both."},
      {{"--peer-trusted-ca-file=ca.pem"},
       "--peer-trusted-ca-file requires TLS; specify "
       "--peer-cert-file and --peer-key-file as well."},
      {{"--peer-client-cert-auth", "--peer-cert-file=c.pem", "--peer-key-file=c.key"},
       "--peer-client-cert-auth requires a certificate authority; specify "
       "--peer-trusted-ca-file=FILE as well."},
      {{"--listen-client-urls=127.0.0.1:1"},
       "--listen-client-urls: \"127.0.0.1:1\" is not a URL; expected http://HOST:PORT."},
      {{"--listen-client-urls=http://127.0.0.1:1,http://localhost:1"},
       "--listen-client-urls lists 127.0.0.1:1 twice (localhost is 127.0.0.1)."},
      {{"--listen-client-urls=http://127.0.0.1:2380"},
       "clients and peers cannot share 127.0.0.1:2380; use a different port in "
       "--listen-peer-urls."},
      {{"--heartbeat-interval=100", "--election-timeout=250"},
       "--election-timeout=250 ms is less than 5 heartbeats of 100 ms, so a late heartbeat could "
       "trigger an election. Raise it to 500 ms or lower --heartbeat-interval."},
      {{"--heartbeat-interval=1"}, "--heartbeat-interval=1 ms is too short; the minimum is 10 ms."},
      {{"--election-timeout=60000"},
       "--election-timeout=60000 ms is too long; the maximum is 50000 ms."},
      {{"--wal-segment-bytes=4096"},
       "--wal-segment-bytes=4096 is too small; the minimum is 1 MiB."},
      {{"--wal-segment-bytes=1048577"}, "--wal-segment-bytes=1048577 is not a multiple of 4096."},
      {{"--memory-target-bytes=1MiB"},
       "--memory-target-bytes=1MiB is invalid; expected a size from 64MiB to 64GiB."},
      {{"--log-level=loud"},
       "--log-level=loud is invalid; expected debug, info, warn, error or off."},
  };
  for (const Row& row : rows) {
    INFO("wanted: ", row.sentence);
    CHECK(config_error(row.args, row.mode) == row.sentence);
  }
}

TEST_CASE(
    "serve: a certificate makes the client port TLS, in both forms, and its URLs must agree") {
  const test::TempDir directory;
  test::Authority("authority").issue(directory / "c.pem", directory / "c.key");
  const std::string cert = "--cert-file=" + (directory / "c.pem");
  const std::string key = "--key-file=" + (directory / "c.key");
  const auto brief = configured({cert, key, "--name=n1", "--join=127.0.0.1:1000,127.0.0.1:1002"});
  CHECK(brief.client_tls != nullptr);
  CHECK(brief.advertise_client.at(0) == "https://127.0.0.1:1000");
  CHECK(brief.members[1].client_urls.at(0) == "https://127.0.0.1:1002");
  const auto bare = configured({cert, key});
  CHECK(bare.advertise_client.at(0) == "https://127.0.0.1:2379");
  const auto etcd = configured({cert, key, "--listen-client-urls=https://127.0.0.1:1"});
  CHECK(etcd.advertise_client.at(0) == "https://127.0.0.1:1");
  CHECK(config_error({cert, key, "--listen-client-urls=http://127.0.0.1:2"}) ==
        "--listen-client-urls: http://127.0.0.1:2 is plaintext, but --cert-file enables TLS; use "
        "https://, or remove the certificate.");
  CHECK(config_error({cert, key, "--advertise-client-urls=http://10.0.0.1:2379"})
            .contains("is plaintext, but --cert-file"));
}

TEST_CASE("serve: the peer port is TLS by flags of its own, and nodes dial each other so") {
  const test::TempDir directory;
  const test::Authority authority("authority");
  authority.write(directory / "ca.pem");
  authority.issue(directory / "c.pem", directory / "c.key");
  std::vector<std::string> args{"--peer-cert-file=" + (directory / "c.pem"),
                                "--peer-key-file=" + (directory / "c.key")};
  const auto trusting = configured(args);
  CHECK(trusting.client_tls == nullptr);
  CHECK(trusting.advertise_client.at(0) == "http://127.0.0.1:2379");
  REQUIRE(trusting.peer_tls != nullptr);
  CHECK(!trusting.peer_tls->options().demand_certificate);
  CHECK(trusting.peer_tls->options().verify);

  args.push_back("--peer-trusted-ca-file=" + (directory / "ca.pem"));
  args.push_back("--name=n1");
  args.push_back("--listen-peer-urls=https://127.0.0.1:2380");
  const auto with_list = [&](const std::string& scheme) {
    std::vector<std::string> all = args;
    all.push_back("--initial-cluster=n1=https://127.0.0.1:2380,n2=" + scheme + "://127.0.0.1:2480");
    return all;
  };
  const auto etcd = configured(with_list("https"));
  CHECK(etcd.peer_tls->options().demand_certificate);
  CHECK(to_text(etcd.members[1].peer) == "127.0.0.1:2480");
  CHECK(config_error(with_list("http")) ==
        "--initial-cluster: http://127.0.0.1:2480 is plaintext, but --peer-cert-file enables TLS; "
        "use https://, or remove the certificate.");
}

TEST_CASE(
    "serve: history is compacted by age or by number, and by neither unless it is asked for") {
  const auto rule = [](std::vector<std::string> args) {
    const auto config = configured(std::move(args));
    return std::pair(config.auto_compaction.keep_for, config.auto_compaction.keep_revisions);
  };
  using Rule = std::pair<Micros, std::uint64_t>;
  CHECK(rule({}) == Rule{0, 0});
  CHECK(rule({"--auto-compaction-retention=0"}) == Rule{0, 0});
  CHECK(rule({"--auto-compaction-retention=8"}) == Rule{8 * 3600 * kSecond, 0});
  CHECK(rule({"--auto-compaction-retention=30m"}) == Rule{1800 * kSecond, 0});
  CHECK(rule({"--auto-compaction-mode=revision", "--auto-compaction-retention=1000"}) ==
        Rule{0, 1000});
  CHECK(config_error({"--auto-compaction-mode=size"}).contains("expected periodic or revision"));
  CHECK(config_error({"--auto-compaction-retention=soon"}).contains("expected a duration"));
  CHECK(config_error({"--auto-compaction-retention=5ms"}).contains("the minimum is 1s"));
  CHECK(config_error({"--auto-compaction-mode=revision", "--auto-compaction-retention=5m"})
            .contains("expected a number of revisions"));
}

TEST_CASE("serve: an AP cluster accepts limits for its CP keyspaces and states their scope") {
  const auto config = configured(
      {"--auto-compaction-retention=8h", "--quota-backend-bytes=5", "--quota-ap-bytes=7"}, "ap");
  CHECK(config.auto_compaction.keep_for == 8 * 3600 * kSecond);
  CHECK(config.quota_bytes == 5);
  CHECK(config.ap_quota_bytes == 7);
  REQUIRE(config.notes.size() == 2);
  for (const std::string& note : config.notes) CHECK(note.contains("applies to CP keyspaces"));
}

TEST_CASE("serve: --consistency must suit the mode and the cluster version") {
  CHECK(configured({}).consistency.empty());
  CHECK(to_text(configured({"--consistency=Quorum"}, "ap").consistency) == "quorum");
  CHECK(configured({"--consistency=bounded:2s"}).consistency.max_age_ms == 2000);
  CHECK(config_error({"--consistency=most"}).contains("invalid consistency level"));
  CHECK(config_error({"--consistency=all"}).contains("CP mode cannot"));
  CHECK(config_error({"--consistency=linearizable"}, "ap").contains("AP mode cannot"));
  CHECK(config_error({"--consistency=all", "--max-cluster-version=2"}, "ap").contains("version 3"));
}

TEST_CASE("serve: --max-cluster-version must be a known version") {
  CHECK(configured({}).max_cluster_version == ClusterVersion::kNewest);
  CHECK(configured({"--max-cluster-version=1"}).max_cluster_version == ClusterVersion::k1);
  for (const char* flag : {"--max-cluster-version=0", "--max-cluster-version=257"}) {
    CHECK(config_error({flag}).contains("expected a version from 1 to"));
  }
}

TEST_CASE("serve: a repeated name in --initial-cluster is one member with several URLs") {
  const std::string own = "--listen-peer-urls=http://[::1]:1,http://127.0.0.1:1";
  const std::string list = "--initial-cluster=a=http://[::1]:1,b=http://h:2,a=http://127.0.0.1:1";
  const auto config = configured({"--name=a", own, list});
  REQUIRE(config.members.size() == 2);
  CHECK(config.list_text == "a=http://127.0.0.1:1,http://[::1]:1,b=h:2");
  CHECK(config_error({"--name=a", own, list, "--max-cluster-version=1"})
            .contains("allows one peer URL per member"));
  CHECK(config_error({"--name=a", own, list + ",c=http://[::1]:1"}).contains("[::1]:1 twice"));
  CHECK(config_error({"--name=a", own, list + ",a=unix://s"}).contains("the two must match"));
}

TEST_CASE("serve: listeners and TLS settings that cannot work are refused") {
  const std::string ca = "--peer-trusted-ca-file=ca", cert = "--peer-cert-file=c",
                    key = "--peer-key-file=k";
  const std::vector<std::pair<std::vector<std::string>, std::string>> rows{
      {{"--listen-metrics-urls=http://localhost:2379"}, "cannot share 127.0.0.1:2379"},
      {{"--listen-client-http-urls=unix://s", "--listen-peer-urls=unix:s"}, "cannot share unix:s"},
      {{"--listen-metrics-urls=https://h:1"}, "requires TLS"},
      {{"--listen-client-urls=unixs:///s"}, "requires TLS"},
      {{"--listen-client-urls=unix://"}, "is not a URL"},
      {{"--peer-auto-tls", "--listen-peer-urls=http://h:1,https://h:1"}, "with and without TLS"},
      {{"--peer-auto-tls", "--listen-peer-urls=http://h:1"}, "is plaintext"},
      {{"--peer-auto-tls", ca}, "cannot be combined"},
      {{"--auto-tls", "--self-signed-cert-validity=0"}, "a number of years"},
      {{"--client-crl-file=f"}, "--client-crl-file requires TLS"},
      {{"--auto-tls", "--client-cert-allowed-hostname=h"}, "requires a certificate authority"},
      {{cert, key, "--peer-crl-file=f"}, "requires a certificate authority"},
      {{cert, key, "--peer-cert-allowed-cn=a"}, "requires a certificate authority"},
      {{cert, key, ca, "--peer-cert-allowed-cn=,"}, "at least one name"},
      {{cert, key, ca, "--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=h"}, "combined"},
      {{cert, key, "--peer-client-cert-file=c"}, "without --peer-client-key-file"},
      {{"--tls-min-version=TLS1.1"}, "expected TLS1.2 or TLS1.3"},
      {{"--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"}, "is higher than"},
      {{"--cipher-suites=TLS_RSA_WITH_NULL_SHA"}, "is unknown"},
      {{"--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"}, "no usable suite"},
      {{"--cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA", "--tls-min-version=TLS1.3"}, "no usable"},
  };
  for (const auto& [args, expected] : rows) {
    const std::string message = config_error(args);
    CAPTURE(message);
    CHECK(message.contains(expected));
  }
}

TEST_CASE("serve: etcd's usual line is understood") {
  const auto config = configured(
      {"-name",
       "infra0",
       "-initial-advertise-peer-urls",
       "http://10.0.1.10:2380",
       "-listen-peer-urls",
       "http://10.0.1.10:2380",
       "-listen-client-urls",
       "http://10.0.1.10:2379,http://127.0.0.1:2379",
       "-advertise-client-urls",
       "http://10.0.1.10:2379",
       "-initial-cluster-token",
       "etcd-cluster-1",
       "-initial-cluster",
       "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380,infra2=http://10.0.1.12:2380",
       "-initial-cluster-state",
       "new",
       "-heartbeat-interval",
       "100",
       "-election-timeout",
       "1000"});
  CHECK(config.name == "infra0");
  CHECK(config.listen_client.size() == 2);
  CHECK(config.advertise_client == std::vector<std::string>{"http://10.0.1.10:2379"});
  CHECK(config.members.size() == 3);
  CHECK(config.heartbeat_interval == 100 * kMillisecond);
  CHECK(config.election_timeout == kSecond);
}

}  // namespace capstan::node
