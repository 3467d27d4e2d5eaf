// Adds long strings to the string table of Lua 5.1.5.
//
// The library hashes at most 32 bytes of a string, so jobs from one template all collide. From
// cluster version 4, every string that it would hash partly comes here instead (lua_charges.cc).
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <new>
#include <ranges>

#include "core/util/hash.h"
#include "net/script/lua_sandbox.h"

namespace capstan::net::script {

extern "C" {
void* allocate_object(lua_State* lua, void* block, std::size_t before,
                      std::size_t after) asm("_Z13luaM_realloc_P9lua_StatePvmm");
void resize_string_table(lua_State* lua, int chains) asm("_Z11luaS_resizeP9lua_Statei");
}

namespace {

// The parts of Lua's private objects that hold the strings.
static_assert(ByteView(LUA_RELEASE) == "Lua 5.1.5" && sizeof(void*) == 8);
struct StringLayout {
  StringLayout* next;
  std::uint8_t type, color, keyword;
  std::uint32_t hash;
  std::size_t size;

  char* bytes() { return reinterpret_cast<char*>(this + 1); }
};
struct GlobalLayout {
  StringLayout** chains;
  std::uint32_t strings, chain_count;
  std::array<char, 16> allocator;
  std::uint8_t current_white;
};
struct ThreadLayout {
  std::array<char, 32> header;
  GlobalLayout* global;
};
constexpr unsigned kBothWhites = 3;

// A string of the size of a table key has the hash of Redis 7.0, so that tables have its order.
std::uint32_t hash_of_all_bytes(ByteView text) {
  constexpr std::size_t kTableKeyBytesMax = 128;
  if (text.size() > kTableKeyBytesMax) return static_cast<std::uint32_t>(xxh3(text));
  auto hash = static_cast<std::uint32_t>(text.size());
  for (const char byte : std::views::reverse(text)) {
    hash ^= hash * 32 + hash / 4 + static_cast<std::uint8_t>(byte);
  }
  return hash;
}

}  // namespace

void reserve_strings(lua_State* lua, std::size_t count) {
  const GlobalLayout& global = *reinterpret_cast<ThreadLayout*>(lua)->global;
  const std::size_t chains = std::bit_ceil(global.strings + count);
  if (chains > global.chain_count) resize_string_table(lua, static_cast<int>(chains));
}

void* intern_fully_hashed(lua_State* lua, ByteView text, std::uint64_t& steps) {
  GlobalLayout& global = *reinterpret_cast<ThreadLayout*>(lua)->global;
  const std::uint32_t hash = hash_of_all_bytes(text);
  const auto white = static_cast<std::uint8_t>(global.current_white & kBothWhites);
  StringLayout*& chain = global.chains[hash & (global.chain_count - 1)];
  steps += 8 + text.size() / 32;
  for (StringLayout* known = chain; known != nullptr; known = known->next, ++steps) {
    if (known->hash != hash) continue;
    steps += text.size() / 32;
    if (ByteView(known->bytes(), known->size) != text) continue;
    // The other white marks garbage that the collector has not freed yet.
    if ((known->color & (white ^ kBothWhites)) != 0) known->color ^= kBothWhites;
    return known;
  }
  void* const block = allocate_object(lua, nullptr, 0, sizeof(StringLayout) + text.size() + 1);
  auto* const added = new (block) StringLayout{chain, LUA_TSTRING, white, 0, hash, text.size()};
  added->bytes()[text.copy(added->bytes(), text.size())] = '\0';
  chain = added;
  if (++global.strings > global.chain_count) {
    resize_string_table(lua, static_cast<int>(2 * global.chain_count));
  }
  return added;
}

}  // namespace capstan::net::script
