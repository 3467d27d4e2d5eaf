// The module struct of Redis: pack, unpack and size. Debian has no package of it, and string.pack
// of Lua 5.3 has other formats. The native layout is that of x86-64 on every CPU.
#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <optional>

#include "net/script/lua_sandbox.h"

namespace capstan::net::script {
namespace {

struct StructField {
  char type;
  std::size_t size, alignment;
  bool big_endian;

  bool is_text() const { return type == 'c' || type == 's'; }
  std::size_t padding_at(std::size_t offset) const {
    return (alignment - (offset & (alignment - 1))) & (alignment - 1);
  }
  // Of the byte at this offset in the field; 0 is the lowest.
  std::size_t significance(std::size_t at) const { return big_endian ? size - 1 - at : at; }
};

// Reads the first argument.
class StructFormat {
 public:
  explicit StructFormat(lua_State* lua) : lua_(lua), rest_(luaL_checkstring(lua, 1)) {
    LuaSandbox::of(lua).charge(8 + 8 * rest_.size());
  }

  std::optional<StructField> next() {
    while (!rest_.empty()) {
      const char type = rest_.front();
      rest_.remove_prefix(1);
      if (type == '<' || type == '>') {
        big_endian_ = type == '>';
      } else if (type == '!') {
        alignment_ = count_or(8);
        if (!std::has_single_bit(alignment_)) {
          luaL_error(lua_, "alignment %d is not a power of 2", static_cast<int>(alignment_));
        }
      } else if (type != ' ') {
        const std::size_t size = size_of(type);
        const std::size_t alignment =
            type == 'c' ? 1 : std::clamp<std::size_t>(size, 1, alignment_);
        return StructField{type, size, alignment, big_endian_};
      }
    }
    return std::nullopt;
  }

 private:
  std::size_t count_or(std::size_t absent) {
    const ByteView digits = rest_.substr(0, rest_.find_first_not_of("0123456789"));
    rest_.remove_prefix(digits.size());
    std::size_t count = 0;
    for (const char digit : digits) {
      count = 10 * count + static_cast<std::size_t>(digit - '0');
      if (count > INT32_MAX) luaL_error(lua_, "integral size overflow");
    }
    return digits.empty() ? absent : count;
  }

  std::size_t size_of(char type) {
    constexpr ByteView kFixedTypes = "sxbBhHflLTd";
    constexpr std::size_t kFixedSizes[] = {0, 1, 1, 1, 2, 2, 4, 8, 8, 8, 8};
    if (kFixedTypes.contains(type)) return kFixedSizes[kFixedTypes.find(type)];
    if (type == 'c') return count_or(1);
    if (type != 'i' && type != 'I') {
      luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", type));
    }
    const std::size_t size = count_or(4);
    if (size > 32) {
      luaL_error(lua_, "integral size %d is larger than limit of 32", static_cast<int>(size));
    }
    return size;
  }

  lua_State* lua_;
  ByteView rest_;
  std::size_t alignment_ = 1;
  bool big_endian_ = false;
};

// C leaves the sign of a NaN and an integer out of range to the CPU.
std::uint64_t bits_of_number(const StructField& field, double value) {
  if (std::isnan(value)) value = std::nan("");
  if (field.type == 'd') return std::bit_cast<std::uint64_t>(value);
  if (field.type == 'f') return std::bit_cast<std::uint32_t>(static_cast<float>(value));
  if (value >= 0) return value < 0x1p64 ? static_cast<std::uint64_t>(value) : 0;
  return static_cast<std::uint64_t>(value >= -0x1p63 ? static_cast<std::int64_t>(value)
                                                     : INT64_MIN);
}

double number_in(const StructField& field, ByteView bytes) {
  std::uint64_t bits = 0;
  for (std::size_t at = 0; at < field.size; ++at) {
    const std::size_t shift = 8 * field.significance(at);
    if (shift < 64) bits |= std::uint64_t{static_cast<std::uint8_t>(bytes[at])} << shift;
  }
  if (field.type == 'd') return std::bit_cast<double>(bits);
  if (field.type == 'f') {
    return static_cast<double>(std::bit_cast<float>(static_cast<std::uint32_t>(bits)));
  }
  if (field.type < 'a') return static_cast<double>(bits);
  const std::size_t unused = 64 - 8 * std::clamp<std::size_t>(field.size, 1, 8);
  return static_cast<double>(static_cast<std::int64_t>(bits << unused) >> unused);
}

int pack_struct(lua_State* lua) {
  StructFormat format(lua);
  lua_pushnil(lua);  // a missing argument must not be read from the buffer's part of the stack
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  std::size_t offset = 0;
  const auto append = [&](ByteView bytes) {
    LuaSandbox::of(lua).charge(1 + bytes.size() / 4);
    luaL_addlstring(&out, bytes.data(), bytes.size());
    offset += bytes.size();
  };
  constexpr ByteView kZero("\0", 1);
  for (int argument = 2; const auto field = format.next();) {
    for (std::size_t left = field->padding_at(offset); left > 0; --left) append(kZero);
    if (field->is_text()) {
      const ByteView text = check_text(lua, argument++);
      luaL_argcheck(lua, text.size() >= field->size, argument, "string too short");
      append(field->size > 0 ? text.substr(0, field->size) : text);
      if (field->type == 's') append(kZero);
      continue;
    }
    const std::uint64_t bits =
        field->type == 'x' ? 0 : bits_of_number(*field, luaL_checknumber(lua, argument++));
    for (std::size_t at = 0; at < field->size; ++at) {
      const std::size_t shift = 8 * field->significance(at);
      const auto byte = static_cast<char>(shift < 64 ? bits >> shift : 0);
      append({&byte, 1});
    }
  }
  luaL_pushresult(&out);
  return 1;
}

// The size of `c0` is the preceding result, which it replaces.
std::size_t pop_text_size(lua_State* lua) {
  if (lua_gettop(lua) == 2 || lua_isnumber(lua, -1) == 0) {
    luaL_error(lua, "format 'c0' needs a previous size");
  }
  const auto size = static_cast<std::size_t>(check_small_integer(lua, -1));
  lua_pop(lua, 1);
  return size;
}

int unpack_struct(lua_State* lua) {
  StructFormat format(lua);
  const ByteView data = check_text(lua, 2);
  const int start = check_small_integer(lua, 3, 1);
  luaL_argcheck(lua, start > 0, 3, "offset must be 1 or greater");
  lua_settop(lua, 2);
  auto offset = static_cast<std::size_t>(start - 1);
  while (auto field = format.next()) {
    luaL_checkstack(lua, 2, "too many results");
    offset += field->padding_at(offset);
    if (field->type == 'c' && field->size == 0) field->size = pop_text_size(lua);
    luaL_argcheck(lua, offset <= data.size() && field->size <= data.size() - offset, 2,
                  "data string too short");
    const ByteView rest = data.substr(offset);
    if (field->type == 's') {
      field->size = rest.find('\0');
      LuaSandbox::of(lua).charge(std::min(field->size, rest.size()) / 32);
      if (field->size == ByteView::npos) return luaL_error(lua, "unfinished string in data");
      ++offset;
    }
    if (field->is_text()) {
      LuaSandbox::of(lua).push_text(rest.substr(0, field->size));
    } else if (field->type != 'x') {
      const double value = number_in(*field, rest);
      lua_pushnumber(lua, std::isnan(value) ? std::nan("") : value);
    }
    offset += field->size;
  }
  lua_pushnumber(lua, static_cast<double>(offset + 1));
  return lua_gettop(lua) - 2;
}

int measure_struct(lua_State* lua) {
  std::size_t size = 0;
  for (StructFormat format(lua); const auto field = format.next();) {
    luaL_argcheck(lua, field->type != 's', 1, "option 's' has no fixed size");
    luaL_argcheck(lua, field->type != 'c' || field->size > 0, 1, "option 'c0' has no fixed size");
    size += field->padding_at(size) + field->size;
  }
  lua_pushnumber(lua, static_cast<double>(size));
  return 1;
}

}  // namespace

void open_struct(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {
      {"pack", pack_struct}, {"unpack", unpack_struct}, {"size", measure_struct}, {}};
  luaL_register(lua, "struct", kFunctions);
}

}  // namespace capstan::net::script
