#include "net/resp/resp_about.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace capstan::net {
namespace {

constexpr std::string_view kRedisVersion = "7.0.15";  // whose texts and shapes these are

void say_pair(RespWriter& out, std::string_view name, std::string_view value) {
  out.bulk(name);
  out.bulk(value);
}

}  // namespace

void say_hello(RespWriter& out) {
  out.map(7);
  say_pair(out, "server", "redis");  // clients look for it
  say_pair(out, "version", kRedisVersion);
  out.bulk("proto");
  out.number(out.version());
  out.bulk("id");
  out.number(1);
  say_pair(out, "mode", "standalone");
  say_pair(out, "role", "master");  // every node takes writes
  out.bulk("modules");
  out.array(0);
}

void say_info(RespWriter& out, const StatusResult& status, const DoorContext& context) {
  std::string text;
  const auto line = [&](std::string_view name, std::string_view value) {
    text += std::string(name) + ':' + std::string(value) + "\r\n";
  };
  text += "# Server\r\n";
  line("redis_version", kRedisVersion);
  line("redis_mode", "standalone");
  line("capstan_version", context.options.version);
  line("capstan_mode", to_text(status.mode));
  line("capstan_node", status.name);
  line("capstan_role", status.role);
  text += "\r\n# Persistence\r\n";
  line("loading", "0");
  line("aof_enabled", "1");
  text += "\r\n# Stats\r\n";
  line("total_connections_received", std::to_string(context.counts.accepted));
  line("total_commands_processed", std::to_string(context.counts.resp_requests));
  text += "\r\n# Replication\r\n";
  line("role", "master");
  line("connected_slaves", "0");
  text += "\r\n# Keyspace\r\n";
  if (status.keys > 0) {
    line("db0", "keys=" + std::to_string(status.keys) + ",expires=0,avg_ttl=0");
  }
  out.bulk(text);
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
    out.array(one.kind == Kind::kSession ? 0 : 1);
    if (one.kind != Kind::kSession) out.simple(one.kind == Kind::kRead ? "readonly" : "write");
    for (const int at : {one.first_key, one.last_key, one.key_step}) out.number(at);
  }
}

void say_config(RespWriter& out, const RespArgs& args) {
  constexpr auto kSettings = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"appendonly", "yes"},
       {"databases", "1"},
       {"maxmemory", "0"},
       {"notify-keyspace-events", "AKE"},
       {"save", ""}});
  if (is_word(args[1], "set") && args.size() == 4 && is_word(args[2], "notify-keyspace-events")) {
    // Who subscribes is told, so there is nothing to switch on.
    if (args[3].find_first_not_of("AKEg$lshzxetdnm") == ByteView::npos) return out.simple("OK");
    return out.error(
        "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid "
        "event class character. Use 'Ag$lshzxeKEtmdn'.");
  }
  if (!is_word(args[1], "get") || args.size() < 3) {
    return out.error(
        "ERR CONFIG supports only GET and SET notify-keyspace-events; pass other settings to "
        "capstan serve");
  }
  std::vector<std::pair<std::string_view, std::string_view>> wanted;
  for (const auto& setting : kSettings) {
    const auto names = [&](ByteView pattern) { return matches_glob(pattern, setting.first); };
    if (std::any_of(args.begin() + 2, args.end(), names)) wanted.push_back(setting);
  }
  out.map(wanted.size());
  for (const auto& [name, value] : wanted) say_pair(out, name, value);
}

}  // namespace capstan::net
