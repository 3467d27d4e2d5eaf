#include "net/resp/resp_about.h"

#include <sys/resource.h>
#include <unistd.h>
#include <random>

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/ascii.h"
#include "net/resp/resp_database.h"

namespace capstan::net {
namespace {

constexpr std::string_view kRedisVersion = "7.0.15";  // whose texts and shapes these are

void say_pair(RespWriter& out, std::string_view name, std::string_view value) {
  out.bulk(name);
  out.bulk(value);
}

// The text of INFO, with only the requested sections.
class InfoText {
 public:
  explicit InfoText(const std::vector<std::string>& requested) : requested_(requested) {}

  void section(std::string_view title) {
    const auto selects = [&](const std::string& word) {
      return std::ranges::equal(word, title, {}, lower_letter, lower_letter) ||
             is_word(word, "all") || is_word(word, "default") || is_word(word, "everything");
    };
    selected_ = requested_.empty() || std::ranges::any_of(requested_, selects);
    if (selected_) text_.append(text_.empty() ? "# " : "\r\n# ").append(title).append("\r\n");
  }
  void field(std::string_view name, std::string_view value) {
    if (selected_) text_.append(name).append(":").append(value).append("\r\n");
  }
  void field(std::string_view name, std::uint64_t value) { field(name, std::to_string(value)); }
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

}  // namespace

void say_hello(RespWriter& out, std::int64_t client_id, const DoorContext& context) {
  out.map(7);
  say_pair(out, "server", "redis");  // clients look for it
  say_pair(out, "version", kRedisVersion);
  out.bulk("proto");
  out.number(out.version());
  out.bulk("id");
  out.number(client_id);
  say_pair(out, "mode", "standalone");
  say_pair(out, "role", context.handler.accepts_writes() ? "master" : "replica");
  out.bulk("modules");
  out.array(0);
}

void say_info(RespWriter& out, const std::vector<std::string>& sections, const StatusResult& status,
              const DoorContext& context) {
  const DoorCounts& counts = context.counts;
  InfoText info(sections);
  info.section("Server");
  info.field("redis_version", kRedisVersion);
  info.field("redis_mode", "standalone");
  info.field("arch_bits", 8 * sizeof(void*));
  info.field("process_id", static_cast<std::uint64_t>(getpid()));
  info.field("run_id", run_id());
  info.field("uptime_in_seconds", static_cast<std::uint64_t>(status.uptime / kSecond));
  info.field("uptime_in_days", static_cast<std::uint64_t>(status.uptime / kSecond / 86'400));
  info.field("capstan_version", context.options.version);
  info.field("capstan_mode", to_text(status.mode));
  info.field("capstan_node", status.name);
  info.field("capstan_role", status.role);
  info.field("capstan_consistency", to_text(status.consistency.served_in(status.mode)));
  info.section("Clients");
  info.field("connected_clients", counts.open_resp);
  info.field("maxclients", context.options.connections_max);
  info.field("blocked_clients", counts.blocked_resp);
  info.section("Memory");
  info.field("used_memory", status.resident_bytes);
  info.field("used_memory_rss", status.resident_bytes);
  info.field("maxmemory", 0);
  info.field("maxmemory_policy", "noeviction");
  info.section("Persistence");
  info.field("loading", 0);
  info.field("aof_enabled", 1);
  info.field("aof_current_size", status.wal_bytes);
  info.section("Stats");
  info.field("total_connections_received", counts.accepted);
  info.field("total_commands_processed", counts.resp_requests);
  info.field("total_net_input_bytes", counts.bytes_in);
  info.field("total_net_output_bytes", counts.bytes_out);
  info.field("rejected_connections", counts.turned_away);
  info.field("evicted_keys", 0);
  info.field("evicted_clients", counts.evicted);
  info.section("Replication");
  const bool accepts_writes = context.handler.accepts_writes();
  info.field("role", accepts_writes ? "master" : "slave");
  if (!accepts_writes) info.field("master_link_status", "down");
  info.field("connected_slaves", 0);
  info.section("CPU");
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  info.field("used_cpu_sys", decimal_seconds(usage.ru_stime));
  info.field("used_cpu_user", decimal_seconds(usage.ru_utime));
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

void say_slowlog(RespWriter& out, const RespArgs& args) {
  if (is_word(args[1], "get") && (args.size() == 2 || (args.size() == 3 && resp_number(args[2])))) {
    return out.array(0);
  }
  if (is_word(args[1], "len") && args.size() == 2) return out.number(0);
  if (is_word(args[1], "reset") && args.size() == 2) return out.simple("OK");
  out.error("ERR SLOWLOG supports only GET [count], LEN and RESET");
}

void say_latency(RespWriter& out, const RespArgs& args) {
  if (is_word(args[1], "latest") && args.size() == 2) return out.array(0);
  if (is_word(args[1], "history") && args.size() == 3) return out.array(0);
  if (is_word(args[1], "histogram")) return out.map(0);
  if (is_word(args[1], "reset")) return out.number(0);
  out.error("ERR LATENCY supports only LATEST, HISTORY event, HISTOGRAM and RESET");
}

void say_commands(RespWriter& out, const RespArgs& args) {
  using Kind = RespCommand::Kind;
  const auto commands = resp_commands();
  if (args.size() > 1) {
    if (is_word(args[1], "count")) return out.number(static_cast<std::int64_t>(commands.size()));
    if (is_word(args[1], "docs")) return out.map(0);
    return out.error("ERR COMMAND supports only COUNT and DOCS");
  }
  out.array(commands.size());
  for (const RespCommand& one : commands) {
    out.array(6);
    out.bulk(one.name);
    out.number(one.arity);
    const bool uses_keys = one.kind != Kind::kSession || one.name.starts_with("flush");
    out.array(uses_keys ? 1 : 0);
    if (uses_keys) out.simple(one.kind == Kind::kRead ? "readonly" : "write");
    for (const int at : {one.first_key, one.last_key, one.key_step}) out.number(at);
  }
}

void say_config(RespWriter& out, const RespArgs& args, NotifyMask mask) {
  const std::string databases = std::to_string(kDatabases), events = mask.text();
  const auto settings = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"appendonly", "yes"},
       {"databases", databases},
       {"latency-monitor-threshold", "0"},
       {"latency-tracking", "no"},
       {"maxmemory", "0"},
       {"maxmemory-policy", "noeviction"},
       {"notify-keyspace-events", events},
       {"save", ""},
       {"slowlog-log-slower-than", "-1"}});
  if (!is_word(args[1], "get") || args.size() < 3) {
    return out.error(
        "ERR CONFIG supports only GET and SET notify-keyspace-events; pass other settings to "
        "capstan serve");
  }
  std::vector<std::pair<std::string_view, std::string_view>> wanted;
  for (const auto& setting : settings) {
    const auto names = [&](ByteView pattern) { return matches_glob(pattern, setting.first); };
    if (std::any_of(args.begin() + 2, args.end(), names)) wanted.push_back(setting);
  }
  out.map(wanted.size());
  for (const auto& [name, value] : wanted) say_pair(out, name, value);
}

}  // namespace capstan::net
