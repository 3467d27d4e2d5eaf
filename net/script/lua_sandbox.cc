#include "net/script/lua_sandbox.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "core/util/hash.h"
#include "core/util/sliced_task.h"
#include "net/script/lua_source.h"

namespace capstan::net::script {
namespace {

constexpr std::uint64_t kStepsMax = 100'000'000, kStepsPerUnit = 32, kHookInterval = 1000;
constexpr std::size_t kMemoryMax = std::size_t{64} << 20, kCacheBytesMax = std::size_t{16} << 20;
constexpr std::size_t kKiB = 1024;
constexpr const char* kTooLong =
    "refused: the script exceeds the limit of 100000000 instructions. Not applied. Library calls "
    "and string operations count by their work, and each instruction counts once more per MiB of "
    "the largest table or string.";
constexpr const char* kTooLarge =
    "refused: the script exceeds the memory limit of 64 MiB. Not applied.";
constexpr const char* kTooDeep = "refused: the script exceeds the call depth limit. Not applied.";

constinit thread_local LuaSandbox* first_borrowed = nullptr;

std::vector<std::unique_ptr<LuaSandbox>>& idle_sandboxes() {
  thread_local std::vector<std::unique_ptr<LuaSandbox>> idle;
  return idle;
}

int refuse_global(lua_State* lua) {
  if (lua_gettop(lua) == 3) return luaL_error(lua, "Attempt to modify a readonly table");
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                    luaL_checkstring(lua, 2));
}

// A script reaches a global only by its name or through _G. The two operators use a metatable.
bool may_use_math_or_codecs(ByteView source) {
  constexpr ByteView kWords[] = {"_G",           "bit",  "cjson", "cmsgpack",
                                 "getmetatable", "math", "%",     "^"};
  return std::ranges::any_of(kWords, [&](ByteView word) { return source.contains(word); });
}

template <bool kHasMathAndCodecs>
int open_libraries(lua_State* lua) {
  open_standard_library(lua, kHasMathAndCodecs);
  lua_settop(lua, 0);
  for (const auto open : {open_math, open_patterns, open_codecs, open_redis}) {
    if (kHasMathAndCodecs || (open != open_math && open != open_codecs)) open(lua);
    lua_settop(lua, 0);
  }
  for (const char* name : {"KEYS", "ARGV"}) {
    lua_newtable(lua);
    lua_setglobal(lua, name);
  }
  // Most runs need these strings, so the image keeps them.
  for (const char* name : {"OK", "ok", "err", "double", "map", "set"}) {
    lua_pushboolean(lua, 1);
    lua_setfield(lua, LUA_REGISTRYINDEX, name);
  }
  lua_newtable(lua);
  for (const char* event : {"__index", "__newindex"}) {
    lua_pushcfunction(lua, refuse_global);
    lua_setfield(lua, -2, event);
  }
  lua_setmetatable(lua, LUA_GLOBALSINDEX);
  return 0;
}

}  // namespace

LuaSandbox::LuaSandbox() {
  lua_State* const lua = lua_newstate(allocate, this);  // allocate() reads lua_ meanwhile
  lua_ = lua;
  const auto image_with = [this, blank = arena_.image()](lua_CFunction open) {
    arena_.restore(blank);
    const int status = lua_cpcall(lua_, open, nullptr);
    CAPSTAN_ASSERT(status == 0);
    lua_gc(lua_, LUA_GCCOLLECT, 0);
    return arena_.image();
  };
  full_image_ = image_with(open_libraries<true>);
  small_image_ = image_with(open_libraries<false>);
}

std::unique_ptr<LuaSandbox, LuaSandbox::Return> LuaSandbox::borrow() {
  auto& idle = idle_sandboxes();
  std::unique_ptr<LuaSandbox, Return> sandbox(idle.empty() ? new LuaSandbox()
                                                           : idle.back().release());
  if (!idle.empty()) idle.pop_back();
  sandbox->next_borrowed_ = std::exchange(first_borrowed, sandbox.get());
  return sandbox;
}

void LuaSandbox::Return::operator()(LuaSandbox* sandbox) const {
  constexpr std::size_t kIdleMax = 2;
  std::unique_ptr<LuaSandbox> owned(sandbox);
  LuaSandbox** link = &first_borrowed;
  while (*link != sandbox) link = &(*link)->next_borrowed_;
  *link = sandbox->next_borrowed_;
  owned->redis = nullptr;
  owned->arena_.release();
  if (idle_sandboxes().size() < kIdleMax) idle_sandboxes().push_back(std::move(owned));
}

LuaSandbox& LuaSandbox::of(lua_State* lua) {
  void* self = nullptr;
  lua_getallocf(lua, &self);
  return *static_cast<LuaSandbox*>(self);
}

LuaSandbox* LuaSandbox::running_at(const void* address) {
  for (LuaSandbox* each = first_borrowed; each != nullptr; each = each->next_borrowed_) {
    if (each->redis != nullptr && each->arena_.contains(address)) return each;
  }
  return nullptr;
}

// ---- Loading ------------------------------------------------------------------------------------

std::expected<LuaSandbox::Compiled, std::string> LuaSandbox::compile(ByteView source) {
  const auto text = prepare_source(source);
  if (!text) return std::unexpected(text.error());
  arena_.restore(may_use_math_or_codecs(source) ? full_image_ : small_image_);
  run_ = {};
  lua_gc(lua_, LUA_GCSTOP, 0);  // the parser of Lua 5.1.5 does not protect the chunk's name
  if (luaL_loadbuffer(lua_, text->data(), text->size(), "@user_script") != 0) {
    return std::unexpected(lua_tostring(lua_, -1));
  }
  // The first collection is late, so a short script needs none.
  run_.overdraft = true;
  const int pause = lua_gc(lua_, LUA_GCSETPAUSE, arena_.used() < 1024 * kKiB ? 1000 : 200);
  lua_gc(lua_, LUA_GCCOLLECT, 0);
  lua_gc(lua_, LUA_GCSETPAUSE, pause);
  set_hook();
  return Compiled{std::string(source), arena_.image(), {.largest_block = run_.largest_block}};
}

std::expected<lua_State*, std::string> LuaSandbox::load(ByteView source) {
  const std::uint64_t hash = xxh3(source);
  auto cached = cache_.find(hash);
  if (cached == cache_.end() || cached->second.source != source) {
    auto compiled = compile(source);
    if (!compiled) return std::unexpected(std::move(compiled.error()));
    if (cached_bytes_ > kCacheBytesMax) {
      cache_.clear();
      cached_bytes_ = 0;
    }
    cached_bytes_ += source.size() + compiled->image.size();
    cached = cache_.insert_or_assign(hash, *std::move(compiled)).first;
  }
  arena_.restore(cached->second.image);
  run_ = cached->second.run;
  return lua_;
}

// ---- Errors -------------------------------------------------------------------------------------

int LuaSandbox::note_error(lua_State* lua) {
  Run& run = of(lua).run_;
  lua_Debug frame{};
  for (int level = 1; frame.currentline <= 0 && lua_getstack(lua, level, &frame) != 0; ++level) {
    lua_getinfo(lua, "l", &frame);
    if (level == LUAI_MAXCCALLS) break;  // each tail call counts as a level
  }
  run.error_line = std::max(frame.currentline, 1);
  if (lua_type(lua, 1) == LUA_TSTRING && check_text(lua, 1).ends_with("stack overflow")) {
    run.stopped = kTooDeep;
  }
  return 1;
}

bool LuaSandbox::protected_call(int arguments, int results) {
  const int handler = lua_gettop(lua_) - arguments;
  allow_overdraft(true);  // the first call is not protected yet
  lua_pushcfunction(lua_, note_error);
  allow_overdraft(false);
  lua_insert(lua_, handler);
  const int status = lua_pcall(lua_, arguments, results, handler);
  CAPSTAN_ASSERT(status >= 0);  // Lua has caught a C++ exception, which other members may not get
  allow_overdraft(false);
  if (status == LUA_ERRERR && run_.stopped == nullptr) run_.stopped = kTooDeep;
  lua_remove(lua_, handler);
  return status == 0;
}

int LuaSandbox::stop(const char* refusal) {
  if (run_.stopped == nullptr) run_.stopped = refusal;
  lua_pushnil(lua_);
  return lua_error(lua_);
}

// ---- Limits -------------------------------------------------------------------------------------

void* LuaSandbox::allocate(void* self, void* block, std::size_t before, std::size_t after) {
  LuaSandbox& sandbox = *static_cast<LuaSandbox*>(self);
  Run& run = sandbox.run_;
  void* const moved =
      sandbox.arena_.resize(block, before, after, run.overdraft ? LuaArena::kBytes : kMemoryMax);
  if (after == 0) return nullptr;
  if (moved == nullptr || sandbox.arena_.used() > kMemoryMax) run.stopped = kTooLarge;
  run.steps += 4 + after / 32;
  run.unpaced += 4 + after / 32;
  if (after > run.largest_block) sandbox.set_largest_block(after);
  return moved;
}

void LuaSandbox::set_largest_block(std::size_t bytes) {
  const std::uint64_t before = worst_instruction();
  run_.largest_block = bytes;
  if (lua_ != nullptr && worst_instruction() != before) set_hook();
}

// In steps. One instruction can search the largest table.
std::uint64_t LuaSandbox::worst_instruction() const {
  return 1 + kStepsPerUnit * (run_.largest_block / (64 * kKiB));
}

void LuaSandbox::set_hook() {
  const std::uint64_t interval =
      run_.stopped != nullptr ? 1 : kStepsPerUnit * kHookInterval / worst_instruction();
  lua_sethook(lua_, count_instructions, LUA_MASKCOUNT,
              static_cast<int>(std::clamp<std::uint64_t>(interval, 1, kHookInterval)));
}

// Slices assume the worst instruction. The limit assumes less, so that large values stay usable.
void LuaSandbox::count_instructions(lua_State* lua, lua_Debug* /*frame*/) {
  LuaSandbox& sandbox = of(lua);
  Run& run = sandbox.run_;
  const auto count = static_cast<std::uint64_t>(lua_gethookcount(lua));
  run.unpaced += count * (sandbox.worst_instruction() - 1);
  sandbox.charge(count * (1 + run.largest_block / (1024 * kKiB)));
}

void LuaSandbox::charge(std::uint64_t steps) {
  charge_later(steps);
  if (run_.stopped != nullptr) stop(kTooLong);
}

void LuaSandbox::charge_later(std::uint64_t steps) {
  steps = std::min(steps, kStepsMax + 1);
  run_.steps += steps;
  if (run_.steps > kStepsMax && run_.stopped == nullptr) {
    run_.stopped = kTooLong;
    set_hook();
  }
  run_.unpaced += steps;
  const std::size_t units = run_.unpaced / kStepsPerUnit;
  run_.unpaced %= kStepsPerUnit;
  run_.units += units;
  SlicedTask::count_work(units);
}

// A lookup can compare the text with every string of its hash chain.
void LuaSandbox::charge_string(std::size_t bytes, std::size_t chain_length) {
  run_.longest_chain = std::max(run_.longest_chain, chain_length);
  charge_later((4 + bytes / 32) * (1 + run_.longest_chain / 8));
}

void LuaSandbox::push_text(ByteView text) {
  charge(4);
  lua_pushlstring(lua_, text.empty() ? "" : text.begin(), text.size());
}

ByteView check_text(lua_State* lua, int index) {
  std::size_t size = 0;
  const char* const text = luaL_checklstring(lua, index, &size);
  return {text, size};
}

int check_small_integer(lua_State* lua, int index, int absent) {
  constexpr double kMax = 1e9;  // the difference of two also fits
  const double value = luaL_optnumber(lua, index, absent);
  luaL_argcheck(lua, !std::isnan(value), index, "number has no integer representation");
  return static_cast<int>(std::clamp(value, -kMax, kMax));
}

}  // namespace capstan::net::script
