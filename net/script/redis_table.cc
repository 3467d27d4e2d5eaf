// The `redis` table of Redis 7.0, and the conversion of replies to Lua values.
#include <charconv>
#include <cmath>
#include <optional>
#include <string>

#include "datatypes/element.h"
#include "net/resp/resp_scripts.h"
#include "net/script/lua_sandbox.h"
#include "net/script/redis_calls.h"

namespace capstan::net::script {
namespace {

constexpr int kReplicateAll = 3;

// Replaces the value on top by a table that has it in one field.
int wrap_in_field(lua_State* lua, const char* name) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, name);
  return 1;
}

// Consumes one reply of RespWriter.
void push_reply(lua_State* lua, ByteView& rest) {
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  luaL_checkstack(lua, 4, "reply");
  const char type = rest.front();
  const ByteView line = rest.substr(1, rest.find('\r') - 1);
  rest.remove_prefix(line.size() + 3);
  std::int64_t number = 0;
  std::from_chars(line.begin(), line.end(), number);
  if (type == '+' || type == '-') {
    sandbox.push_text(line);
    wrap_in_field(lua, type == '+' ? "ok" : "err");
  } else if (type == ',') {
    lua_pushnumber(lua, score_of(std::string(line)).value_or(0));
    wrap_in_field(lua, "double");
  } else if (type == ':') {
    lua_pushnumber(lua, static_cast<double>(number));
  } else if (type == '_' || number < 0) {
    type == '_' ? lua_pushnil(lua) : lua_pushboolean(lua, 0);
  } else if (type == '$') {
    sandbox.push_text(rest.substr(0, static_cast<std::size_t>(number)));
    rest.remove_prefix(static_cast<std::size_t>(number) + 2);
  } else {
    lua_createtable(lua, type == '*' ? static_cast<int>(number) : 0, 0);
    for (std::int64_t i = 1; i <= number; ++i) {
      type == '*' ? lua_pushinteger(lua, i) : push_reply(lua, rest);
      type == '~' ? lua_pushboolean(lua, 1) : push_reply(lua, rest);
      lua_rawset(lua, -3);
    }
    if (type != '*') wrap_in_field(lua, type == '%' ? "map" : "set");
  }
}

// Stops at the first argument that is neither a string nor a number.
RespArgs command_arguments(lua_State* lua) {
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  const std::size_t bytes_max = std::size_t{sandbox.version_4() ? 64U : 16U} << 20;
  RespArgs args;
  const int count = lua_gettop(lua);
  args.reserve(static_cast<std::size_t>(count));
  std::size_t bytes = 0;
  for (int i = 1; i <= count; ++i) {
    const int type = lua_type(lua, i);
    if (type != LUA_TSTRING && type != LUA_TNUMBER) break;
    if (type == LUA_TNUMBER && !std::isnan(lua_tonumber(lua, i))) {
      sandbox.push_text(score_text(lua_tonumber(lua, i)));  // Lua would keep only 14 digits
      lua_replace(lua, i);
    }
    std::size_t size = 0;
    const char* const text = lua_tolstring(lua, i, &size);
    bytes += args.emplace_back(text, size).size();
  }
  sandbox.charge(100 + 8 * args.size() + bytes / 16);
  if (bytes > bytes_max) {
    sandbox.stop("refused: a command of the script exceeds the size limit. Not applied.");
  }
  return args;
}

int check_permission(lua_State* lua) {
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  const std::optional<bool> permitted = sandbox.redis->is_permitted(command_arguments(lua));
  if (sandbox.redis->aborted()) return sandbox.stop("");
  if (!permitted) return luaL_error(lua, "Invalid command passed to redis.acl_check_cmd()");
  lua_pushboolean(lua, *permitted ? 1 : 0);
  return 1;
}

template <bool kRaises>
int call_command(lua_State* lua) {
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  const RespArgs args = command_arguments(lua);
  ByteView reply = "-ERR Lua redis lib command arguments must be strings or integers\r\n";
  if (std::ssize(args) == lua_gettop(lua)) reply = sandbox.redis->run(args);
  if (sandbox.redis->aborted()) return sandbox.stop("");  // the budget has the reason
  const bool failed = reply.starts_with('-');
  // The arguments can fill the stack, and the command has been applied by now.
  if (sandbox.redis->version_5()) lua_settop(lua, 0);
  push_reply(lua, reply);
  return kRaises && failed ? lua_error(lua) : 1;
}

template <bool kIsError>
int make_reply(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
    lua_pushstring(lua, "ERR wrong number or type of arguments");
    return wrap_in_field(lua, "err");
  }
  if (!kIsError) return wrap_in_field(lua, "ok");
  ByteView text = check_text(lua, 1);
  if (text.starts_with('-')) text.remove_prefix(1);
  LuaSandbox::of(lua).push_text((text.contains(' ') ? "" : "ERR ") + std::string(text));
  return wrap_in_field(lua, "err");
}

int sha1_of_text(lua_State* lua) {
  const ByteView text = check_text(lua, 1);
  LuaSandbox::of(lua).charge(100 + text.size() / 4);
  LuaSandbox::of(lua).push_text(sha1_hex(text));
  return 1;
}

int set_protocol(lua_State* lua) {
  const int version = check_small_integer(lua, 1);
  if (version != 2 && version != 3) return luaL_error(lua, "RESP version must be 2 or 3.");
  LuaSandbox::of(lua).redis->protocol = version;
  return 0;
}

int set_replication(lua_State* lua) {
  if (check_small_integer(lua, 1) == kReplicateAll) return 0;
  return luaL_error(lua, "only redis.REPL_ALL is supported, because every write is replicated");
}

// Every member runs the script, and again in a replay, so nothing is logged.
int discard_log(lua_State* lua) {
  luaL_checkany(lua, 2);
  const int level = check_small_integer(lua, 1);
  return level >= 0 && level <= 3 ? 0 : luaL_error(lua, "Invalid debug level.");
}

template <int kResult>
int return_boolean(lua_State* lua) {
  lua_pushboolean(lua, kResult);
  return 1;
}

}  // namespace

void open_redis(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {{"call", call_command<true>},
                                            {"pcall", call_command<false>},
                                            {"error_reply", make_reply<true>},
                                            {"status_reply", make_reply<false>},
                                            {"acl_check_cmd", check_permission},
                                            {"sha1hex", sha1_of_text},
                                            {"setresp", set_protocol},
                                            {"set_repl", set_replication},
                                            {"log", discard_log},
                                            {"replicate_commands", return_boolean<1>},
                                            {"breakpoint", return_boolean<0>},
                                            {"debug", return_boolean<0>},
                                            {}};
  constexpr std::pair<const char*, int> kConstants[] = {{"LOG_DEBUG", 0},
                                                        {"LOG_VERBOSE", 1},
                                                        {"LOG_NOTICE", 2},
                                                        {"LOG_WARNING", 3},
                                                        {"REPL_NONE", 0},
                                                        {"REPL_AOF", 1},
                                                        {"REPL_SLAVE", 2},
                                                        {"REPL_REPLICA", 2},
                                                        {"REPL_ALL", kReplicateAll},
                                                        {"REDIS_VERSION_NUM", 0x070000}};
  luaL_register(lua, "redis", kFunctions);
  for (const auto& [name, value] : kConstants) {
    lua_pushinteger(lua, value);
    lua_setfield(lua, -2, name);
  }
  lua_pushstring(lua, "7.0.0");
  lua_setfield(lua, -2, "REDIS_VERSION");
}

}  // namespace capstan::net::script
