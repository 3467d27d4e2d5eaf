#include "node/config/serve_config.h"

#include <algorithm>

#include "core/api/zone.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "node/config/etcd_options.h"
#include "node/config/listener_config.h"
#include "node/config/options_clients.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"

namespace capstan::node {
namespace {

Checked<void> read_choices(const Parsed& parsed, ServeConfig& config) {
  Checked<void> valid;  // holds the first error
  const auto choice = [&](const char* flag,
                          std::vector<std::string_view> allowed) -> std::ptrdiff_t {
    const auto found = std::ranges::find(allowed, parsed.text(flag));
    if (found != allowed.end()) return found - allowed.begin();
    const std::string last(allowed.back());
    allowed.pop_back();
    if (valid)
      valid = std::unexpected(parsed.invalid(flag, separated_by(", ", allowed) + " or " + last));
    return 0;
  };

  if (!parsed.has("mode")) {
    return wrong(
        "--mode is required. Use --mode=cp for linearizability, as in etcd, or --mode=ap to stay "
        "writable during a partition.");
  }
  config.mode = choice("mode", {"cp", "ap"}) == 0 ? Mode::kCp : Mode::kAp;
  config.durability = static_cast<Durability>(choice("durability", {"sync", "interval", "none"}));
  config.log_level =
      static_cast<Level>(choice("log-level", {"debug", "info", "warn", "error", "off"}));
  config.log_format =
      choice("log-format", {"text", "json"}) == 0 ? TraceFormat::kText : TraceFormat::kJson;
  config.joins = choice("initial-cluster-state", {"new", "existing"}) == 1;
  return valid;
}

Checked<void> read_auto_compaction(const Parsed& parsed, ServeConfig& config) {
  constexpr Micros kHour = 3600 * kSecond;
  const std::string mode = parsed.text("auto-compaction-mode");
  const std::string retention(trim_whitespace(parsed.text("auto-compaction-retention")));
  const std::string flag = "--auto-compaction-retention=" + retention;
  if (mode != "periodic" && mode != "revision") {
    return std::unexpected(parsed.invalid("auto-compaction-mode", "periodic or revision"));
  }
  const bool by_revision = mode == "revision";
  const std::optional<std::int64_t> number = parse_duration(retention, by_revision ? 1 : kHour);
  const bool digits = retention.find_first_not_of("0123456789") == std::string::npos;
  if (!number || *number < 0 || (by_revision && !digits)) {
    return std::unexpected(parsed.invalid(
        "auto-compaction-retention",
        by_revision ? "a number of revisions below 9e18, or 0 to keep all"
                    : "a duration from 1s to 100000000d such as 1h30m, or 0 to keep all"));
  }
  if (*number > 0 && config.mode == Mode::kAp) {
    config.notes.push_back("note: " + flag + " applies to CP keyspaces. AP data has no history.");
  }
  if (by_revision) {
    config.auto_compaction.keep_revisions = static_cast<std::uint64_t>(*number);
  } else if (*number > 0 && *number < kSecond) {
    return wrong(flag + " is too short; the minimum is 1s.");
  } else {
    config.auto_compaction.keep_for = *number;
  }
  return {};
}

Checked<void> read_numbers(const Parsed& parsed, ServeConfig& config) {
  config.heartbeat_interval = parsed.micros("heartbeat-interval");
  config.election_timeout = parsed.micros("election-timeout");
  const auto ms = [](Micros t) { return std::to_string(t / kMillisecond) + " ms"; };
  if (config.heartbeat_interval < kTick) {
    return wrong("--heartbeat-interval=" + ms(config.heartbeat_interval) +
                 " is too short; the minimum is 10 ms.");
  }
  if (config.election_timeout < 5 * config.heartbeat_interval) {
    return wrong("--election-timeout=" + ms(config.election_timeout) +
                 " is less than 5 heartbeats of " + ms(config.heartbeat_interval) +
                 ", so a late heartbeat could trigger an election. Raise it to " +
                 ms(5 * config.heartbeat_interval) + " or lower --heartbeat-interval.");
  }
  if (config.election_timeout > 50 * kSecond) {
    return wrong("--election-timeout=" + ms(config.election_timeout) +
                 " is too long; the maximum is 50000 ms.");
  }
  config.max_clock_offset = parsed.micros("max-clock-offset");
  if (config.max_clock_offset < 100 * kMillisecond || config.max_clock_offset > 3600 * kSecond) {
    return std::unexpected(parsed.invalid("max-clock-offset", "a duration from 100ms to 1h"));
  }
  config.zone = parsed.text("zone");
  if (parsed.has("zone") && !is_zone_name(config.zone)) {
    return std::unexpected(parsed.invalid("zone", "1 to 63 letters, digits, '-', '_' or '.'"));
  }
  config.scrub_interval = parsed.micros("scrub-interval");
  config.record = parsed.on("record");
  config.record_bytes = static_cast<std::uint64_t>(parsed.number("record-bytes"));
  config.wal_segment_bytes = static_cast<std::size_t>(parsed.number("wal-segment-bytes"));
  const std::string segment = "--wal-segment-bytes=" + parsed.text("wal-segment-bytes");
  if (config.wal_segment_bytes < kWalSegmentBytesMin) {
    return wrong(segment + " is too small; the minimum is 1 MiB.");
  }
  if (config.wal_segment_bytes % 4096 != 0) return wrong(segment + " is not a multiple of 4096.");
  if (config.wal_segment_bytes > (std::size_t{1} << 30)) {
    return wrong(segment + " is too large; the maximum is 1 GiB.");
  }
  if (parsed.has("memory-target-bytes")) {
    config.memory_target_bytes = static_cast<std::uint64_t>(parsed.number("memory-target-bytes"));
    if (*config.memory_target_bytes < MemoryPlan::kTargetMin ||
        *config.memory_target_bytes > MemoryPlan::kTargetMax) {
      return std::unexpected(parsed.invalid("memory-target-bytes", "a size from 64MiB to 64GiB"));
    }
  }
  if (parsed.has("free-bytes-min")) {
    config.free_bytes_min = static_cast<std::uint64_t>(parsed.number("free-bytes-min"));
  }
  config.redis_history_retention = parsed.micros("redis-history-retention");
  if (config.redis_history_retention != 0 && config.redis_history_retention < kSecond) {
    return std::unexpected(parsed.invalid("redis-history-retention", "at least 1s, or 0"));
  }
  if (parsed.has("conditions")) {
    const auto* word = std::ranges::find(kConditionWords, parsed.text("conditions"));
    if (word == kConditionWords.end()) {
      return std::unexpected(parsed.invalid("conditions", "refuse or local"));
    }
    config.conditions = static_cast<ConditionRule>(word - kConditionWords.begin());
  }
  config.quota_bytes = static_cast<std::uint64_t>(parsed.number("quota-backend-bytes"));
  if (config.quota_bytes > 0 && config.mode == Mode::kAp) {
    config.notes.push_back(
        "note: --quota-backend-bytes applies to CP keyspaces. Use --quota-ap-bytes for AP data.");
  }
  config.ap_quota_bytes = static_cast<std::uint64_t>(parsed.number("quota-ap-bytes"));
  if (parsed.has("max-cluster-version")) {
    const std::int64_t version = parsed.number("max-cluster-version");
    const int newest = number_of(ClusterVersion::kNewest);
    if (version < 1 || version > newest) {
      return std::unexpected(
          parsed.invalid("max-cluster-version", "a version from 1 to " + std::to_string(newest)));
    }
    config.max_cluster_version = static_cast<ClusterVersion>(version);
  }
  const std::int64_t ttl = parsed.number("auth-token-ttl");
  if (ttl <= 0 || ttl > 366 * 24 * 3600) {
    return wrong("--auth-token-ttl=" + parsed.text("auth-token-ttl") +
                 " is out of range; expected a duration from 1s to 366d.");
  }
  config.token_ttl = ttl * kSecond;
  config.users_by_certificate = parsed.on("client-cert-auth");
  config.lab = parsed.on("lab");
  config.lab_token = parsed.text("lab-token");
  if (parsed.source("lab-token") == Source::kFlag && !config.lab) {
    return wrong("--lab-token requires --lab.");
  }
  for (const std::string& one : split(parsed.text("beside"), ',')) {
    if (one.starts_with("https://")) {
      return wrong("--beside: " + one + " is not supported; expected a plaintext address.");
    }
    auto at = parse_address("beside", one, kDefaultClientPort, {false, kClientPort});
    if (!at) return std::unexpected(at.error());
    config.beside.push_back(std::move(*at));
  }
  return read_auto_compaction(parsed, config);
}

Checked<void> read_default_levels(const Parsed& parsed, ServeConfig& config) {
  const Checked<Consistency> levels = consistency_flag(parsed, config.mode);
  if (!levels) return std::unexpected(levels.error());
  if (config.mode == Mode::kAp && config.max_cluster_version < ClusterVersion::k3 &&
      std::max(levels->read, levels->write) >= ConsistencyLevel::kQuorum) {
    return wrong("--consistency=" + to_text(*levels) +
                 " requires cluster version 3; raise --max-cluster-version.");
  }
  config.consistency = *levels;
  config.consistency_mode = config.mode;
  return {};
}

Checked<void> read_witness(const Parsed& parsed, ServeConfig& config) {
  if (!parsed.has("witness")) return {};
  const std::string name = parsed.text("witness");
  const std::string flag = "--witness=" + name;
  if (config.mode == Mode::kAp) {
    return wrong(flag + " requires --mode=cp. AP mode has no elections.");
  }
  const auto it = std::ranges::find(config.members, name, &ConfiguredMember::name);
  if (it == config.members.end()) {
    return wrong(flag + " is not a member; expected one of " +
                 separated_by(", ", config.members, &ConfiguredMember::name) + ".");
  }
  if (!config.joins && config.members.size() < 3) {
    return wrong(flag + " requires at least two other members that store data.");
  }
  it->witness = true;
  return {};
}

// To every other machine, localhost is that machine itself. On one machine a mixed list works.
void note_loopback(ServeConfig& config) {
  const auto loopback = [](const ConfiguredMember& member) {
    return socket_path(member.peer.host) || normal(member.peer).host.starts_with("127.");
  };
  if (std::ranges::all_of(config.members, loopback)) return;
  for (const ConfiguredMember& member : config.members) {
    if (!loopback(member)) continue;
    config.notes.push_back("note: " + member.name + " is listed at " + to_text(member.peer) +
                           ", a loopback address. Unless all members run on one host, use an "
                           "address that the other members can reach.");
  }
}

void complete(const Parsed& parsed, ServeConfig& config) {
  config.token = parsed.text("initial-cluster-token");
  std::vector<std::string> places;
  for (ConfiguredMember& member : config.members) {
    member.id = member_id(config.token, member.name);
    const bool is_list = !member.peer.list().empty();
    places.push_back(member.name + "=" +
                     (is_list ? to_text(member.peer) : to_text(normal(member.peer))) +
                     (member.witness ? " (witness)" : ""));
    if (member.name == config.name) {
      config.self = member.id;
      member.client_urls = config.advertise_client;
    }
  }
  config.cluster = initial_cluster_id(config);
  std::ranges::sort(places);
  config.list_text = separated_by(",", places);
  config.data_dir =
      parsed.has("data-dir") ? parsed.text("data-dir") : "./" + config.name + ".capstan";
  if (config.joins) {
    config.self = {};
    config.cluster = {};
    return note_loopback(config);
  }
  if (config.mode == Mode::kCp && config.members.size() == 2) {
    config.notes.push_back(
        "note: 2 voters tolerate no failure, because a quorum requires both. Add a third member or "
        "a --witness to tolerate one failure.");
    config.size_notes.push_back(config.notes.back());
  }
  if (parsed.has("initial-cluster") && config.members.size() == 1) {
    config.notes.push_back(
        "note: --initial-cluster lists only this node, so data is not replicated. For a larger "
        "cluster, list all members on every node.");
    config.size_notes.push_back(config.notes.back());
  }
  note_loopback(config);
}

}  // namespace

std::uint64_t ServeConfig::token_hash() const {
  return stored_token_hash.value_or(xxh3(token, 0x746f6b656e));
}

Checked<Consistency> consistency_flag(const Parsed& parsed, std::optional<Mode> mode) {
  if (!parsed.has("consistency")) return Consistency();
  const auto levels = parse_consistency(parsed.text("consistency"));
  if (!levels) return wrong("--consistency: " + levels.error() + ".");
  if (const auto why = mode ? unsupported_in(*mode, *levels) : std::nullopt) {
    return wrong("--consistency: " + std::string(*why) + ".");
  }
  return *levels;
}

MemberId member_id(std::string_view token, std::string_view name) {
  const std::uint64_t hash = xxh3(std::string(token) + '\0' + std::string(name), 0x6d656d626572);
  return {hash == 0 ? 1 : hash};
}

ClusterId cluster_id(std::string_view token, std::vector<std::string> names) {
  std::ranges::sort(names);
  std::string text{token};
  for (const std::string& name : names) text += '\0' + name;
  const std::uint64_t hash = xxh3(text, 0x636c7573746572);
  return {hash == 0 ? 1 : hash};
}

ClusterId initial_cluster_id(const ServeConfig& config) {
  std::vector<std::string> names;
  for (const ConfiguredMember& member : config.members) {
    // No name has a = in it.
    names.push_back(member.name + (member.witness ? "=witness" : ""));
  }
  return cluster_id(config.token, std::move(names));
}

static Checked<ServeConfig> read_serve_config(const Parsed& parsed) {
  ServeConfig config;
  if (!parsed.words.empty()) {
    return wrong("serve accepts only flags; unexpected argument \"" + parsed.words.front() + "\".");
  }
  if (auto ok = read_choices(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_numbers(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_default_levels(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_client_options(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_etcd_options(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_listeners(parsed, config); !ok) return std::unexpected(ok.error());
  if (auto ok = read_witness(parsed, config); !ok) return std::unexpected(ok.error());
  complete(parsed, config);
  if (auto ok = read_tls(parsed, config); !ok) return std::unexpected(ok.error());
  return config;
}

Checked<ServeConfig> serve_config(const Parsed& parsed) {
  Checked<ServeConfig> config = read_serve_config(parsed);
  if (!config) return wrong(parsed.with_sources(config.error().sentence));
  return config;
}

}  // namespace capstan::node
