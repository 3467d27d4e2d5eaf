#include "net/script/interpreter.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "core/util/sliced_task.h"
#include "net/resp/resp_scripts.h"
#include "net/script/lua_sandbox.h"
#include "net/script/lua_source.h"
#include "net/script/redis_calls.h"

namespace capstan::net::script {
namespace {

constexpr const char* kCompileError = "Error compiling script (new function): ";
constexpr const char* kNoSandbox =
    "refused: this node has no address space for another script. Not applied; safe to retry.";

// Pushes a field of the table on top, if it has this type.
bool push_field(lua_State* lua, const char* name, int type) {
  lua_pushstring(lua, name);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

std::string one_line(ByteView text) {
  std::string line(text);
  std::ranges::replace_if(line, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return line;
}

// Converts the script's result by the rules of Redis.
class ReplyBuilder {
 public:
  ReplyBuilder(lua_State* lua, int protocol, std::uint64_t bytes_max)
      : lua_(lua), out_(text_, protocol), bytes_max_(bytes_max) {}

  // Pops the value on top.
  void write(int depth = 0) {
    constexpr int kDepthMax = 1000;
    LuaSandbox& sandbox = LuaSandbox::of(lua_);
    sandbox.charge(8);
    if (depth > kDepthMax || text_.size() > bytes_max_) {
      sandbox.stop("refused: the script's result exceeds the reply limit. Not applied.");
    }
    luaL_checkstack(lua_, 6, "result");
    const int below = lua_gettop(lua_) - 1, type = lua_type(lua_, -1);
    const bool is_true = lua_toboolean(lua_, -1) != 0;
    if (type == LUA_TSTRING) {
      out_.bulk(check_text(lua_, -1));
    } else if (type == LUA_TNUMBER) {
      const double value = lua_tonumber(lua_, -1);
      out_.number(std::abs(value) < 0x1p63 ? static_cast<std::int64_t>(value) : INT64_MIN);
    } else if (type == LUA_TTABLE) {
      write_table(depth + 1);
    } else if (type != LUA_TBOOLEAN || (!is_true && sandbox.redis->protocol == 2)) {
      out_.null();
    } else if (sandbox.redis->protocol == 3 && out_.version() == 3) {
      out_.raw(is_true ? "#t\r\n" : "#f\r\n");
    } else {
      out_.number(is_true ? 1 : 0);
    }
    lua_settop(lua_, below);
  }
  std::string take() { return std::move(text_); }

 private:
  void write_table(int depth) {
    if (!has_hash_part(lua_, -1)) return write_array(depth);
    if (push_field(lua_, "err", LUA_TSTRING)) return out_.error(lua_tostring(lua_, -1));
    if (push_field(lua_, "ok", LUA_TSTRING)) return out_.simple(one_line(lua_tostring(lua_, -1)));
    if (push_field(lua_, "double", LUA_TNUMBER)) {
      const double value = lua_tonumber(lua_, -1);
      return out_.real(std::isnan(value) ? std::fabs(value) : value);
    }
    if (LuaSandbox::of(lua_).version_4() && (write_big_number() || write_verbatim())) return;
    if (push_field(lua_, "map", LUA_TTABLE)) return write_pairs(true, depth);
    if (push_field(lua_, "set", LUA_TTABLE)) return write_pairs(false, depth);
    write_array(depth);
  }

  bool write_big_number() {
    if (!push_field(lua_, "big_number", LUA_TSTRING)) return false;
    const std::string digits = one_line(check_text(lua_, -1));
    out_.version() == 3 ? out_.raw('(' + digits + "\r\n") : out_.bulk(digits);
    return true;
  }

  bool write_verbatim() {
    if (!push_field(lua_, "verbatim_string", LUA_TTABLE)) return false;
    std::optional<std::string> format;
    if (push_field(lua_, "format", LUA_TSTRING)) {
      format = std::string(check_text(lua_, -1).substr(0, 3));
      format->resize(3, ' ');
      lua_pop(lua_, 1);
    }
    if (!format || !push_field(lua_, "string", LUA_TSTRING)) {
      lua_pop(lua_, 1);
      return false;
    }
    const std::string text(check_text(lua_, -1));
    out_.version() == 3
        ? out_.raw('=' + std::to_string(text.size() + 4) + "\r\n" + *format + ':' + text + "\r\n")
        : out_.bulk(text);
    return true;
  }

  void write_array(int depth) {
    int count = 0;
    for (bool more = true; more; lua_pop(lua_, 1)) {
      lua_rawgeti(lua_, -1, count + 1);
      more = !lua_isnil(lua_, -1);
      count += more ? 1 : 0;
    }
    out_.array(static_cast<std::size_t>(count));
    for (int i = 1; i <= count; ++i) {
      lua_rawgeti(lua_, -1, i);
      write(depth);
    }
  }

  void write_pairs(bool with_values, int depth) {
    std::size_t count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) ++count;
    with_values ? out_.map(count) : out_.set(count);
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0;) {
      lua_pushvalue(lua_, -2);
      write(depth);
      with_values ? write(depth) : lua_pop(lua_, 1);
    }
  }

  lua_State* lua_;
  std::string text_;
  RespWriter out_;
  std::uint64_t bytes_max_;
};

struct Invocation {
  const ScriptCall& call;
  ReplyBuilder reply;
};

// The arguments are the script and the Invocation.
int invoke(lua_State* lua) {
  auto& [call, reply] = *static_cast<Invocation*>(lua_touserdata(lua, 2));
  lua_settop(lua, 1);
  for (const auto& [name, items] : {std::pair("KEYS", &call.keys), {"ARGV", &call.arguments}}) {
    lua_createtable(lua, static_cast<int>(items->size()), 0);
    for (int index = 0; const ByteView item : *items) {
      LuaSandbox::of(lua).push_text(item);
      lua_rawseti(lua, -2, ++index);
    }
    lua_setglobal(lua, name);
  }
  lua_call(lua, 0, 1);
  lua_gc(lua, LUA_GCSTOP, 0);  // a weak table must not shrink between its count and its items
  reply.write();
  return 0;
}

std::string error_text(lua_State* lua, ByteView source) {
  constexpr std::size_t kBytesMax = 4096;
  const bool has_code = lua_istable(lua, -1) && push_field(lua, "err", LUA_TSTRING);
  const ByteView text = lua_isstring(lua, -1) != 0 ? check_text(lua, -1) : "unknown error";
  return (has_code ? "" : "ERR ") + std::string(text.substr(0, kBytesMax)) +
         " script: " + sha1_hex(source) +
         ", on @user_script:" + std::to_string(LuaSandbox::of(lua).error_line()) + '.';
}

LuaSandbox::Rules rules_of(const ScriptHost& host) {
  if (host.version_5()) return LuaSandbox::Rules::kVersion5;
  return host.version_4() ? LuaSandbox::Rules::kVersion4 : LuaSandbox::Rules::kVersion3;
}

// A failed compilation is not cached, so it counts by the size of the source.
DataResult refuse_source(const ScriptCall& call, ScriptHost& host, const CompileError& error) {
  RequestBudget& budget = host.budget();
  budget.set_instructions(budget.instructions() + 4 * call.source.size());
  const std::string detail = kCompileError + error.text;
  const bool over_limit = error.over_limit || budget.instructions() > budget.instructions_max();
  SlicedTask::count_work(call.source.size() / 8);
  return {DataError{over_limit ? host.refuse(Reason::kLimitExceeded, detail) : "ERR " + detail}};
}

}  // namespace

Status reserve_interpreter() {
  if (LuaSandbox::reserve()) return {};
  return fail(ErrorCode::kTemporary,
              "cannot reserve 256 MiB of address space and 64 MiB of data for Lua scripts. Raise "
              "ulimit -v and -d, or LimitAS and LimitDATA");
}

std::optional<std::string> compile_error(ByteView source) {
  if (const auto flags = declares_no_writes(source); !flags) return flags.error();
  // A compilation is never suspended, so the Raft group does not miss its sandbox.
  const auto sandbox = LuaSandbox::borrow(LuaSandbox::User::kRaftGroup);
  if (!sandbox) return std::string("ERR ") + kNoSandbox;
  const auto loaded = sandbox->load(source, LuaSandbox::Rules::kVersion5);
  return loaded ? std::nullopt : std::optional("ERR " + (kCompileError + loaded.error().text));
}

DataResult interpret(const ScriptCall& call, ScriptHost& host) {
  constexpr std::size_t kCompiledBytesPerUnit = 64;
  host.report_work(8 + call.source.size() / kCompiledBytesPerUnit);
  const auto no_writes = declares_no_writes(call.source);
  if (!no_writes) return {DataError{no_writes.error()}};
  if (*no_writes) host.forbid_writes();
  const bool is_cp = host.mode() == Mode::kCp;
  const auto sandbox =
      LuaSandbox::borrow(is_cp ? LuaSandbox::User::kRaftGroup : LuaSandbox::User::kOther);
  if (!sandbox) {
    CAPSTAN_ASSERT(!is_cp);  // see reserve_interpreter()
    host.abort(Reason::kOverloaded, kNoSandbox);
    return {};
  }
  const auto loaded = sandbox->load(call.source, rules_of(host), call.shared);
  if (!loaded) return refuse_source(call, host, loaded.error());
  sandbox->limit_steps(host.budget().instructions(), host.budget().instructions_max());
  if (host.version_4()) sandbox->charge_later(100 + call.source.size() / 16);  // for the image
  lua_State* const lua = *loaded;
  RedisCalls redis(call, host);
  sandbox->redis = &redis;
  sandbox->random = Rng(call.seed);
  Invocation invocation{call, {lua, call.protocol, host.reply_bytes_max()}};
  sandbox->allow_overdraft(true);  // wherever no call is protected
  lua_pushcfunction(lua, invoke);
  lua_insert(lua, 1);
  lua_pushlightuserdata(lua, &invocation);
  const bool succeeded = sandbox->protected_call(2, 0);
  host.report_work(sandbox->work_units());
  host.budget().set_instructions(sandbox->steps());
  if (sandbox->stopped()) {
    host.abort(Reason::kLimitExceeded, sandbox->refusal());
    return {};
  }
  std::vector<DataResult> result = redis.take_messages();
  std::string reply;
  if (succeeded) {
    reply = invocation.reply.take();
  } else {
    sandbox->allow_overdraft(true);
    std::string error = error_text(lua, call.source);
    if (!host.has_written() && result.empty()) return {DataError{std::move(error)}};
    RespWriter(reply, call.protocol).error(error);
  }
  result.emplace(result.begin())->value = std::move(reply);
  return {std::move(result)};
}

}  // namespace capstan::net::script
