#include "node/config/etcd_flags.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <fstream>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/config/addresses.h"
#include "node/config/serve_config.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {
namespace {

using EtcdVariables = std::map<std::string, std::string>;

Checked<Parsed> parse_serve(const std::vector<std::string>& args,
                            const EtcdVariables& variables = {}) {
  return parse(option_table(), "serve", args,
               [&](const std::string& name) -> std::optional<std::string> {
                 if (!variables.contains(name)) return std::nullopt;
                 return variables.at(name);
               });
}

Checked<Parsed> parse_yaml(const std::string& text, std::vector<std::string> args = {},
                           const EtcdVariables& variables = {}) {
  const test::TempDir directory;
  std::ofstream(directory / "etcd.yml") << text;
  args.push_back("--config-file=" + (directory / "etcd.yml"));
  return parse_serve(args, variables);
}

std::vector<Checked<Parsed>> from_etcd_sources(const std::string& name, const std::string& value) {
  return {parse_serve({"--" + name + "=" + value}),
          parse_serve({}, {{environment_name("ETCD_", name), value}}),
          parse_yaml(name + ": '" + value + "'\n")};
}

std::string refusal_of(const Checked<Parsed>& result) {
  REQUIRE(!result);
  return result.error().sentence;
}

// The union of the flags of etcd 3.5.16, 3.5.33 and 3.6.14, except --version.
constexpr std::string_view kEtcdFlagNames =
    "advertise-client-urls auth-token auth-token-ttl auto-compaction-mode "
    "auto-compaction-retention auto-tls backend-batch-interval backend-batch-limit "
    "backend-bbolt-freelist-type bcrypt-cost cert-file cipher-suites client-cert-allowed-hostname "
    "client-cert-auth client-cert-file client-crl-file client-key-file config-file cors data-dir "
    "discovery discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints "
    "discovery-fallback discovery-insecure-skip-tls-verify discovery-insecure-transport "
    "discovery-keepalive-time discovery-keepalive-timeout discovery-key discovery-password "
    "discovery-proxy discovery-request-timeout discovery-srv discovery-srv-name discovery-token "
    "discovery-user election-timeout enable-grpc-gateway enable-log-rotation enable-pprof "
    "enable-v2 experimental-bootstrap-defrag-threshold-megabytes "
    "experimental-compact-hash-check-enabled experimental-compact-hash-check-time "
    "experimental-compaction-batch-limit experimental-compaction-sleep-interval "
    "experimental-corrupt-check-time experimental-distributed-tracing-address "
    "experimental-distributed-tracing-instance-id experimental-distributed-tracing-sampling-rate "
    "experimental-distributed-tracing-service-name experimental-downgrade-check-time "
    "experimental-enable-distributed-tracing experimental-enable-lease-checkpoint "
    "experimental-enable-lease-checkpoint-persist experimental-enable-v2v3 "
    "experimental-initial-corrupt-check experimental-memory-mlock "
    "experimental-peer-skip-client-san-verification experimental-stop-grpc-service-on-defrag "
    "experimental-txn-mode-write-with-shared-buffer experimental-warning-apply-duration "
    "experimental-watch-progress-notify-interval feature-gates force-new-cluster "
    "grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout heartbeat-interval "
    "host-whitelist initial-advertise-peer-urls initial-cluster initial-cluster-state "
    "initial-cluster-token initial-election-tick-advance key-file listen-client-http-urls "
    "listen-client-urls listen-metrics-urls listen-peer-urls log-format log-level log-outputs "
    "log-rotation-config-json logger max-concurrent-streams max-learners max-request-bytes "
    "max-snapshots max-txn-ops max-wals metrics name peer-auto-tls peer-cert-allowed-cn "
    "peer-cert-allowed-hostname peer-cert-file peer-client-cert-auth peer-client-cert-file "
    "peer-client-key-file peer-crl-file peer-key-file peer-trusted-ca-file pre-vote proxy "
    "proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval "
    "proxy-write-timeout quota-backend-bytes raft-read-timeout raft-write-timeout "
    "self-signed-cert-validity snapshot-catchup-entries snapshot-count socket-reuse-address "
    "socket-reuse-port strict-reconfig-check tls-max-version tls-min-version trusted-ca-file "
    "unsafe-no-fsync v2-deprecation wal-dir warning-unary-request-duration";

}  // namespace

TEST_CASE("etcd flags: every flag of etcd 3.5 and 3.6 has exactly one class") {
  std::multiset<std::string> classified;
  for (const EtcdFlag& flag : etcd_flags()) classified.emplace(flag.option.name);
  std::set<std::string> expected;
  for (const std::string& name : split(kEtcdFlagNames, ' ')) {
    expected.emplace(without_experimental(name));
  }
  for (const std::string& name : expected) CHECK_MESSAGE(classified.count(name) == 1, name);
  CHECK(classified.size() == expected.size());
}

TEST_CASE("etcd flags: a class applies to flags, variables and the file alike") {
  for (const EtcdFlag& flag : etcd_flags()) {
    const std::string name(flag.option.name);
    if (name == "config-file" || name == "feature-gates") continue;
    CAPTURE(name);
    const std::string value = flag.option.kind == OptionKind::kDuration ? "7s" : "1";
    for (const std::string& spelling : {name, "experimental-" + name}) {
      for (const Checked<Parsed>& result : from_etcd_sources(spelling, value)) {
        if (flag.support == EtcdSupport::kRefused) {
          CHECK(refusal_of(result).contains(" is not supported: " + std::string(flag.option.help)));
          continue;
        }
        REQUIRE(result);
        CHECK(result->has(name));
        CHECK(result->text(name) == value);
        CHECK(result->warnings.empty());
        CHECK(result->ignored.size() == (flag.support == EtcdSupport::kIgnored ? 1 : 0));
      }
    }
  }
  const std::string help = etcd_flags_help();
  for (const EtcdFlag& flag : etcd_flags()) CHECK(help.contains(flag.option.name));
}

TEST_CASE("etcd flags: an unsupported flag is accepted at etcd's default") {
  const EtcdVariables harmless{{"wal-dir", ""},       {"discovery", ""},
                               {"proxy", "off"},      {"force-new-cluster", "False"},
                               {"memory-mlock", "0"}, {"experimental-enable-v2v3", ""}};
  for (const auto& [name, value] : harmless) {
    for (const Checked<Parsed>& result : from_etcd_sources(name, value))
      CHECK_MESSAGE(result, name);
  }
  CHECK(parse_serve({"--force-new-cluster=false"}, {{"ETCD_FORCE_NEW_CLUSTER", "true"}}));
  CHECK(refusal_of(parse_serve({}, {{"ETCD_DISCOVERY_TOKEN", "secret"}})) ==
        "ETCD_DISCOVERY_TOKEN is not supported: Capstan has no discovery. List the members in "
        "--initial-cluster.");
  CHECK(refusal_of(parse_serve({"--max-wals=many"})).contains("expected an integer"));
}

TEST_CASE("etcd flags: each feature gate is classified") {
  const auto gates = [](const std::string& list) { return parse_serve({"--feature-gates", list}); };
  CHECK(gates("InitialCorruptCheck=true, LeaseCheckpoint=false").value().ignored.size() == 2);
  CHECK(gates("SetMemberLocalAddr=false"));
  CHECK(refusal_of(gates("SetMemberLocalAddr=true")).contains("is not supported"));
  CHECK(refusal_of(gates("Teleport=true")).contains("Teleport is not a feature gate"));
  CHECK(refusal_of(gates("InitialCorruptCheck")).contains("expected GATE=true or GATE=false"));
}

TEST_CASE("etcd flags: an unknown variable gets a warning without its value") {
  const std::vector<std::string> entries{"ETCD_NAME=a", "ETCD_EXPERIMENTAL_MEMORY_MLOCK=0",
                                         "ETCDCTL_API=3", "ETCD_CLIENT_CRL_FIEL=/x",
                                         "ETCD_ROOT_PASSWORD=secret"};
  const std::vector<std::string> warnings = unknown_etcd_variables(entries);
  REQUIRE(warnings.size() == 2);
  CHECK(warnings[0].ends_with("did you mean ETCD_CLIENT_CRL_FILE?"));
  CHECK(warnings[1] == "ETCD_ROOT_PASSWORD is not a setting of etcd and has no effect.");
}

TEST_CASE("etcd flags: values in etcd's spelling are accepted") {
  const auto config = [](const std::string& flag) {
    return serve_config(parse_serve({"--mode=cp", flag}).value()).value();
  };
  CHECK(config("--heartbeat-interval=100").election_timeout == kSecond);
  CHECK(config("--heartbeat-interval=50").election_timeout == 250 * kMillisecond);
  CHECK(config("--auto-compaction-retention=5m0s").auto_compaction.keep_for == 300 * kSecond);
  CHECK(config("--auto-compaction-mode=").auto_compaction.keep_for == 0);
  CHECK(config("--quota-backend-bytes=-1").quota_bytes == 0);
  CHECK(config("--log-level=fatal").log_level == Level::kError);
  CHECK(config("--log-format=console").log_format == TraceFormat::kText);
  CHECK(config("--cert-file=").client_tls == nullptr);
  CHECK(config("--unsafe-no-fsync=T").durability == Durability::kNone);
  CHECK(
      refusal_of(parse_serve({"--unsafe-no-fsync", "--durability=sync"})).contains("contradicts"));
}

TEST_CASE("etcd flags: a limit that cannot be honored stops the start") {
  for (const std::string flag :
       {"--max-request-bytes=33554432", "--max-request-bytes=0", "--max-txn-ops=0",
        "--max-txn-ops=65537", "--max-learners=-1", "--max-concurrent-streams=4294967296"}) {
    const auto config = serve_config(parse_serve({"--mode=cp", flag}).value());
    REQUIRE(!config);
    CHECK(config.error().sentence.starts_with(flag + " is invalid; expected "));
  }
}

TEST_CASE("etcd file: sections, lists, nulls, merges and nanoseconds") {
  const Parsed parsed = parse_yaml(R"(---
Name: a
data-dir:
wal-dir: ~
heartbeat-interval: 100
watch-progress-notify-interval: 5000000000
grpc-keepalive-timeout: 7s
experimental-snapshot-catch-up-entries: 5000
log-outputs: [stderr, /tmp/x]
initial-cluster: >
  a=http://a:1,
  b=http://b:1
client-transport-security: &tls
  cert-file: c.pem
  client-cert-auth: yes
  allowed-hostname:
    - x
    - y
peer-transport-security:
  <<: *tls
  cert-file: p.pem
  allowed-cn: [node]
  skip-client-san-verification: true
socket-options: {reuse-address: true}
)")
                            .value();
  const EtcdVariables expected{{"name", "a"},
                               {"log-outputs", "stderr,/tmp/x"},
                               {"initial-cluster", "a=http://a:1,b=http://b:1"},
                               {"cert-file", "c.pem"},
                               {"client-cert-allowed-hostname", "x,y"},
                               {"peer-cert-file", "p.pem"},
                               {"peer-cert-allowed-hostname", "x,y"},
                               {"peer-cert-allowed-cn", "node"}};
  for (const auto& [name, value] : expected) CHECK(parsed.text(name) == value);
  CHECK(!parsed.has("data-dir"));
  CHECK(parsed.on("peer-client-cert-auth"));
  CHECK(parsed.on("peer-skip-client-san-verification"));
  CHECK(parsed.micros("heartbeat-interval") == 100 * kMillisecond);
  CHECK(parsed.micros("watch-progress-notify-interval") == 5 * kSecond);
  CHECK(parsed.micros("grpc-keepalive-timeout") == 7 * kSecond);
  CHECK(parsed.ignored.size() == 2);
  CHECK(parsed.warnings.empty());
}

TEST_CASE("etcd file: it replaces etcd's flags and variables, but not Capstan's") {
  const Parsed parsed = parse_yaml("name: file\nlog-level: warn\n", {"--name=flag", "--mode=cp"},
                                   {{"ETCD_MAX_TXN_OPS", "x"}, {"CAPSTAN_LOG_LEVEL", "debug"}})
                            .value();
  CHECK(parsed.text("name") == "file");
  CHECK(parsed.text("mode") == "cp");
  CHECK(parsed.text("log-level") == "debug");
  CHECK(!parsed.has("max-txn-ops"));
  REQUIRE(parsed.warnings.size() == 1);
  CHECK(parsed.warnings[0].ends_with("ignoring --name, ETCD_MAX_TXN_OPS."));
  CHECK(refusal_of(parse_serve({}, {{"ETCD_CONFIG_FILE", "/no/etcd.yml"}})) ==
        "/no/etcd.yml: the configuration file cannot be read: No such file or directory.");
}

TEST_CASE("etcd file: a mistake is reported with its line") {
  const EtcdVariables mistakes{
      {"ETCD_NAME=a\n", "line 1: expected YAML lines"},
      {"name: a\ncors: [x\n", "invalid YAML"},
      {"name: a\n---\nname: b\n", "expected one YAML document"},
      {"\nname: {a: b}\n", "line 2: name must be a single value"},
      {"peer-transport-security: true\n", "peer-transport-security: expected YAML lines"},
      {"client-transport-security: {allowed-cn: [a]}\n", "allowed-cn is not supported"},
      {"cert-file: a\nclient-transport-security: {cert-file: b}\n", "contradicts cert-file"},
      {"socket-options: {reuse-port: true}\n", "socket-options.reuse-port is not supported"},
      {"&a {<<: *a}\n", "too many"}};
  for (const auto& [text, message] : mistakes) {
    CHECK_MESSAGE(refusal_of(parse_yaml(text)).contains(message), text);
  }
  CHECK(parse_yaml("\nnmae: a\n")
            .value()
            .warnings.at(0)
            .ends_with("line 2: unknown setting \"nmae\" has no effect; did you mean name?"));
  CHECK(parse_yaml("# comment\n").value().warnings.at(0).ends_with("contains no settings."));
  CHECK(parse_yaml("# comment\rname: a\r").value().text("name") == "a");
}

}  // namespace capstan::node
