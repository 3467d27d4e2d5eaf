#include "net/resp/resp_about.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/ascii.h"
#include "net/resp/resp_database.h"
#include "net/resp/resp_info.h"

namespace capstan::net {
namespace {

void say_pair(RespWriter& out, std::string_view name, std::string_view value) {
  out.bulk(name);
  out.bulk(value);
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

void say_config(RespWriter& out, const RespArgs& args, NotifyMask mask,
                const KeyspaceOptions& keyspace) {
  const std::string quota = std::to_string(keyspace.quota_bytes());
  const std::string databases = std::to_string(kDatabases), events = mask.text();
  const auto settings = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"appendonly", "yes"},
       {"conditions", to_text(keyspace.conditions.value_or(ConditionRule::kRefuse))},
       {"databases", databases},
       {"latency-monitor-threshold", "0"},
       {"latency-tracking", "no"},
       {"maxmemory", quota},
       {"maxmemory-policy", to_text(keyspace.policy())},
       {"notify-keyspace-events", events},
       {"save", ""},
       {"slowlog-log-slower-than", "-1"}});
  if (!is_word(args[1], "get") || args.size() < 3) {
    return out.error(
        "ERR CONFIG supports only GET and SET notify-keyspace-events; pass other settings to "
        "capstan serve, or to capstan keyspace set for maxmemory and its policy");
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
