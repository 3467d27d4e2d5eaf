#include "net/resp/resp_clients.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

namespace capstan::net {

std::string ClientInfo::line() const {
  std::string flags;
  if (is_subscribed()) flags += 'P';
  if (queued >= 0) flags += 'x';
  if (blocked) flags += 'b';
  std::string text = "id=" + std::to_string(id);
  const auto add = [&](std::string_view field, std::string_view value) {
    text.append(" ").append(field).append("=");
    for (const char c : value) text += c < '!' || c > '~' ? '?' : c;
  };
  add("addr", address);
  add("name", name);
  add("age", std::to_string(age / kSecond));
  add("idle", std::to_string(idle / kSecond));
  add("flags", flags.empty() ? "N" : flags);
  add("db", std::to_string(database));
  add("sub", std::to_string(channels));
  add("psub", std::to_string(patterns));
  add("multi", std::to_string(queued));
  add("omem", std::to_string(output_bytes));
  add("tot-mem", std::to_string(total_bytes));
  add("cmd", command);
  add("user", user);
  add("resp", std::to_string(protocol));
  add("failover", fails_over ? "1" : "0");
  add("ssub", std::to_string(shard_channels));
  add("lib-name", library);
  add("lib-ver", library_version);
  add("qbuf", std::to_string(input_bytes));
  add("argv-mem", std::to_string(argument_bytes));
  // redis-py requires these fields. They describe buffers that Capstan does not have.
  for (const char* field : {"qbuf-free", "obl", "oll"}) add(field, "0");
  return text + '\n';
}

std::string ClientFilter::add(ByteView option, ByteView value) {
  if (is_word(option, "id")) {
    const std::int64_t id = resp_number(value).value_or(0);
    if (id <= 0) return "ERR client-id should be greater than 0";
    ids_.insert(id);
  } else if (is_word(option, "type")) {
    constexpr std::array kTypes{"normal", "pubsub", "master", "replica", "slave"};
    if (std::ranges::none_of(kTypes, [&](const char* type) { return is_word(value, type); })) {
      return "ERR Unknown client type '" + std::string(value.substr(0, 128)) + "'";
    }
    type_ = value;
  } else if (is_word(option, "addr")) {
    address_ = value;
  } else if (is_word(option, "user")) {
    user_ = value;
  } else if (is_word(option, "skipme") && (is_word(value, "yes") || is_word(value, "no"))) {
    skips_caller_ = is_word(value, "yes");
  } else {
    return "ERR CLIENT KILL supports only ID, TYPE, ADDR, USER and SKIPME YES|NO";
  }
  return {};
}

std::expected<ClientFilter, std::string> ClientFilter::of_list(const RespArgs& args) {
  ClientFilter filter;
  if (args.size() == 2) return filter;
  const bool by_type = args.size() == 4 && is_word(args[2], "type");
  const bool by_id = args.size() >= 4 && is_word(args[2], "id");
  if (!by_type && !by_id) return resp_error("ERR syntax error");
  for (const ByteView value : std::span(args).subspan(3)) {
    if (std::string error = filter.add(args[2], value); !error.empty()) return resp_error(error);
  }
  return filter;
}

std::expected<ClientFilter, std::string> ClientFilter::of_kill(const RespArgs& args) {
  ClientFilter filter;
  if (args.size() == 3) {
    filter.address_ = args[2];
    return filter;
  }
  if (args.size() == 2 || args.size() % 2 != 0) return resp_error("ERR syntax error");
  filter.skips_caller_ = true;
  for (std::size_t i = 2; i < args.size(); i += 2) {
    if (is_word(args[i], "id")) filter.ids_.clear();  // the last one counts, as in Redis
    std::string error = filter.add(args[i], args[i + 1]);
    if (!error.empty()) return resp_error(std::move(error));
  }
  return filter;
}

bool ClientFilter::selects(const ClientInfo& client, bool is_caller) const {
  if (is_caller && skips_caller_) return false;
  const std::string_view type = client.is_subscribed() ? "pubsub" : "normal";
  return (ids_.empty() || ids_.contains(client.id)) && is_word(type_.value_or(type), type) &&
         address_.value_or(client.address) == client.address &&
         user_.value_or(client.user) == client.user;
}

}  // namespace capstan::net
