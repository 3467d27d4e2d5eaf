// Charges the instructions whose work grows with a string, a table or an argument list. The linker
// sends these internal calls of the interpreter here (CMakeLists.txt).
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "net/script/lua_sandbox.h"

namespace capstan::net::script {

// The parts of Lua's private objects that the charges read.
static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5" && sizeof(void*) == 8);
constexpr std::size_t kValueBytes = 16, kNodeBytes = 40;
struct StateLayout {
  std::array<char, 16> header;
  const char* stack_top;
  std::array<const void*, 8> other_pointers;
  int stack_size, call_slots;
  std::uint16_t c_calls;
};
struct TableLayout {
  std::array<char, 11> header;
  std::uint8_t nodes_log2;
  std::uintptr_t metatable, array, nodes, free_node, gray_link;
  std::uint32_t array_size;

  std::size_t node_count() const { return std::size_t{1} << nodes_log2; }
  // In the order of a traversal. It is 0 for a value outside the table.
  std::size_t position_of(const void* value) const {
    const auto address = reinterpret_cast<std::uintptr_t>(value);
    const std::size_t index = (address - array) / kValueBytes,
                      node = (address - nodes) / kNodeBytes;
    if (index < array_size) return index;
    return node < node_count() ? array_size + node : 0;
  }
};

extern "C" {
const void* find_value(TableLayout* table, const void* key) asm("_Z8luaH_getP5TablePK10lua_TValue");
int real_next(lua_State* lua, TableLayout* table,
              void* key) asm("__real__Z9luaH_nextP9lua_StateP5TableP10lua_TValue");
int charged_next(lua_State* lua, TableLayout* table,
                 void* key) asm("__wrap__Z9luaH_nextP9lua_StateP5TableP10lua_TValue");
int real_call(lua_State* lua, char* function,
              int results) asm("__real__Z12luaD_precallP9lua_StateP10lua_TValuei");
int charged_call(lua_State* lua, char* function,
                 int results) asm("__wrap__Z12luaD_precallP9lua_StateP10lua_TValuei");
int real_collate(const char* left, const char* right) asm("__real_strcoll");
int charged_collate(const char* left, const char* right) asm("__wrap_strcoll");
int real_to_number(const char* text, double* out) asm("__real__Z10luaO_str2dPKcPd");
int charged_to_number(const char* text, double* out) asm("__wrap__Z10luaO_str2dPKcPd");
void* real_intern(lua_State* lua, const char* text,
                  std::size_t size) asm("__real__Z12luaS_newlstrP9lua_StatePKcm");
void* charged_intern(lua_State* lua, const char* text,
                     std::size_t size) asm("__wrap__Z12luaS_newlstrP9lua_StatePKcm");
}

// All other tables share one static node, which lies outside the arena.
bool has_hash_part(lua_State* lua, int index) {
  const auto* table = static_cast<const TableLayout*>(lua_topointer(lua, index));
  return LuaSandbox::running_at(std::bit_cast<const void*>(table->nodes)) != nullptr;
}

// Lua passes both limits only to run the error handler.
bool exceeds_call_depth(lua_State* lua) {
  const auto* state = reinterpret_cast<const StateLayout*>(lua);
  return state->call_slots > LUAI_MAXCALLS || state->c_calls > LUAI_MAXCCALLS;
}

// A traversal skips the empty slots of a table one by one.
int charged_next(lua_State* lua, TableLayout* table, void* key) {
  LuaSandbox* const sandbox = LuaSandbox::running_at(lua);
  if (sandbox == nullptr) return real_next(lua, table, key);
  const std::size_t from = table->position_of(find_value(table, key));
  const int found = real_next(lua, table, key);
  const std::size_t to = found != 0 ? table->position_of(find_value(table, key))
                                    : table->array_size + table->node_count();
  sandbox->charge_later(4 + (to > from ? to - from : 0) / 8);
  return found;
}

// `...` passes any number of arguments in one instruction.
int charged_call(lua_State* lua, char* function, int results) {
  const char* const top = reinterpret_cast<const StateLayout*>(lua)->stack_top;
  const std::size_t values = static_cast<std::size_t>(top - function) / kValueBytes;
  LuaSandbox* const sandbox = values > 8 ? LuaSandbox::running_at(lua) : nullptr;
  if (sandbox != nullptr) sandbox->charge_later(values / 4);
  return real_call(lua, function, results);
}

// Lua calls it once for each part between two zero bytes.
int charged_collate(const char* left, const char* right) {
  LuaSandbox* const sandbox = LuaSandbox::running_at(left);
  if (sandbox == nullptr) return real_collate(left, right);
  sandbox->charge_later(4 + std::strlen(left) / 32);
  return std::strcmp(left, right);
}

int charged_to_number(const char* text, double* out) {
  if (LuaSandbox* sandbox = LuaSandbox::running_at(text))
    sandbox->charge_later(8 + std::strlen(text));
  return real_to_number(text, out);
}

// Before cluster version 4, similar long strings can form a long hash chain. The first word of a
// string object links that chain, and a new string is its head.
void* charged_intern(lua_State* lua, const char* text, std::size_t size) {
  constexpr std::size_t kFullyHashedMax = 31;
  LuaSandbox* const sandbox = LuaSandbox::owner_of(lua);
  const bool is_running = sandbox != nullptr && sandbox->redis != nullptr;
  if (sandbox != nullptr && sandbox->version_4() && size > kFullyHashedMax) {
    std::uint64_t steps = 0;
    void* const string = intern_fully_hashed(lua, {text, size}, steps);
    if (is_running) sandbox->charge_later(steps);
    return string;
  }
  if (!is_running) return real_intern(lua, text, size);
  void* const string = real_intern(lua, text, size);
  if (size <= kFullyHashedMax) {
    sandbox->charge_later(24);  // the text can be a formatted number
    return string;
  }
  std::size_t chain_length = 0;
  for (void* each = string; each != nullptr; each = *static_cast<void**>(each)) ++chain_length;
  sandbox->charge_string(size, chain_length);
  return string;
}

}  // namespace capstan::net::script
