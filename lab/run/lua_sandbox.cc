#include "lab/run/lua_sandbox.h"

#include <cstdlib>
#include <lua.hpp>
#include <string>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "core/util/hash.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

constexpr int kInstructionsPerHook = 10'000;

std::string lua_text(lua_State* lua, int index) {
  std::size_t size = 0;
  const char* text = lua_tolstring(lua, index, &size);
  return text != nullptr ? std::string(text, size) : "an error that is not a string";
}

void push_lua_value(lua_State* lua, const LuaValue& from) {
  luaL_checkstack(lua, 3, "reply");
  const auto push_text = [&](const std::string& text) {
    lua_pushlstring(lua, text.data(), text.size());
  };
  if (const auto* integer = std::get_if<std::int64_t>(&from.value)) {
    lua_pushnumber(lua, static_cast<double>(*integer));
  } else if (const auto* text = std::get_if<std::string>(&from.value)) {
    push_text(*text);
  } else if (const auto* error = std::get_if<DataError>(&from.value)) {
    lua_newtable(lua);
    push_text(error->text);
    lua_setfield(lua, -2, "err");
  } else if (const auto* list = std::get_if<LuaList>(&from.value)) {
    lua_newtable(lua);
    for (int index = 0; const LuaValue& item : *list) {
      push_lua_value(lua, item);
      lua_rawseti(lua, -2, ++index);
    }
  } else {
    CAPSTAN_ASSERT(from.value.index() == 0);
    lua_pushboolean(lua, 0);
  }
}

LuaValue lua_value_at(lua_State* lua, int index) {
  if (lua_type(lua, index) == LUA_TSTRING) return {lua_text(lua, index)};
  if (lua_type(lua, index) == LUA_TNUMBER) return {std::int64_t{lua_tointeger(lua, index)}};
  if (!lua_istable(lua, index)) return {std::int64_t{lua_toboolean(lua, index)}};
  luaL_checkstack(lua, 1, "result");
  LuaList list(lua_objlen(lua, index));
  for (int position = 0; LuaValue & item : list) {
    lua_rawgeti(lua, index, ++position);
    item = lua_value_at(lua, lua_gettop(lua));
    lua_pop(lua, 1);
  }
  return {std::move(list)};
}

int hash_to_unit_interval(lua_State* lua) {
  lua_pushnumber(lua, static_cast<double>(xxh3(lua_text(lua, 1)) >> 11) * 0x1.0p-53);
  return 1;
}

int log_line(lua_State* lua) {
  node::write_text(stderr, lua_text(lua, 1) + '\n');
  return 0;
}

}  // namespace

struct LuaSandbox::State {
  static void* allocate(void* state, void* block, std::size_t before, std::size_t after) {
    std::size_t& bytes = static_cast<State*>(state)->bytes;
    if (after > before && after - before > kBytesMax - bytes) return nullptr;
    bytes += after - before;
    if (after > 0) return std::realloc(block, after);
    std::free(block);
    return nullptr;
  }

  static int trace_lines(lua_State* lua) {
    luaL_checktype(lua, 1, LUA_TTHREAD);
    lua_sethook(lua_tothread(lua, 1), hook, LUA_MASKCOUNT | LUA_MASKLINE, kInstructionsPerHook);
    return 0;
  }

  void record_line(lua_State* lua, lua_Debug* frame) {
    lua_getinfo(lua, "S", frame);
    if (frame->source[0] != '@') return;
    ran.insert(static_cast<std::uint32_t>(frame->currentline));
    if (!entered.emplace(frame->linedefined, frame->lastlinedefined).second) return;
    lua_getinfo(lua, "L", frame);
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1))
      code.insert(static_cast<std::uint32_t>(lua_tointeger(lua, -2)));
    lua_pop(lua, 1);
  }

  static void hook(lua_State* lua, lua_Debug* frame) {
    void* pointer = nullptr;
    lua_getallocf(lua, &pointer);
    State& state = *static_cast<State*>(pointer);
    if (frame->event == LUA_HOOKLINE) return state.record_line(lua, frame);
    state.instructions += kInstructionsPerHook;
    if (state.instructions <= kInstructionsMax) return;
    for (int level = 0; state.exceeded.empty() && lua_getstack(lua, level, frame) != 0; ++level) {
      lua_getinfo(lua, "Sl", frame);
      if (frame->source[0] != '@') continue;
      state.exceeded = std::string(frame->source + 1) + ':' + std::to_string(frame->currentline) +
                       ": the script ran " + std::to_string(kInstructionsMax) +
                       " instructions without a request";
    }
    lua_sethook(lua, hook, LUA_MASKCOUNT, 1);  // so that pcall cannot continue
    lua_pushstring(lua, "instruction limit exceeded");
    lua_error(lua);
  }

  std::size_t bytes = 0;
  std::uint64_t instructions = 0;
  std::string exceeded;
  std::set<std::uint32_t> ran, code;
  std::set<std::pair<int, int>> entered;  // the first and last line of each function in `code`
  lua_State* interpreter = lua_newstate(allocate, this);
};

LuaSandbox::LuaSandbox(std::string_view runtime) : state_(std::make_unique<State>()) {
  lua_State* lua = state_->interpreter;
  for (const lua_CFunction open :
       {luaopen_base, luaopen_table, luaopen_string, luaopen_math, luaopen_debug}) {
    lua_pushcfunction(lua, open);
    lua_call(lua, 0, 0);
  }
  lua_register(lua, "uniform", hash_to_unit_interval);
  lua_register(lua, "log", log_line);
  lua_register(lua, "trace_lines", State::trace_lines);
  const int error = luaL_loadbuffer(lua, runtime.data(), runtime.size(), "=runtime");
  CAPSTAN_ASSERT(error == 0);
  lua_call(lua, 0, 0);
  lua_sethook(lua, State::hook, LUA_MASKCOUNT, kInstructionsPerHook);
}

LuaSandbox::~LuaSandbox() { lua_close(state_->interpreter); }

void LuaSandbox::take_lines(std::set<std::uint32_t>& ran, std::set<std::uint32_t>& code) {
  ran.merge(std::exchange(state_->ran, {}));
  code.merge(std::exchange(state_->code, {}));
  state_->entered.clear();
}

Result<LuaList> LuaSandbox::call(const char* function, const LuaList& arguments) {
  struct Call {
    const char* function;
    const LuaList& arguments;
    LuaList results = {};
  } call{function, arguments};
  const auto run = [](lua_State* lua) {
    Call& own = *static_cast<Call*>(lua_touserdata(lua, 1));
    lua_getglobal(lua, own.function);
    for (const LuaValue& argument : own.arguments) push_lua_value(lua, argument);
    lua_call(lua, static_cast<int>(own.arguments.size()), LUA_MULTRET);
    for (int index = 2; index <= lua_gettop(lua); ++index)
      own.results.push_back(lua_value_at(lua, index));
    return 0;
  };
  state_->instructions = 0;
  if (lua_cpcall(state_->interpreter, run, &call) == 0) return std::move(call.results);
  const std::string message = lua_text(state_->interpreter, -1);
  lua_pop(state_->interpreter, 1);
  return fail(ErrorCode::kInvalid, state_->exceeded.empty() ? message : state_->exceeded);
}

}  // namespace capstan::lab
