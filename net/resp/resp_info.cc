#include "net/resp/resp_info.h"

#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <random>

#include "core/util/ascii.h"
#include "net/io/uv_loop.h"
#include "net/pubsub/broker.h"

namespace capstan::net {
namespace {

std::string two_decimals(double number) {
  std::array<char, 32> text{};
  const int size = std::snprintf(text.data(), text.size(), "%.2f", number);
  return {text.data(), static_cast<std::size_t>(size)};
}

// The text of INFO, with only the requested sections.
class InfoText {
 public:
  explicit InfoText(const std::vector<std::string>& requested) : requested_(requested) {}

  void section(std::string_view title, bool is_default = true) {
    const auto selects = [&](const std::string& word) {
      return std::ranges::equal(word, title, {}, lower_letter, lower_letter) ||
             is_word(word, "all") || is_word(word, "everything") ||
             (is_default && is_word(word, "default"));
    };
    selected_ = requested_.empty() ? is_default : std::ranges::any_of(requested_, selects);
    if (selected_) text_.append(text_.empty() ? "# " : "\r\n# ").append(title).append("\r\n");
  }
  void field(std::string_view name, std::string_view value) {
    if (selected_) text_.append(name).append(":").append(value).append("\r\n");
  }
  void field(std::string_view name, std::uint64_t value) { field(name, std::to_string(value)); }
  // Also adds the field NAME_human.
  void size(const std::string& name, std::uint64_t bytes) {
    constexpr std::string_view kUnits = "BKMGTPE";
    std::size_t unit = 0;
    while (unit + 1 < kUnits.size() && bytes >> 10 * (unit + 1) > 0) ++unit;
    const double scaled = static_cast<double>(bytes) / static_cast<double>(1ULL << 10 * unit);
    field(name, bytes);
    field(name + "_human",
          (unit == 0 ? std::to_string(bytes) : two_decimals(scaled)) + kUnits[unit]);
  }
  const std::string& text() const { return text_; }

 private:
  const std::vector<std::string>& requested_;
  bool selected_ = false;
  std::string text_;
};

// 40 hexadecimal digits that identify this process.
const std::string& run_id() {
  static const std::string id = [] {
    std::random_device random;
    std::string digits(40, '0');
    for (char& digit : digits) digit = "0123456789abcdef"[random() % 16];
    return digits;
  }();
  return id;
}

std::string decimal_seconds(const timeval& time) {
  return std::to_string(static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6);
}

void add_server(InfoText& info, const StatusResult& status, const DoorContext& context) {
  info.section("Server");
  info.field("redis_version", kRedisVersion);
  info.field("redis_mode", "standalone");
  if (utsname system{}; uname(&system) == 0) {
    info.field("os", std::string(system.sysname) + ' ' + system.release + ' ' + system.machine);
  }
  info.field("arch_bits", 8 * sizeof(void*));
  info.field("multiplexing_api", "epoll");
  info.field("process_id", static_cast<std::uint64_t>(getpid()));
  info.field("run_id", run_id());
  if (context.tcp_port != 0) info.field("tcp_port", context.tcp_port);
  info.field("server_time_usec", static_cast<std::uint64_t>(Loop::clock().wall));
  info.field("uptime_in_seconds", static_cast<std::uint64_t>(status.uptime / kSecond));
  info.field("uptime_in_days", static_cast<std::uint64_t>(status.uptime / kSecond / 86'400));
  info.field("capstan_version", context.options.version);
  info.field("capstan_cluster_version",
             std::to_string(number_of(context.handler.cluster_version())));
  info.field("capstan_mode", to_text(status.mode));
  info.field("capstan_node", status.name);
  info.field("capstan_role", status.role);
  info.field("capstan_consistency", to_text(status.consistency.served_in(status.mode)));
}

void add_memory(InfoText& info, const StatusResult& status, const Handler::KeyspaceState& keyspace,
                const rusage& usage) {
  const auto peak = static_cast<std::uint64_t>(usage.ru_maxrss) * 1024;
  info.section("Memory");
  info.size("used_memory", status.resident_bytes);
  info.size("used_memory_rss", status.resident_bytes);
  info.size("used_memory_peak", std::max(peak, status.resident_bytes));
  if (keyspace.options.quota_bytes() > 0) info.field("used_memory_dataset", keyspace.used_bytes);
  info.size("total_system_memory",
            static_cast<std::uint64_t>(sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE)));
  info.size("maxmemory", keyspace.options.quota_bytes());
  info.field("maxmemory_policy", to_text(keyspace.options.policy()));
}

void add_stats(InfoText& info, const StatusResult& status, const DoorContext& context) {
  const DoorCounts& counts = context.counts;
  const RespStats& stats = context.resp_stats;
  info.section("Stats");
  info.field("total_connections_received", counts.accepted);
  info.field("total_commands_processed", counts.resp_requests);
  info.field("total_net_input_bytes", counts.bytes_in);
  info.field("total_net_output_bytes", counts.bytes_out);
  info.field("rejected_connections", counts.turned_away);
  info.field("instantaneous_ops_per_sec", stats.calls_per_second);
  info.field("expired_keys", status.expired_keys);
  info.field("evicted_keys", status.evicted_keys);
  info.field("evicted_clients", counts.evicted);
  info.field("keyspace_hits", stats.hits);
  info.field("keyspace_misses", stats.misses);
  info.field("pubsub_channels", context.broker->names(pubsub::Topic::Kind::kChannel).size());
  info.field("pubsub_patterns", context.broker->names(pubsub::Topic::Kind::kPattern).size());
  info.field("total_error_replies", stats.errors);
}

void add_commands(InfoText& info, const RespStats& stats) {
  info.section("Commandstats", false);
  for (std::size_t index = 0; index < stats.commands.size(); ++index) {
    const auto [calls, micros] = stats.commands[index];
    if (calls == 0) continue;
    const double mean = static_cast<double>(micros) / static_cast<double>(calls);
    const std::size_t rows = resp_commands().size();
    info.field("cmdstat_" + (index < rows ? std::string(resp_commands()[index].name)
                                          : stats.subcommands[index - rows]),
               "calls=" + std::to_string(calls) + ",usec=" + std::to_string(micros) +
                   ",usec_per_call=" + two_decimals(mean));
  }
  info.section("Errorstats");
  for (const auto& [kind, count] : stats.errors_by_kind) {
    info.field("errorstat_" + kind, "count=" + std::to_string(count));
  }
}

}  // namespace

void say_info(RespWriter& out, const std::vector<std::string>& sections, const StatusResult& status,
              const DoorContext& context, Database selected) {
  const DoorCounts& counts = context.counts;
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  InfoText info(sections);
  add_server(info, status, context);
  info.section("Clients");
  info.field("connected_clients", counts.open_resp);
  info.field("maxclients", context.options.connections_max);
  info.field("blocked_clients", counts.blocked_resp);
  add_memory(info, status, context.handler.keyspace_of(selected.prefix()), usage);
  info.section("Persistence");
  info.field("loading", 0);
  info.field("rdb_changes_since_last_save", status.changes);  // no node saves an RDB file
  info.field("rdb_bgsave_in_progress", 0);
  info.field("aof_enabled", 1);
  info.field("aof_rewrite_in_progress", 0);
  info.field("aof_current_size", status.wal_bytes);
  add_stats(info, status, context);
  info.section("Replication");
  const bool accepts_writes = context.handler.accepts_writes();
  info.field("role", accepts_writes ? "master" : "slave");
  if (!accepts_writes) info.field("master_link_status", "down");
  info.field("connected_slaves", 0);
  info.section("CPU");
  info.field("used_cpu_sys", decimal_seconds(usage.ru_stime));
  info.field("used_cpu_user", decimal_seconds(usage.ru_utime));
  add_commands(info, context.resp_stats);
  info.section("Cluster");
  info.field("cluster_enabled", 0);
  info.section("Keyspace");
  for (std::size_t database = 0; database < kDatabases; ++database) {
    const auto [keys, expiring] = Database(database).size(status);
    if (keys == 0) continue;
    // Redis also reports an average TTL of 0 when it has no estimate.
    info.field("db" + std::to_string(database), "keys=" + std::to_string(keys) + ",expires=" +
                                                    std::to_string(expiring) + ",avg_ttl=0");
  }
  out.verbatim(info.text());
}

}  // namespace capstan::net
