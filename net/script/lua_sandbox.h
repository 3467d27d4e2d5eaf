// A Lua 5.1 interpreter that runs one script at a time, deterministically and within limits.
//
// Each run starts from a memory image that was taken after the script's compilation. It therefore
// sees nothing of an earlier run, and a cached script behaves exactly like a new one.
// The image omits the math and codec libraries if the source cannot reach them.
//
// Invariants:
// - A run depends only on the source and on the values that the caller passes in. The charges, the
//   limits and the libraries decide results, so they are part of the Raft log format.
// - Without version_4(), a run equals that of release 0.3.0, down to its addresses.
// - Once stopped() is set, no Lua code can catch the error.
// - A long run calls SlicedTask::count_work(), so it never holds the event loop.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <lua.hpp>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "core/util/random.h"
#include "net/script/lua_arena.h"
#include "net/script/lua_source.h"

namespace capstan::net::script {

class RedisCalls;

class LuaSandbox {
 public:
  struct Return {
    void operator()(LuaSandbox* sandbox) const;
  };
  // The Raft group cannot refuse a committed script, so one sandbox of a thread is kept for it.
  enum class User : bool { kRaftGroup, kOther };
  // By the cluster version of the request.
  enum class Rules : std::uint8_t { kVersion3, kVersion4, kVersion5 };
  // Creates that sandbox. Returns false if the process has no memory for it.
  static bool reserve();
  // Takes an idle sandbox of this thread. Several groups can each have a suspended script.
  // Null: none is idle, and the process has no memory for another.
  static std::unique_ptr<LuaSandbox, Return> borrow(User user);
  static LuaSandbox& of(lua_State* lua);
  // The borrowed sandbox that owns this memory, or null.
  static LuaSandbox* owner_of(const void* address);
  // The sandbox whose running script owns this memory, or null.
  static LuaSandbox* running_at(const void* address);

  // Starts a run, with the script as the only value on the stack. The error is the compiler's.
  // `owner` keeps `source` unchanged. Its later runs then need not read the source.
  std::expected<lua_State*, CompileError> load(ByteView source, Rules rules,
                                               const std::shared_ptr<const void>& owner = {});
  bool version_4() const { return rules_ >= Rules::kVersion4; }
  bool version_5() const { return rules_ >= Rules::kVersion5; }
  // lua_pcall() with a handler that notes error_line(). Returns false after an error.
  bool protected_call(int arguments, int results);
  int error_line() const { return run_.error_line; }

  // Continues the count of the request's earlier scripts.
  void limit_steps(std::uint64_t used, std::uint64_t most);
  std::uint64_t steps() const { return run_.steps; }
  // One step is about one instruction. This raises a Lua error at a limit.
  void charge(std::uint64_t steps);
  // For callers that cannot fail. The next instruction raises the error.
  void charge_later(std::uint64_t steps);
  void charge_string(std::size_t bytes, std::size_t chain_length);
  // Raises an error that ends the run. `refusal` is a constant.
  int stop(const char* refusal);
  bool stopped() const { return run_.stopped != nullptr; }
  std::string refusal() const;
  std::size_t work_units() const { return run_.units; }
  void push_text(ByteView text);
  // Lets a C module finish, because it would leak its own memory if an allocation failed.
  void allow_overdraft(bool allowed) { run_.overdraft = allowed; }

  Rng random{0};                        // for math.random
  std::optional<std::uint64_t> rand48;  // replaces it after math.randomseed
  RedisCalls* redis = nullptr;          // of the current run

 private:
  struct Run {
    std::uint64_t steps = 0, steps_max = UINT32_MAX, unpaced = 0;
    std::size_t units = 0, longest_chain = 0, largest_block = 0;
    const char* stopped = nullptr;
    int error_line = 0;
    bool overdraft = false;
  };
  struct Compiled {
    std::string source;
    LuaArena::Image image;
    Rules rules;
    Run run;
    std::weak_ptr<const void> owner = {};  // of a copy of the source
  };

  explicit LuaSandbox(char* memory);
  static std::unique_ptr<LuaSandbox> create();
  const LuaArena::Image& library_image(bool with_math_and_codecs);
  static void* allocate(void* self, void* block, std::size_t before, std::size_t after);
  static void count_instructions(lua_State* lua, lua_Debug* frame);
  static int note_error(lua_State* lua);
  void set_largest_block(std::size_t bytes);
  std::uint64_t worst_instruction() const;
  void set_hook();
  std::expected<Compiled, CompileError> compile(ByteView source);

  LuaSandbox* next_borrowed_ = nullptr;  // of this thread
  LuaArena arena_;
  Run run_;
  lua_State* lua_ = nullptr;
  bool is_reserved_ = false;
  Rules rules_ = Rules::kVersion3;
  LuaArena::Image blank_image_;
  std::array<LuaArena::Image, 4> library_images_;      // without a script; built on demand
  std::unordered_map<std::uint64_t, Compiled> cache_;  // by the hash of the source
  std::size_t cached_bytes_ = 0;
  std::array<std::uint64_t, 61> likely_hashes_{};  // of a source, by its size
};

// Like luaL_checklstring().
ByteView check_text(lua_State* lua, int index);
// An argument that C converts to an int. Outside its range, that conversion depends on the CPU.
int check_small_integer(lua_State* lua, int index, int absent = 0);
// False if the table of a running script has only an array part, and thus no string key.
bool has_hash_part(lua_State* lua, int index);
// For an error handler: whether the error is an overflow of the Lua stack or the C stack.
bool exceeds_call_depth(lua_State* lua);

// Interns a string by a hash of all its bytes, and adds the work to `steps` (lua_strings.cc).
void* intern_fully_hashed(lua_State* lua, ByteView text, std::uint64_t& steps);
// Grows the string table until it has room for so many more strings.
void reserve_strings(lua_State* lua, std::size_t count);

// Replaces tonumber() (lua_numbers.cc).
int convert_to_number(lua_State* lua);

// Each adds to the globals.
void open_standard_library(lua_State* lua, bool with_math);  // lua_library.cc
void open_math(lua_State* lua);                              // lua_math.cc
void open_patterns(lua_State* lua);                          // lua_patterns.cc
void open_codecs(lua_State* lua);                            // lua_codecs.cc
void open_struct(lua_State* lua);                            // lua_struct.cc
void open_redis(lua_State* lua);                             // redis_table.cc

}  // namespace capstan::net::script
