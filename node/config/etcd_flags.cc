#include "node/config/etcd_flags.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "core/util/ascii.h"
#include "core/util/time.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

using enum OptionKind;

constexpr EtcdFlag honored_flag(std::string_view name, OptionKind kind, std::string_view value,
                                std::string_view fallback, std::string_view help) {
  const std::string_view unit = kind == kDuration ? "s" : "";
  return {EtcdSupport::kHonored, {name, kind, value, fallback, unit, help, "serve", true}};
}
constexpr EtcdFlag ignored_flag(std::string_view name, OptionKind kind, std::string_view reason) {
  return {EtcdSupport::kIgnored, {name, kind, "VALUE", "", "", reason, "serve", true}};
}
constexpr EtcdFlag refused_flag(std::string_view name, OptionKind kind, std::string_view reason,
                                std::string_view etcd_default = "") {
  return {EtcdSupport::kRefused, {name, kind, "VALUE", etcd_default, "", reason, "serve", true}};
}

constexpr std::string_view kNoBbolt = "it tunes bbolt, and Capstan uses LMDB";
constexpr std::string_view kOwnRetention = "Capstan sizes its checkpoints and its WAL itself";
constexpr std::string_view kOwnCompaction = "compaction runs on a background thread";
constexpr std::string_view kAlwaysChecked =
    "checksums are always verified, and members compare their state every 10 s";
constexpr std::string_view kLeasesReplicated = "remaining lease time is always replicated";
constexpr std::string_view kAlwaysEnabled = "the behavior is always enabled";
constexpr std::string_view kEtcdInternal = "it tunes a part of etcd that Capstan does not have";
constexpr std::string_view kOwnLog = "Capstan has one logger and logs no slow requests";
constexpr std::string_view kAllMetrics = "/metrics has one level of detail and there is no pprof";
constexpr std::string_view kNoV2 = "Capstan does not serve the v2 API";
constexpr std::string_view kUnusedDetail = "it configures a feature that is not supported";
constexpr std::string_view kNoDiscovery =
    "Capstan has no discovery. List the members in --initial-cluster";
constexpr std::string_view kNoSourceAddress =
    "the routing table selects the source address of peer connections";

// clang-format off
constexpr EtcdFlag kEtcdOnlyFlags[] = {
    honored_flag("config-file", kText, "FILE", "", "etcd's YAML configuration file"),
    honored_flag("feature-gates", kText, "GATE=BOOL,...", "", "classified below"),
    honored_flag("listen-client-http-urls", kText, "URL,...", "",
                 "serve HTTP here instead of on --listen-client-urls"),
    honored_flag("listen-metrics-urls", kText, "URL,...", "",
                 "also serve metrics and health checks here"),
    honored_flag("auto-tls", kSwitch, "", "", "generate a self-signed certificate for clients"),
    honored_flag("peer-auto-tls", kSwitch, "", "", "generate a self-signed certificate for peers"),
    honored_flag("self-signed-cert-validity", kNumber, "YEARS", "1",
                 "validity of generated certificates"),
    honored_flag("cipher-suites", kText, "SUITE,...", "", "allowed TLS cipher suites"),
    honored_flag("tls-min-version", kText, "TLS1.2|TLS1.3", "TLS1.2", "oldest TLS version"),
    honored_flag("tls-max-version", kText, "TLS1.2|TLS1.3", "", "newest TLS version"),
    honored_flag("client-crl-file", kText, "FILE", "", "revoked client certificates"),
    honored_flag("peer-crl-file", kText, "FILE", "", "revoked peer certificates"),
    honored_flag("client-cert-allowed-hostname", kText, "NAME,...", "",
                 "client certificates must be valid for one of these"),
    honored_flag("peer-cert-allowed-cn", kText, "NAME,...", "",
                 "allowed common names of peer certificates"),
    honored_flag("peer-cert-allowed-hostname", kText, "NAME,...", "",
                 "peer certificates must be valid for one of these"),
    honored_flag("client-cert-file", kText, "FILE", "", "certificate for dialing client ports"),
    honored_flag("client-key-file", kText, "FILE", "", "private key for --client-cert-file"),
    honored_flag("peer-client-cert-file", kText, "FILE", "", "certificate for dialing peers"),
    honored_flag("peer-client-key-file", kText, "FILE", "",
                 "private key for --peer-client-cert-file"),
    honored_flag("peer-skip-client-san-verification", kSwitch, "", "",
                 "do not match a dialing peer's certificate against its address"),
    honored_flag("max-request-bytes", kBytes, "BYTES", "1536KiB",
                 "largest request for CP keys, up to 10 MiB; if unset, a Redis command or MULTI "
                 "with several values can have 10 MiB"),
    honored_flag("max-txn-ops", kNumber, "N", "128", "most operations in a transaction"),
    honored_flag("max-learners", kNumber, "N", "1", "most learners in the cluster"),
    honored_flag("max-concurrent-streams", kNumber, "N", "4096",
                 "most gRPC streams per connection"),
    honored_flag("watch-progress-notify-interval", kDuration, "TIME", "10m",
                 "time between progress notifications, to about 1 s"),
    honored_flag("grpc-keepalive-interval", kDuration, "TIME", "2m",
                 "ping a silent gRPC client after this time; 0 disables"),
    honored_flag("grpc-keepalive-timeout", kDuration, "TIME", "20s",
                 "then wait this long before closing; 0 disables"),
    honored_flag("grpc-keepalive-min-time", kDuration, "TIME", "0s",
                 "disconnect clients that keep pinging more often"),
    honored_flag("enable-grpc-gateway", kSwitch, "", "true", "serve the JSON API at /v3"),
    honored_flag("unsafe-no-fsync", kSwitch, "", "", "same as --durability=none"),

    ignored_flag("backend-batch-interval", kDuration, kNoBbolt),
    ignored_flag("backend-batch-limit", kNumber, kNoBbolt),
    ignored_flag("backend-bbolt-freelist-type", kText, kNoBbolt),
    ignored_flag("bootstrap-defrag-threshold-megabytes", kNumber, kNoBbolt),
    ignored_flag("snapshot-count", kNumber, kOwnRetention),
    ignored_flag("snapshot-catchup-entries", kNumber, kOwnRetention),
    ignored_flag("max-snapshots", kNumber, kOwnRetention),
    ignored_flag("max-wals", kNumber, kOwnRetention),
    ignored_flag("compaction-batch-limit", kNumber, kOwnCompaction),
    ignored_flag("compaction-sleep-interval", kDuration, kOwnCompaction),
    ignored_flag("initial-corrupt-check", kSwitch, kAlwaysChecked),
    ignored_flag("corrupt-check-time", kDuration, kAlwaysChecked),
    ignored_flag("compact-hash-check-enabled", kSwitch, kAlwaysChecked),
    ignored_flag("compact-hash-check-time", kDuration, kAlwaysChecked),
    ignored_flag("enable-lease-checkpoint", kSwitch, kLeasesReplicated),
    ignored_flag("enable-lease-checkpoint-persist", kSwitch, kLeasesReplicated),
    ignored_flag("pre-vote", kSwitch, kAlwaysEnabled),
    ignored_flag("strict-reconfig-check", kSwitch, kAlwaysEnabled),
    ignored_flag("socket-reuse-address", kSwitch, kAlwaysEnabled),
    ignored_flag("bcrypt-cost", kNumber, "Capstan hashes new passwords with Argon2id"),
    ignored_flag("initial-election-tick-advance", kSwitch, kEtcdInternal),
    ignored_flag("raft-read-timeout", kDuration, kEtcdInternal),
    ignored_flag("raft-write-timeout", kDuration, kEtcdInternal),
    ignored_flag("downgrade-check-time", kDuration, kEtcdInternal),
    ignored_flag("stop-grpc-service-on-defrag", kSwitch, kEtcdInternal),
    ignored_flag("txn-mode-write-with-shared-buffer", kSwitch, kEtcdInternal),
    ignored_flag("logger", kText, kOwnLog),
    ignored_flag("warning-apply-duration", kDuration, kOwnLog),
    ignored_flag("warning-unary-request-duration", kDuration, kOwnLog),
    ignored_flag("metrics", kText, kAllMetrics),
    ignored_flag("enable-pprof", kSwitch, kAllMetrics),
    ignored_flag("enable-v2", kSwitch, kNoV2),  // release 0.1.0 accepts true
    ignored_flag("v2-deprecation", kText, kNoV2),
    ignored_flag("discovery-cacert", kText, kUnusedDetail),
    ignored_flag("discovery-cert", kText, kUnusedDetail),
    ignored_flag("discovery-dial-timeout", kDuration, kUnusedDetail),
    ignored_flag("discovery-fallback", kText, kUnusedDetail),
    ignored_flag("discovery-insecure-skip-tls-verify", kSwitch, kUnusedDetail),
    ignored_flag("discovery-insecure-transport", kSwitch, kUnusedDetail),
    ignored_flag("discovery-keepalive-time", kDuration, kUnusedDetail),
    ignored_flag("discovery-keepalive-timeout", kDuration, kUnusedDetail),
    ignored_flag("discovery-key", kText, kUnusedDetail),
    ignored_flag("discovery-password", kText, kUnusedDetail),
    ignored_flag("discovery-proxy", kText, kUnusedDetail),
    ignored_flag("discovery-request-timeout", kDuration, kUnusedDetail),
    ignored_flag("discovery-srv-name", kText, kUnusedDetail),
    ignored_flag("discovery-user", kText, kUnusedDetail),
    ignored_flag("distributed-tracing-address", kText, kUnusedDetail),
    ignored_flag("distributed-tracing-instance-id", kText, kUnusedDetail),
    ignored_flag("distributed-tracing-sampling-rate", kNumber, kUnusedDetail),
    ignored_flag("distributed-tracing-service-name", kText, kUnusedDetail),
    ignored_flag("log-rotation-config-json", kText, kUnusedDetail),
    ignored_flag("proxy-dial-timeout", kNumber, kUnusedDetail),
    ignored_flag("proxy-failure-wait", kNumber, kUnusedDetail),
    ignored_flag("proxy-read-timeout", kNumber, kUnusedDetail),
    ignored_flag("proxy-refresh-interval", kNumber, kUnusedDetail),
    ignored_flag("proxy-write-timeout", kNumber, kUnusedDetail),

    refused_flag("discovery", kText, kNoDiscovery),
    refused_flag("discovery-endpoints", kText, kNoDiscovery),
    refused_flag("discovery-srv", kText, kNoDiscovery),
    refused_flag("discovery-token", kText, kNoDiscovery),
    refused_flag("proxy", kText, kNoV2, "off"),
    refused_flag("enable-v2v3", kText, kNoV2),
    refused_flag("force-new-cluster", kSwitch,
                 "a member never drops its peers in place. Use capstan restore-backup "
                 "--from-data-dir=DIR"),
    refused_flag("wal-dir", kText,
                 "the WAL is part of the data directory. Put --data-dir on the faster disk"),
    refused_flag("enable-log-rotation", kSwitch,
                 "Capstan does not rotate log files. Use logrotate; SIGHUP reopens them"),
    refused_flag("enable-distributed-tracing", kSwitch, "Capstan exports no traces"),
    refused_flag("memory-mlock", kSwitch,
                 "Capstan does not lock its memory. Disable swap for the service instead"),
    refused_flag("socket-reuse-port", kSwitch, "two nodes must not share a port"),
};

constexpr EtcdFlag kFeatureGates[] = {
    ignored_flag("InitialCorruptCheck", kSwitch, kAlwaysChecked),
    ignored_flag("CompactHashCheck", kSwitch, kAlwaysChecked),
    ignored_flag("LeaseCheckpoint", kSwitch, kLeasesReplicated),
    ignored_flag("LeaseCheckpointPersist", kSwitch, kLeasesReplicated),
    ignored_flag("StopGRPCServiceOnDefrag", kSwitch, kEtcdInternal),
    ignored_flag("TxnModeWriteWithSharedBuffer", kSwitch, kEtcdInternal),
    ignored_flag("AllBeta", kSwitch, kEtcdInternal),
    refused_flag("SetMemberLocalAddr", kSwitch, kNoSourceAddress),
    refused_flag("AllAlpha", kSwitch, "it includes SetMemberLocalAddr"),
};
// clang-format on

// `subject` names the flag, variable or gate. Its value is left out because it may be a secret.
Checked<void> classify_setting(const EtcdFlag& flag, const std::string& subject, bool is_default,
                               Parsed& parsed) {
  const std::string reason(flag.option.help);
  if (flag.support == EtcdSupport::kIgnored) {
    parsed.ignored.push_back(subject + " has no effect: " + reason);
  } else if (flag.support == EtcdSupport::kRefused && !is_default) {
    return wrong(subject + " is not supported: " + reason + ".");
  }
  return {};
}

Checked<void> classify_feature_gates(Parsed& parsed) {
  const auto name_of = [](const EtcdFlag& gate) { return gate.option.name; };
  for (const std::string& item : split(parsed.text("feature-gates"), ',')) {
    const std::size_t equals = item.find('=');
    const NumericValue on =
        switch_value(equals == std::string::npos ? "" : item.substr(equals + 1));
    if (!on) {
      return std::unexpected(parsed.invalid("feature-gates", "GATE=true or GATE=false"));
    }
    const std::string name(trim_whitespace(item.substr(0, equals)));
    const std::string subject = parsed.settings.at("feature-gates").origin + ": " + name;
    const auto* gate = std::ranges::find(kFeatureGates, name, name_of);
    if (gate == std::end(kFeatureGates)) {
      return wrong(subject + " is not a feature gate; see capstan help etcd.");
    }
    if (auto ok = classify_setting(*gate, subject, *on == 0, parsed); !ok) return ok;
  }
  return {};
}

Checked<void> derive_options(Parsed& parsed) {
  if (parsed.on("unsafe-no-fsync")) {
    const Setting cause = parsed.settings.at("unsafe-no-fsync");
    if (parsed.has("durability") && parsed.text("durability") != "none") {
      return wrong(cause.origin + " contradicts " + parsed.settings.at("durability").origin + "=" +
                   parsed.text("durability") + "; remove one of them.");
    }
    parsed.settings["durability"] = {"none", cause.source, cause.origin, "none"};
  }
  if (uses_etcd_timings(parsed) && !parsed.has("heartbeat-interval") &&
      (!parsed.has("election-timeout") || parsed.micros("election-timeout") >= kSecond / 2)) {
    parsed.settings["heartbeat-interval"].value = "100";
    parsed.numbers["heartbeat-interval"] = 100 * kMillisecond;
  }
  // A heartbeat interval that was chosen for etcd relies on etcd's default election timeout.
  const bool too_short =
      parsed.micros("election-timeout") / 5 < parsed.micros("heartbeat-interval");
  if ((too_short || uses_etcd_timings(parsed)) && !parsed.has("election-timeout")) {
    parsed.settings["election-timeout"].value = "1000";
    parsed.numbers["election-timeout"] = kSecond;
  }
  return {};
}

std::string indented_text(const std::string& text, std::size_t indent) {
  std::string out;
  for (const std::string& line : wrap_words(text, 80 - indent)) {
    out += std::string(indent, ' ') + line + "\n";
  }
  return out;
}

// Lists the flags and gates of one class, grouped by their reason.
std::string reasons_help(EtcdSupport support) {
  std::vector<std::pair<std::string_view, std::vector<std::string>>> groups;
  for (const auto rows : {etcd_flags(), etcd_feature_gates()}) {
    for (const EtcdFlag& flag : rows) {
      if (flag.support != support) continue;
      auto group = std::ranges::find_if(
          groups, [&](const auto& known) { return known.first == flag.option.help; });
      if (group == groups.end()) group = groups.insert(group, {flag.option.help, {}});
      group->second.emplace_back(flag.option.name);
    }
  }
  std::string out;
  for (const auto& [reason, names] : groups) {
    out += indented_text(comma_separated(names), 2) + indented_text(std::string(reason), 6);
  }
  return out;
}

}  // namespace

std::span<const EtcdFlag> etcd_flags() {
  static const std::vector<EtcdFlag> kAll = [] {
    std::vector<EtcdFlag> flags;
    for (const Option& option : option_table()) {
      if (option.etcd) flags.push_back({EtcdSupport::kHonored, option});
    }
    std::ranges::copy(kEtcdOnlyFlags, std::back_inserter(flags));
    return flags;
  }();
  return kAll;
}

std::span<const EtcdFlag> etcd_feature_gates() { return kFeatureGates; }

std::vector<Option> with_etcd_flags(std::span<const Option> table) {
  std::vector<Option> options(table.begin(), table.end());
  if (std::ranges::none_of(table, &Option::etcd)) return options;
  std::ranges::transform(kEtcdOnlyFlags, std::back_inserter(options), &EtcdFlag::option);
  return options;
}

std::vector<Option> serve_options() {
  std::vector<Option> options;
  std::ranges::copy_if(option_table(), std::back_inserter(options),
                       [](const Option& option) { return takes(option, "serve"); });
  for (const EtcdFlag& flag : kEtcdOnlyFlags) {
    if (flag.support == EtcdSupport::kHonored) options.push_back(flag.option);
  }
  return options;
}

std::string_view without_experimental(std::string_view name) {
  constexpr std::string_view kPrefix = "experimental-";
  return name.starts_with(kPrefix) ? name.substr(kPrefix.size()) : name;
}

std::string from_etcd_value(const Option& option, const std::string& value) {
  const std::string word = ascii_lower(trim_whitespace(value));
  if (option.name == "log-level" && (word == "dpanic" || word == "panic" || word == "fatal")) {
    return "error";
  }
  if (option.name == "log-format" && word == "console") return "text";
  if (option.name == "quota-backend-bytes" && integer_value(word).value_or(0) < 0) return "0";
  if (option.name == "auth-token" && word == "simple") return "simple";
  return value;
}

Checked<void> apply_etcd_flags(Parsed& parsed) {
  for (const EtcdFlag& flag : kEtcdOnlyFlags) {
    const Option& option = flag.option;
    if (!parsed.has(option.name)) continue;
    const Setting& setting = parsed.settings.find(option.name)->second;
    const bool is_default = option.kind == kSwitch
                                ? !parsed.on(option.name)
                                : trim_whitespace(setting.value) == option.fallback;
    if (auto ok = classify_setting(flag, setting.origin, is_default, parsed); !ok) return ok;
  }
  if (auto ok = classify_feature_gates(parsed); !ok) return ok;
  return derive_options(parsed);
}

bool uses_etcd_timings(const Parsed& parsed) {
  constexpr auto kEtcdOnly = std::to_array<std::string_view>(
      {"config-file", "initial-cluster", "initial-advertise-peer-urls", "listen-peer-urls",
       "listen-client-urls", "advertise-client-urls"});
  if (!parsed.has("mode") || parsed.text("mode") != "cp") return false;
  return std::ranges::any_of(parsed.settings, [&](const auto& setting) {
    return setting.second.source == Source::kEtcdEnvironment ||
           (parsed.has(setting.first) && std::ranges::count(kEtcdOnly, setting.first) > 0);
  });
}

std::vector<std::string> unknown_etcd_variables(std::span<const std::string> entries) {
  std::vector<std::string> names;
  for (const EtcdFlag& flag : etcd_flags()) {
    names.push_back(environment_name("ETCD_", flag.option.name));
    names.push_back(environment_name("ETCD_EXPERIMENTAL_", flag.option.name));
  }
  const std::vector<std::string_view> known(names.begin(), names.end());
  std::vector<std::string> warnings;
  for (const std::string& entry : entries) {
    const std::string name = entry.substr(0, entry.find('='));
    if (!name.starts_with("ETCD_") || std::ranges::find(known, name) != known.end()) continue;
    const auto near = nearest(name, known);
    warnings.push_back(name + " is not a setting of etcd and has no effect" +
                       (near ? "; did you mean " + *near + "?" : "."));
  }
  return warnings;
}

std::string etcd_flags_help() {
  std::vector<std::string> shared{"version"};
  for (const Option& option : option_table()) {
    if (option.etcd) shared.emplace_back(option.name);
  }
  std::vector<Option> own;
  for (const EtcdFlag& flag : kEtcdOnlyFlags) {
    if (flag.support == EtcdSupport::kHonored) own.push_back(flag.option);
  }
  return "\nHonored (see capstan help serve)\n" + indented_text(comma_separated(shared), 2) +
         "\nAlso honored\n" + options_help(own, "serve") +
         "\nIrrelevant here: accepted with one log line\n" + reasons_help(EtcdSupport::kIgnored) +
         "\nUnsupported: refused at start, unless false, empty or etcd's default\n" +
         reasons_help(EtcdSupport::kRefused);
}

}  // namespace capstan::node
