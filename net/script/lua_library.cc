// The part of Lua's base, string, table and math libraries that a script may use.
//
// A function of the library runs outside the instruction count, so a guard charges it first. The
// guard also limits the arguments whose conversion would depend on the CPU.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <span>
#include <string_view>

#include "net/script/lua_sandbox.h"

namespace capstan::net::script {
namespace {

struct Guard {
  std::string_view name;
  int first_integer = 0;  // this argument and all later ones; 0: none
  std::uint64_t (*cost)(lua_State* lua) = nullptr;
};

std::uint64_t count_between(std::int64_t first, std::int64_t last) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(last - first + 1, 0));
}
int table_length(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  // A table with holes can have any length.
  luaL_argcheck(lua, lua_objlen(lua, 1) < 100'000'000, 1, "table is too long");
  return static_cast<int>(lua_objlen(lua, 1));
}

std::uint64_t text_cost(lua_State* lua) {
  return lua_type(lua, 1) == LUA_TSTRING ? lua_objlen(lua, 1) / 4 : 0;
}

std::uint64_t rep_cost(lua_State* lua) {
  return (1 + check_text(lua, 1).size() / 2) * count_between(1, check_small_integer(lua, 2));
}

template <int kArgumentsWithPosition>
std::uint64_t shift_cost(lua_State* lua) {
  const int length = table_length(lua);
  if (lua_gettop(lua) < kArgumentsWithPosition) return 0;
  const int position = check_small_integer(lua, 2, length);
  luaL_argcheck(lua, position >= 0, 2, "position out of bounds");
  lua_pushinteger(lua, position);
  lua_replace(lua, 2);
  return 2 * count_between(position, length);
}

std::uint64_t select_cost(lua_State* lua) {
  if (lua_isnumber(lua, 1) == 0) return 0;
  lua_pushinteger(lua, check_small_integer(lua, 1));
  lua_replace(lua, 1);
  return 0;
}

std::uint64_t metatable_cost(lua_State* lua) {
  for (const char* event : {"__mod", "__pow"}) {
    if (!lua_istable(lua, 2)) break;
    lua_pushstring(lua, event);
    lua_rawget(lua, 2);
    luaL_argcheck(lua, lua_isnil(lua, -1), 2, "__mod and __pow are not supported");
    lua_pop(lua, 1);
  }
  return 0;
}

std::uint64_t format_cost(lua_State* lua) {
  const ByteView format = check_text(lua, 1);
  std::uint64_t cost = format.size();
  int argument = 1;
  for (auto at = format.find('%'); at != ByteView::npos; at = format.find('%', at + 1)) {
    at = format.find_first_not_of("-+ #0123456789.", at + 1);
    if (at == ByteView::npos) break;
    if (format[at] == '%') continue;
    if (++argument > lua_gettop(lua)) break;
    cost += 64 + (lua_type(lua, argument) == LUA_TSTRING ? lua_objlen(lua, argument) / 4 : 0);
    if (!ByteView("cdiouxX").contains(format[at])) continue;
    const double value = luaL_checknumber(lua, argument);
    const double least = format[at] == 'd' || format[at] == 'i' ? -0x1p63 : 0;
    luaL_argcheck(lua, value >= least && value < (format[at] == 'c' ? 256 : 0x1p63), argument,
                  "number is out of range");
  }
  return cost;
}

int compare_counted(lua_State* lua) {
  LuaSandbox::of(lua).charge(16);
  if (lua_isnil(lua, lua_upvalueindex(1))) {
    lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
  } else {
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, 2, 1);
  }
  return 1;
}

std::uint64_t sort_cost(lua_State* lua) {
  lua_settop(lua, 2);
  lua_pushcclosure(lua, compare_counted, 1);
  return count_between(1, table_length(lua));
}

std::uint64_t length_cost(lua_State* lua) { return table_length(lua) > 0 ? 1 : 0; }

std::uint64_t traversal_cost(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) LuaSandbox::of(lua).charge(8);
  return 0;
}

int call_guarded(lua_State* lua) {
  const Guard& guard = *static_cast<const Guard*>(lua_touserdata(lua, lua_upvalueindex(2)));
  for (int i = guard.first_integer; i > 0 && i <= lua_gettop(lua); ++i) {
    if (lua_isnumber(lua, i) == 0) continue;
    lua_pushinteger(lua, check_small_integer(lua, i));
    lua_replace(lua, i);
  }
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  sandbox.charge(8 + (guard.cost != nullptr ? guard.cost(lua) : 0));
  const int results = lua_tocfunction(lua, lua_upvalueindex(1))(lua);
  sandbox.charge(static_cast<std::uint64_t>(lua_gettop(lua)));
  return results;
}

// Opens a library, and removes everything that has no guard.
void open_guarded(lua_State* lua, lua_CFunction open, std::span<const Guard> guards) {
  lua_settop(lua, 0);
  lua_pushcfunction(lua, open);
  lua_call(lua, 0, 1);
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_settop(lua, 2)) {
    const auto guard = std::ranges::find(guards, check_text(lua, 2), &Guard::name);
    if (guard != guards.end() && guard->first_integer == 0 && guard->cost == nullptr) continue;
    lua_pushvalue(lua, 2);
    if (guard == guards.end()) {
      lua_pushnil(lua);
    } else {
      lua_pushvalue(lua, 3);
      lua_pushlightuserdata(lua, const_cast<Guard*>(&*guard));
      lua_pushcclosure(lua, call_guarded, 2);
    }
    lua_rawset(lua, 1);
  }
}

// ---- Replacements

int concatenate(lua_State* lua) {
  const ByteView separator = lua_isnoneornil(lua, 2) ? "" : check_text(lua, 2);
  const int last = check_small_integer(lua, 4, table_length(lua));
  const int first = check_small_integer(lua, 3, 1);
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  for (int i = first; i <= last; ++i) {
    lua_rawgeti(lua, 1, i);
    if (lua_isstring(lua, -1) == 0) {
      return luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'",
                        luaL_typename(lua, -1), i);
    }
    LuaSandbox::of(lua).charge(16 + (separator.size() + lua_objlen(lua, -1)) / 4);
    luaL_addvalue(&out);
    if (i < last) luaL_addlstring(&out, separator.data(), separator.size());
  }
  luaL_pushresult(&out);
  return 1;
}

int next_element(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int index = check_small_integer(lua, 2) + 1;
  lua_pushinteger(lua, index);
  lua_rawgeti(lua, 1, index);
  return lua_isnil(lua, -1) ? 0 : 2;
}

int each_element(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_pushcfunction(lua, next_element);
  lua_pushvalue(lua, 1);
  lua_pushinteger(lua, 0);
  return 3;
}

// The charge also raises the error of a limit again.
bool try_call(lua_State* lua, int arguments) {
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  const bool succeeded = sandbox.protected_call(arguments, LUA_MULTRET);
  luaL_checkstack(lua, 3, "too many results");
  sandbox.charge(succeeded ? 8 : 2000);
  return succeeded;
}

// As in Redis, pcall returns the text of a command's error.
int protected_call(lua_State* lua) {
  luaL_checkany(lua, 1);
  const bool succeeded = try_call(lua, lua_gettop(lua) - 1);
  if (!succeeded && lua_istable(lua, 1)) {
    lua_getfield(lua, 1, "err");
    lua_remove(lua, lua_isstring(lua, 2) != 0 ? 1 : 2);
  }
  lua_pushboolean(lua, succeeded ? 1 : 0);
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

int call_with_handler(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_insert(lua, 1);
  const bool succeeded = try_call(lua, 0);
  succeeded ? lua_remove(lua, 1) : lua_call(lua, 1, 1);
  lua_pushboolean(lua, succeeded ? 1 : 0);
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

constexpr Guard kBase[] = {{"_G"},
                           {"_VERSION"},
                           {"assert"},
                           {"error", 2},
                           {"getmetatable"},
                           {"next"},
                           {"pairs"},
                           {"rawequal"},
                           {"rawget"},
                           {"rawset"},
                           {"select", 0, select_cost},
                           {"setmetatable", 0, metatable_cost},
                           {"tonumber", 2, text_cost},
                           {"tostring", 2},
                           {"type"},
                           {"unpack", 2, length_cost}};
constexpr Guard kString[] = {{"byte", 2},
                             {"char", 1},
                             {"format", 0, format_cost},
                             {"len"},
                             {"lower", 0, text_cost},
                             {"rep", 2, rep_cost},
                             {"reverse", 0, text_cost},
                             {"sub", 2},
                             {"upper", 0, text_cost}};
constexpr Guard kTable[] = {{"getn"},
                            {"insert", 0, shift_cost<3>},
                            {"maxn", 0, traversal_cost},
                            {"remove", 0, shift_cost<2>},
                            {"sort", 0, sort_cost}};
// IEEE 754 defines these results exactly.
constexpr Guard kMath[] = {{"abs"},   {"ceil"}, {"deg"},      {"floor"}, {"fmod"},
                           {"frexp"}, {"huge"}, {"ldexp", 2}, {"max"},   {"min"},
                           {"mod"},   {"modf"}, {"pi"},       {"rad"},   {"sqrt"}};

}  // namespace

void open_standard_library(lua_State* lua, bool with_math) {
  open_guarded(lua, luaopen_base, kBase);
  lua_register(lua, "ipairs", each_element);
  lua_register(lua, "pcall", protected_call);
  lua_register(lua, "xpcall", call_with_handler);
  open_guarded(lua, luaopen_string, kString);
  if (with_math) open_guarded(lua, luaopen_math, kMath);
  open_guarded(lua, luaopen_table, kTable);
  lua_pushcfunction(lua, concatenate);
  lua_setfield(lua, 1, "concat");
}

}  // namespace capstan::net::script
