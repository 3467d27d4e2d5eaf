// The part of Lua's base, string, table and math libraries that a script may use.
//
// A function of the library runs outside the instruction count, so a guard charges it first. The
// guard also limits the arguments whose conversion would depend on the CPU.
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <string>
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
  const bool fits = lua_objlen(lua, 1) < 100'000'000;
  if (!fits && LuaSandbox::of(lua).version_4()) {
    LuaSandbox::of(lua).stop(
        "refused: a table exceeds the length limit of 100000000. Not applied.");
  }
  luaL_argcheck(lua, fits, 1, "table is too long");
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
  luaL_argcheck(lua, position >= 0 || LuaSandbox::of(lua).version_4(), 2, "position out of bounds");
  lua_pushinteger(lua, position);
  lua_replace(lua, 2);
  const bool removes_nothing = kArgumentsWithPosition == 2 && position < 0;
  return removes_nothing ? 0 : 2 * count_between(position, length);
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

// The time to print or divide a number grows with its exponent.
std::uint64_t exponent_cost(lua_State* lua, int argument) {
  const double value = lua_tonumber(lua, argument);
  if (value == 0 || !std::isfinite(value)) return 0;
  return static_cast<std::uint64_t>(std::abs(std::ilogb(value)));
}

// The result of C's conversion to an unsigned long on x86-64.
std::uint64_t wrap_unsigned(double value) {
  if (value >= 0) return value < 0x1p64 ? static_cast<std::uint64_t>(value) : 0;
  return static_cast<std::uint64_t>(value >= -0x1p63 ? static_cast<std::int64_t>(value)
                                                     : INT64_MIN);
}

// Replaces an argument that is out of range for `conversion`, such as "%08x", so that every CPU
// prints what Redis prints on x86-64. Returns the conversion for the new argument.
ByteView wrap_argument(lua_State* lua, int argument, ByteView conversion) {
  const double value = lua_tonumber(lua, argument);
  const char type = conversion.back();
  if (type == 'd' || type == 'i') {
    lua_pushnumber(lua, -0x1p63);
  } else if (type == 'c') {
    lua_pushinteger(lua, std::abs(value) < 0x1p31 ? static_cast<int>(value) : 0);
  } else {
    // A double cannot hold the result, so it becomes a string. Lua first validates the conversion.
    lua_pushcfunction(lua, lua_tocfunction(lua, lua_upvalueindex(1)));
    LuaSandbox::of(lua).push_text(conversion);
    lua_pushinteger(lua, 0);
    lua_call(lua, 2, 0);
    const std::string of_long = std::string(conversion).insert(conversion.size() - 1, "l");
    std::array<char, 128> text{};  // a valid width or precision has two digits
    const int size = std::snprintf(text.data(), text.size(), of_long.c_str(), wrap_unsigned(value));
    LuaSandbox::of(lua).push_text({text.data(), static_cast<std::size_t>(size)});
    conversion = "%s";
  }
  lua_replace(lua, argument);
  return conversion;
}

std::uint64_t format_cost(lua_State* lua) {
  const ByteView format = check_text(lua, 1);
  std::uint64_t cost = format.size();
  int argument = 1;
  std::string rewritten;  // replaces the first `rewritten_upto` bytes of the format
  std::size_t rewritten_upto = 0;
  for (auto at = format.find('%'); at != ByteView::npos; at = format.find('%', at + 1)) {
    const std::size_t begin = at;
    at = format.find_first_not_of("-+ #0123456789.", at + 1);
    if (at == ByteView::npos) break;
    if (format[at] == '%') continue;
    if (++argument > lua_gettop(lua)) break;
    cost += 64 + (lua_type(lua, argument) == LUA_TSTRING ? lua_objlen(lua, argument) / 4 : 0);
    if (LuaSandbox::of(lua).version_4() && ByteView("eEfgG").contains(format[at])) {
      cost += 64 + 2 * exponent_cost(lua, argument);
    }
    if (!ByteView("cdiouxX").contains(format[at])) continue;
    const double value = luaL_checknumber(lua, argument);
    const double least = format[at] == 'd' || format[at] == 'i' ? -0x1p63 : 0;
    if (value >= least && value < (format[at] == 'c' ? 256 : 0x1p63)) continue;
    luaL_argcheck(lua, LuaSandbox::of(lua).version_4(), argument, "number is out of range");
    rewritten += format.substr(rewritten_upto, begin - rewritten_upto);
    rewritten += wrap_argument(lua, argument, format.substr(begin, at + 1 - begin));
    rewritten_upto = at + 1;
  }
  if (rewritten_upto > 0) {
    LuaSandbox::of(lua).push_text(rewritten.append(format.substr(rewritten_upto)));
    lua_replace(lua, 1);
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

// The key and the value are on top. Returns whether the function's result ends the loop.
bool visit_pair(lua_State* lua) {
  LuaSandbox::of(lua).charge(16);
  for (const int index : {2, -3, -3}) lua_pushvalue(lua, index);
  lua_call(lua, 2, 1);
  return !lua_isnil(lua, -1);
}

int for_each_pair(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  luaL_checktype(lua, 2, LUA_TFUNCTION);
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 2)) {
    if (visit_pair(lua)) return 1;
  }
  return 0;
}

int for_each_index(lua_State* lua) {
  const int length = table_length(lua);
  luaL_checktype(lua, 2, LUA_TFUNCTION);
  for (int i = 1; i <= length; ++i, lua_pop(lua, 3)) {
    lua_pushinteger(lua, i);
    lua_rawgeti(lua, 1, i);
    if (visit_pair(lua)) return 1;
  }
  return 0;
}

int divide_counted(lua_State* lua) {
  const double dividend = luaL_checknumber(lua, 1), divisor = luaL_checknumber(lua, 2);
  LuaSandbox::of(lua).charge(exponent_cost(lua, 1) + exponent_cost(lua, 2));
  lua_pushnumber(lua, std::fmod(dividend, divisor));
  return 1;
}

// Lua's fmod and ldexp check both arguments in one expression, so the compiler decides which error
// a script sees. These versions have the order of x86-64.
int divide_in_order(lua_State* lua) {
  const double divisor = luaL_checknumber(lua, 2);
  lua_pushnumber(lua, std::fmod(luaL_checknumber(lua, 1), divisor));
  return 1;
}

int scale_in_order(lua_State* lua) {
  const auto exponent = static_cast<int>(luaL_checkinteger(lua, 2));
  lua_pushnumber(lua, std::ldexp(luaL_checknumber(lua, 1), exponent));
  return 1;
}

// Changes a function of the table on top in place. A new closure would move later objects, and a
// script can see their addresses.
void redirect_function(lua_State* lua, const char* name, lua_CFunction function) {
  struct ClosureLayout {
    std::array<char, 32> header;
    lua_CFunction function;
  };
  lua_getfield(lua, -1, name);
  static_cast<ClosureLayout*>(const_cast<void*>(lua_topointer(lua, -1)))->function = function;
  CAPSTAN_ASSERT(lua_tocfunction(lua, -1) == function);
  lua_pop(lua, 1);
}

int open_portable_base(lua_State* lua) {
  luaopen_base(lua);
  lua_pop(lua, 1);  // the coroutine library
  redirect_function(lua, "tonumber", convert_to_number);
  return 1;
}

int open_ordered_math(lua_State* lua) {
  luaopen_math(lua);
  redirect_function(lua, "fmod", divide_in_order);  // math.mod is the same closure
  redirect_function(lua, "ldexp", scale_in_order);
  return 1;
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
  open_guarded(lua, open_portable_base, kBase);
  lua_register(lua, "ipairs", each_element);
  lua_register(lua, "pcall", protected_call);
  lua_register(lua, "xpcall", call_with_handler);
  open_guarded(lua, luaopen_string, kString);
  if (with_math) open_guarded(lua, open_ordered_math, kMath);
  open_guarded(lua, luaopen_table, kTable);
  lua_pushcfunction(lua, concatenate);
  lua_setfield(lua, 1, "concat");
  if (!LuaSandbox::of(lua).version_4()) return;
  static constexpr luaL_Reg kLoops[] = {
      {"foreach", for_each_pair}, {"foreachi", for_each_index}, {}};
  static constexpr luaL_Reg kDivisions[] = {{"fmod", divide_counted}, {"mod", divide_counted}, {}};
  luaL_register(lua, "table", kLoops);
  if (with_math) luaL_register(lua, "math", kDivisions);
}

}  // namespace capstan::net::script
