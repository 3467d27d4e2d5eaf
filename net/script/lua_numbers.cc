// The conversions from text to numbers whose results depend on the version of the C library.
//
// strtoul() accepts the prefix 0b from glibc 2.38. strtod() can round a subnormal number in the
// wrong direction before glibc 2.41.
#include <mpfr.h>

#include <algorithm>
#include <cfloat>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <system_error>

#include "net/script/lua_sandbox.h"

namespace capstan::net::script {
namespace {

// Follows strtoul() of C17.
std::optional<std::uint64_t> parse_unsigned(ByteView text, int base) {
  constexpr ByteView kSpace = " \t\n\v\f\r";
  text.remove_prefix(std::min(text.find_first_not_of(kSpace), text.size()));
  text = text.substr(0, text.find_last_not_of(kSpace) + 1);
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  if (base == 16 && (text.starts_with("0x") || text.starts_with("0X"))) text.remove_prefix(2);
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value, base);
  if (error == std::errc::invalid_argument || end != text.end()) return std::nullopt;
  if (error == std::errc::result_out_of_range) return UINT64_MAX;
  return is_negative ? 0 - value : value;
}

// An inexact value gets an extra last bit, so that the second rounding sees no false tie.
double parse_correctly_rounded(const std::string& number) {
  MPFR_DECL_INIT(truncated, 64);
  MPFR_DECL_INIT(marked, 65);
  const int direction = mpfr_strtofr(truncated, number.c_str(), nullptr, 0, MPFR_RNDZ);
  mpfr_set(marked, truncated, MPFR_RNDZ);
  if (direction < 0) mpfr_nextabove(marked);
  if (direction > 0) mpfr_nextbelow(marked);
  return mpfr_get_d(marked, MPFR_RNDN);
}

}  // namespace

int convert_to_number(lua_State* lua) {
  const int base = check_small_integer(lua, 2, 10);
  if (base == 10) {
    luaL_checkany(lua, 1);
    lua_isnumber(lua, 1) != 0 ? lua_pushnumber(lua, lua_tonumber(lua, 1)) : lua_pushnil(lua);
    return 1;
  }
  const char* const text = luaL_checkstring(lua, 1);
  luaL_argcheck(lua, base >= 2 && base <= 36, 2, "base out of range");
  const std::optional<std::uint64_t> value = parse_unsigned(text, base);
  value ? lua_pushnumber(lua, static_cast<double>(*value)) : lua_pushnil(lua);
  return 1;
}

// The linker sends the calls of the interpreter and of cjson here (CMakeLists.txt).
extern "C" {
double real_strtod(const char* text, char** end) asm("__real_strtod");
double portable_strtod(const char* text, char** end) asm("__wrap_strtod");
}

double portable_strtod(const char* text, char** end) {
  char* last = nullptr;
  const double value = real_strtod(text, &last);
  if (end != nullptr) *end = last;
  // "0" is common, and no shorter text than "1e-308" is subnormal.
  const bool is_tiny = std::abs(value) <= DBL_MIN && last - text >= 6;
  LuaSandbox* const sandbox = is_tiny ? LuaSandbox::owner_of(text) : nullptr;
  if (sandbox == nullptr || !sandbox->version_5()) return value;
  return parse_correctly_rounded(std::string(text, static_cast<std::size_t>(last - text)));
}

}  // namespace capstan::net::script
