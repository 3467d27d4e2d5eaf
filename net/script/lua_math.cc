// The arithmetic whose result would otherwise depend on the C library or the CPU. MPFR rounds
// correctly, so all its versions agree.
#include <mpfr.h>

#include <bit>
#include <cmath>
#include <cstdarg>
#include <cstdint>
#include <cstdio>
#include <string_view>

#include "net/script/lua_sandbox.h"

namespace capstan::net::script {
namespace {

constexpr std::uint64_t kFunctionSteps = 500;
constexpr const char* kOperand = "operand";

template <auto kFunction>
double evaluate(lua_State* lua, double first, double second = 0) {
  LuaSandbox::of(lua).charge(kFunctionSteps);
  MPFR_DECL_INIT(x, 53);
  MPFR_DECL_INIT(y, 53);
  mpfr_set_d(x, first, MPFR_RNDN);
  mpfr_set_d(y, second, MPFR_RNDN);
  if constexpr (requires { kFunction(x, x, MPFR_RNDN); }) {
    kFunction(x, x, MPFR_RNDN);
  } else {
    kFunction(x, x, y, MPFR_RNDN);
  }
  return mpfr_get_d(x, MPFR_RNDN);
}

template <auto kFunction, int kArguments = 1>
int rounded(lua_State* lua) {
  const double first = luaL_checknumber(lua, 1);
  lua_pushnumber(lua, evaluate<kFunction>(lua, first, luaL_checknumber(lua, kArguments)));
  return 1;
}

double modulo(lua_State* /*lua*/, double dividend, double divisor) {
  const volatile double multiple = std::floor(dividend / divisor) * divisor;  // never fused
  return dividend - multiple;
}

// See net/script/lua_source.h. The first operator boxes the operand at `kBoxed`.
template <double (*kOperator)(lua_State*, double, double), int kBoxed>
int split_operator(lua_State* lua) {
  const auto operand = [lua](int index) {
    if (lua_isnumber(lua, index) == 0) {
      luaL_error(lua, "attempt to perform arithmetic on a %s value", luaL_typename(lua, index));
    }
    return lua_tonumber(lua, index);
  };
  if (lua_type(lua, kBoxed) != LUA_TUSERDATA) {
    const double value = operand(kBoxed);
    *static_cast<double*>(lua_newuserdata(lua, sizeof value)) = value;
    luaL_getmetatable(lua, kOperand);
    lua_setmetatable(lua, -2);
    return 1;
  }
  const double boxed = *static_cast<double*>(luaL_checkudata(lua, kBoxed, kOperand));
  lua_pushnumber(
      lua, kBoxed == 1 ? kOperator(lua, boxed, operand(2)) : kOperator(lua, operand(1), boxed));
  return 1;
}

// POSIX defines this generator as lrand48(). Redis scales it to [0, 1).
double draw_rand48(std::uint64_t& state) {
  state = (state * 0x5DEECE66D + 0xB) % (std::uint64_t{1} << 48);
  return static_cast<double>((state >> 17) % INT32_MAX) / INT32_MAX;
}

int draw_random(lua_State* lua) {
  std::optional<std::uint64_t>& seeded = LuaSandbox::of(lua).rand48;
  Rng& random = LuaSandbox::of(lua).random;
  const int count = lua_gettop(lua);
  if (count > 2) return luaL_error(lua, "wrong number of arguments");
  if (count == 0) {
    lua_pushnumber(
        lua, seeded ? draw_rand48(*seeded) : static_cast<double>(random.next() >> 11) * 0x1p-53);
    return 1;
  }
  const double low = count == 2 ? luaL_checknumber(lua, 1) : 1, high = luaL_checknumber(lua, count);
  luaL_argcheck(lua, low <= high && low >= -0x1p53 && high <= 0x1p53, count, "interval is empty");
  if (seeded) {
    const double values = std::trunc(high) - std::trunc(low) + 1;
    lua_pushnumber(lua, std::floor(draw_rand48(*seeded) * values) + std::trunc(low));
    return 1;
  }
  lua_pushinteger(lua,
                  random.between(static_cast<std::int64_t>(low), static_cast<std::int64_t>(high)));
  return 1;
}

int seed_random(lua_State* lua) {
  const double seed = luaL_checknumber(lua, 1);
  if (LuaSandbox::of(lua).version_4()) {
    const std::int64_t whole = std::abs(seed) < 0x1p63 ? static_cast<std::int64_t>(seed) : 0;
    LuaSandbox::of(lua).rand48 = std::uint64_t{static_cast<std::uint32_t>(whole)} << 16 | 0x330E;
  }
  LuaSandbox::of(lua).random = Rng(std::isnan(seed) ? 0 : std::bit_cast<std::uint64_t>(seed));
  return 0;
}

// Lua's formats have one conversion. The sign of a NaN depends on the CPU, and the high bits of an
// address depend on the process.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
int format_portably(char* out, std::size_t room, const char* format, std::va_list arguments) {
  const std::string_view text(format);
  if (text == "%p") {
    const auto address = std::bit_cast<std::uintptr_t>(va_arg(arguments, void*));
    return std::snprintf(out, room, "0x%08x", static_cast<std::uint32_t>(address));
  }
  const bool is_real = text.starts_with('%') && std::string_view("eEfgG").contains(text.back()) &&
                       text.find_first_not_of("-+ #0123456789.", 1) == text.size() - 1;
  if (!is_real) return std::vsnprintf(out, room, format, arguments);
  const double value = va_arg(arguments, double);
  return std::snprintf(out, room, format, std::isnan(value) ? std::fabs(value) : value);
}
#pragma GCC diagnostic pop

}  // namespace

// The linker sends the interpreter's sprintf calls here (CMakeLists.txt).
extern "C" int lua_sprintf(char* out, int flag, std::size_t room, const char* format,
                           ...) asm("__wrap___sprintf_chk");
int lua_sprintf(char* out, int /*flag*/, std::size_t room, const char* format, ...) {
  std::va_list arguments;
  va_start(arguments, format);
  const int length = format_portably(out, room < INT32_MAX ? room : INT32_MAX, format, arguments);
  va_end(arguments);
  return length;
}

void open_math(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {{"acos", rounded<mpfr_acos>},
                                            {"asin", rounded<mpfr_asin>},
                                            {"atan", rounded<mpfr_atan>},
                                            {"atan2", rounded<mpfr_atan2, 2>},
                                            {"cos", rounded<mpfr_cos>},
                                            {"cosh", rounded<mpfr_cosh>},
                                            {"exp", rounded<mpfr_exp>},
                                            {"log", rounded<mpfr_log>},
                                            {"log10", rounded<mpfr_log10>},
                                            {"pow", rounded<mpfr_pow, 2>},
                                            {"sin", rounded<mpfr_sin>},
                                            {"sinh", rounded<mpfr_sinh>},
                                            {"tan", rounded<mpfr_tan>},
                                            {"tanh", rounded<mpfr_tanh>},
                                            {"random", draw_random},
                                            {"randomseed", seed_random},
                                            {}};
  static constexpr luaL_Reg kOperators[] = {
      {"__mod", split_operator<modulo, 1>}, {"__pow", split_operator<evaluate<mpfr_pow>, 2>}, {}};
  luaL_register(lua, "math", kFunctions);
  lua_pushboolean(lua, 1);
  luaL_newmetatable(lua, kOperand);
  luaL_register(lua, nullptr, kOperators);
  lua_pushboolean(lua, 0);
  lua_setfield(lua, -2, "__metatable");
  lua_setmetatable(lua, -2);
  lua_pushnumber(lua, -std::nan(""));
  CAPSTAN_ASSERT(check_text(lua, -1) == "nan");  // this build of Lua uses lua_sprintf()
}

}  // namespace capstan::net::script
