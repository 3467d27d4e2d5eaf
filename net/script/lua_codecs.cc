// The modules cjson, cmsgpack and bit. Debian has no cmsgpack, so msgpack-cxx provides its format.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <msgpack/null_visitor.hpp>
#include <msgpack/pack.hpp>
#include <msgpack/unpack.hpp>
#include <string>
#include <utility>

#include "net/script/lua_sandbox.h"

extern "C" int luaopen_cjson(lua_State* lua);
extern "C" int luaopen_bit(lua_State* lua);

namespace capstan::net::script {
namespace {

// cjson cannot be interrupted, and decoded tables need up to 64 bytes for each byte of text.
constexpr std::size_t kEncodedBytesMax = std::size_t{2} << 20;
constexpr int kNestingMax = 1000;
constexpr const char* kTooMuchData =
    "refused: the script encodes or decodes more than the limit of 2 MiB at once. Not applied.";

// Of the pair on top. cjson converts an index to an int, which then depends on the CPU.
bool has_huge_index(lua_State* lua) {
  return lua_type(lua, -2) == LUA_TNUMBER && lua_tonumber(lua, -2) > INT32_MAX;
}

// Replaces the value on top by a copy in which one huge index of each table is a string. cjson then
// encodes that table as an object, as it does in Redis.
void spell_huge_indexes(lua_State* lua) {
  if (!lua_istable(lua, -1)) return;
  luaL_checkstack(lua, 6, "nesting");
  const int original = lua_gettop(lua);
  lua_newtable(lua);
  bool is_object = false;
  for (lua_pushnil(lua); lua_next(lua, original) != 0;) {
    const bool spells = has_huge_index(lua) && !std::exchange(is_object, true);
    spell_huge_indexes(lua);
    lua_pushvalue(lua, -2);
    if (spells) lua_tostring(lua, -1);
    lua_insert(lua, -2);
    lua_rawset(lua, original + 1);
  }
  lua_replace(lua, original);
}

// Adds the approximate size of the value on top. Shared tables count each time. Returns whether
// some table has a huge index.
bool measure_json(lua_State* lua, int depth, std::size_t& bytes) {
  const std::size_t text = lua_type(lua, -1) == LUA_TSTRING ? lua_objlen(lua, -1) : 0;
  LuaSandbox::of(lua).charge(32 + text / 4);
  bytes += 4 + text;
  if (bytes > kEncodedBytesMax) LuaSandbox::of(lua).stop(kTooMuchData);
  if (!lua_istable(lua, -1)) return false;
  bool found = false;
  if (depth > kNestingMax) luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
  luaL_checkstack(lua, 4, "nesting");
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    if (lua_type(lua, -2) == LUA_TSTRING) bytes += lua_objlen(lua, -2);
    found |= has_huge_index(lua);
    if (found && !LuaSandbox::of(lua).version_4()) {
      luaL_error(lua, "Cannot serialise table: excessively sparse array");
    }
    found |= measure_json(lua, depth + 1, bytes);
  }
  return found;
}

template <bool kEncodes>
int call_cjson(lua_State* lua) {
  LuaSandbox& sandbox = LuaSandbox::of(lua);
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  std::size_t bytes = kEncodes ? 0 : check_text(lua, 1).size();
  if (kEncodes && measure_json(lua, 1, bytes)) spell_huge_indexes(lua);
  if (bytes > kEncodedBytesMax) return sandbox.stop(kTooMuchData);
  sandbox.charge(32 + bytes);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  sandbox.allow_overdraft(true);
  lua_call(lua, 1, 1);
  sandbox.allow_overdraft(false);
  if (kEncodes) sandbox.push_text(check_text(lua, 1));
  sandbox.charge(0);
  return 1;
}

class Packer {
 public:
  explicit Packer(lua_State* lua) : lua_(lua) {}

  void write(const char* bytes, std::size_t size) {
    LuaSandbox::of(lua_).charge(8 + size / 32);
    if (out_.size() + size > kEncodedBytesMax) LuaSandbox::of(lua_).stop(kTooMuchData);
    out_.append(bytes, size);
  }
  ByteView bytes() const { return out_; }

  // As in Redis, a table at depth 16 and a value of another type become nil.
  void pack(int index, int depth) {
    const int type = lua_type(lua_, index);
    if (type == LUA_TSTRING) {
      const auto size = static_cast<std::uint32_t>(lua_objlen(lua_, index));
      format_.pack_str(size).pack_str_body(lua_tostring(lua_, index), size);
    } else if (type == LUA_TNUMBER) {
      pack_number(lua_tonumber(lua_, index));
    } else if (type == LUA_TBOOLEAN) {
      lua_toboolean(lua_, index) != 0 ? format_.pack_true() : format_.pack_false();
    } else if (type == LUA_TTABLE && depth < 16) {
      pack_table(index, depth + 1);
    } else {
      format_.pack_nil();
    }
  }

 private:
  // The library's versions disagree about whole numbers above 2^63, so they do not reach it.
  void pack_number(double value) {
    const bool is_whole = value == std::floor(value);
    if (is_whole && value >= -0x1p63 && value < 0x1p63) {
      format_.pack_int64(static_cast<std::int64_t>(value));
    } else if (value > 0 && is_whole && value <= 0x1p64) {
      format_.pack_uint64(value < 0x1p64 ? static_cast<std::uint64_t>(value) : UINT64_MAX);
    } else if (static_cast<double>(static_cast<float>(value)) == value) {
      format_.pack_float(static_cast<float>(value));
    } else {
      format_.pack_double(std::isnan(value) ? std::nan("") : value);
    }
  }

  void pack_table(int index, int depth) {
    luaL_checkstack(lua_, 4, "nesting");
    const int top = lua_gettop(lua_);
    std::uint32_t count = 0;
    double highest = 0;
    for (lua_pushnil(lua_); lua_next(lua_, index) != 0; lua_pop(lua_, 1), ++count) {
      const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      highest = key >= 1 && key == std::floor(key) ? std::max(highest, key) : HUGE_VAL;
    }
    if (highest == count) {
      format_.pack_array(count);
      for (int i = 1; i <= highest; ++i, lua_pop(lua_, 1)) {
        lua_rawgeti(lua_, index, i);
        pack(top + 1, depth);
      }
      return;
    }
    format_.pack_map(count);
    for (lua_pushnil(lua_); lua_next(lua_, index) != 0; lua_pop(lua_, 1)) {
      pack(top + 1, depth);
      pack(top + 2, depth);
    }
  }

  lua_State* lua_;
  std::string out_;
  msgpack::packer<Packer> format_{*this};
};

int pack_values(lua_State* lua) {
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
  Packer packer(lua);
  for (int i = 1; i <= count; ++i) packer.pack(i, 0);
  LuaSandbox::of(lua).push_text(packer.bytes());
  return 1;
}

// Pushes one value. While an array is open, its next index lies above it on the stack.
class Unpacker : public msgpack::null_visitor {
 public:
  explicit Unpacker(lua_State* lua) : lua_(lua) {}

  bool visit_nil() { return apply(lua_pushnil); }
  bool visit_boolean(bool value) { return apply(lua_pushboolean, value ? 1 : 0); }
  bool visit_positive_integer(std::uint64_t value) {
    return visit_float64(static_cast<double>(value));
  }
  bool visit_negative_integer(std::int64_t value) {
    return visit_float64(static_cast<double>(value));
  }
  bool visit_float32(float value) { return visit_float64(static_cast<double>(value)); }
  bool visit_float64(double value) {
    return apply(lua_pushnumber, std::isnan(value) ? std::nan("") : value);
  }
  bool visit_str(const char* text, std::uint32_t size) {
    return apply(lua_pushlstring, size > 0 ? text : "", size);
  }
  bool visit_bin(const char* bytes, std::uint32_t size) { return visit_str(bytes, size); }
  static bool visit_ext(const char* /*bytes*/, std::uint32_t /*size*/) { return false; }
  bool start_map(std::uint32_t /*pairs*/) { return apply(lua_createtable, 0, 0); }
  bool end_map_value() { return apply(lua_rawset, -3); }
  bool start_array(std::uint32_t /*items*/) { return start_map(0) && visit_float64(1); }
  bool end_array_item() {
    const double index = lua_tonumber(lua_, -2);
    return apply(lua_rawset, -3) && visit_float64(index + 1);
  }
  bool end_array() { return apply(lua_settop, -2); }
  void insufficient_bytes(std::size_t /*parsed*/, std::size_t /*error*/) {
    luaL_error(lua_, "Missing bytes in input.");
  }

 private:
  bool apply(auto function, auto... arguments) {
    luaL_checkstack(lua_, 3, "too many values");
    LuaSandbox::of(lua_).charge(4);
    function(lua_, arguments...);
    return true;
  }

  lua_State* lua_;
};

// Returns the offset behind the values.
std::size_t unpack_from(lua_State* lua, ByteView bytes, std::size_t offset, int limit) {
  for (; offset < bytes.size() && limit > 0; --limit) {
    Unpacker unpacker(lua);
    if (!msgpack::parse(bytes.data(), bytes.size(), offset, unpacker)) {
      luaL_error(lua, "Bad data format in input.");
    }
  }
  return offset;
}

int unpack_all(lua_State* lua) {
  lua_settop(lua, 1);
  unpack_from(lua, check_text(lua, 1), 0, INT32_MAX);
  return lua_gettop(lua) - 1;
}

// unpack_one and unpack_limit also return the next offset, or -1 at the end.
template <bool kHasLimit>
int unpack_some(lua_State* lua) {
  const ByteView bytes = check_text(lua, 1);
  const int limit = kHasLimit ? check_small_integer(lua, 2) : 1;
  const int offset = check_small_integer(lua, kHasLimit ? 3 : 2);
  if (limit < 0 || offset < 0 || offset > std::ssize(bytes)) {
    return luaL_error(lua, "Invalid request to unpack with offset of %d.", offset);
  }
  lua_settop(lua, 1);
  const std::size_t end = unpack_from(lua, bytes, static_cast<std::size_t>(offset), limit);
  lua_pushnumber(lua, end == bytes.size() ? -1 : static_cast<double>(end));
  lua_replace(lua, 1);
  return lua_gettop(lua);
}

// The module negates the width, which overflows for -2^31.
int bit_tohex(lua_State* lua) {
  const int width = std::clamp(check_small_integer(lua, 2, 8), -8, 8);
  lua_settop(lua, 1);
  lua_pushinteger(lua, width);
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

void wrap_function(lua_State* lua, int from, int to, const char* name, lua_CFunction wrapper) {
  lua_getfield(lua, from, name);
  lua_pushcclosure(lua, wrapper, 1);
  lua_setfield(lua, to, name);
}

}  // namespace

void open_codecs(lua_State* lua) {
  for (const lua_CFunction open : {luaopen_cjson, luaopen_bit}) {
    lua_pushcfunction(lua, open);
    lua_call(lua, 0, 1);
  }
  wrap_function(lua, 2, 2, "tohex", bit_tohex);
  // A buffer outside the arena would be shared by all images.
  lua_getfield(lua, 1, "encode_keep_buffer");
  lua_pushboolean(lua, 0);
  lua_call(lua, 1, 0);
  lua_newtable(lua);
  wrap_function(lua, 1, 3, "encode", call_cjson<true>);
  wrap_function(lua, 1, 3, "decode", call_cjson<false>);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, 3, "null");
  lua_setglobal(lua, "cjson");
  static constexpr luaL_Reg kMessagePack[] = {{"pack", pack_values},
                                              {"unpack", unpack_all},
                                              {"unpack_one", unpack_some<false>},
                                              {"unpack_limit", unpack_some<true>},
                                              {}};
  luaL_register(lua, "cmsgpack", kMessagePack);
}

}  // namespace capstan::net::script
