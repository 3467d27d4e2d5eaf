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

constexpr std::uint64_t kStepsPerUnit = 32, kHookInterval = 1000;
constexpr std::size_t kMemoryMax = std::size_t{64} << 20, kCacheBytesMax = std::size_t{16} << 20;
constexpr std::size_t kKiB = 1024;
constexpr char kTooLong[] =
    " instructions. Not applied. The scripts of a transaction share the limit, which grows with "
    "--max-read-bytes. Library calls and string operations count by their work, and each "
    "instruction counts once more per MiB of the largest table or string.";
constexpr const char* kTooLarge =
    "refused: the script exceeds the memory limit of 64 MiB. Not applied.";
constexpr const char* kTooDeep = "refused: the script exceeds the call depth limit. Not applied.";

constinit thread_local LuaSandbox* first_borrowed = nullptr;

std::vector<std::unique_ptr<LuaSandbox>>& idle_sandboxes() {
  thread_local std::vector<std::unique_ptr<LuaSandbox>> idle;
  return idle;
}

struct ReservedSandbox {
  bool exists = false;
  std::unique_ptr<LuaSandbox> idle;
};
ReservedSandbox& reserved_sandbox() {
  thread_local ReservedSandbox reserved;
  return reserved;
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
  if (kHasMathAndCodecs && LuaSandbox::of(lua).version_4()) open_struct(lua);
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

LuaSandbox::LuaSandbox(char* memory) : arena_(memory) {
  lua_State* const lua = lua_newstate(allocate, this);  // allocate() reads lua_ meanwhile
  lua_ = lua;
  blank_image_ = arena_.image();
}

std::unique_ptr<LuaSandbox> LuaSandbox::create() {
  char* const memory = LuaArena::map(kMemoryMax);
  return std::unique_ptr<LuaSandbox>(memory != nullptr ? new LuaSandbox(memory) : nullptr);
}

bool LuaSandbox::reserve() {
  ReservedSandbox& reserved = reserved_sandbox();
  if (!reserved.exists) reserved.idle = create();
  if (reserved.idle) reserved.exists = reserved.idle->is_reserved_ = true;
  return reserved.exists;
}

std::unique_ptr<LuaSandbox, LuaSandbox::Return> LuaSandbox::borrow(User user) {
  std::unique_ptr<LuaSandbox> sandbox;
  if (user == User::kRaftGroup) sandbox = std::move(reserved_sandbox().idle);
  if (auto& idle = idle_sandboxes(); !sandbox && !idle.empty()) {
    sandbox = std::move(idle.back());
    idle.pop_back();
  }
  if (!sandbox) sandbox = create();
  if (sandbox) sandbox->next_borrowed_ = std::exchange(first_borrowed, sandbox.get());
  return std::unique_ptr<LuaSandbox, Return>(sandbox.release());
}

void LuaSandbox::Return::operator()(LuaSandbox* sandbox) const {
  constexpr std::size_t kIdleMax = 2;
  std::unique_ptr<LuaSandbox> owned(sandbox);
  LuaSandbox** link = &first_borrowed;
  while (*link != sandbox) link = &(*link)->next_borrowed_;
  *link = sandbox->next_borrowed_;
  owned->redis = nullptr;
  owned->arena_.release();
  if (owned->is_reserved_) {
    reserved_sandbox().idle = std::move(owned);
  } else if (idle_sandboxes().size() < kIdleMax) {
    idle_sandboxes().push_back(std::move(owned));
  }
}

LuaSandbox& LuaSandbox::of(lua_State* lua) {
  void* self = nullptr;
  lua_getallocf(lua, &self);
  return *static_cast<LuaSandbox*>(self);
}

LuaSandbox* LuaSandbox::owner_of(const void* address) {
  for (LuaSandbox* each = first_borrowed; each != nullptr; each = each->next_borrowed_) {
    if (each->arena_.contains(address)) return each;
  }
  return nullptr;
}

LuaSandbox* LuaSandbox::running_at(const void* address) {
  LuaSandbox* const owner = owner_of(address);
  return owner != nullptr && owner->redis != nullptr ? owner : nullptr;
}

// ---- Loading ------------------------------------------------------------------------------------

const LuaArena::Image& LuaSandbox::library_image(bool with_math_and_codecs) {
  LuaArena::Image& image =
      library_images_[(version_4() ? 2U : 0U) + (with_math_and_codecs ? 1U : 0U)];
  if (!image.spans.empty()) return image;
  arena_.restore(blank_image_);
  run_ = {};
  const int status = lua_cpcall(
      lua_, with_math_and_codecs ? open_libraries<true> : open_libraries<false>, nullptr);
  CAPSTAN_ASSERT(status == 0);
  lua_gc(lua_, LUA_GCCOLLECT, 0);
  return image = arena_.image();
}

std::expected<LuaSandbox::Compiled, CompileError> LuaSandbox::compile(ByteView source) {
  const auto text = prepare_source(source);
  if (!text) return std::unexpected(text.error());
  arena_.restore(
      library_image(may_use_math_or_codecs(source) || (version_4() && source.contains("struct"))));
  run_ = {};
  lua_gc(lua_, LUA_GCSTOP, 0);  // the parser of Lua 5.1.5 does not protect the chunk's name
  if (luaL_loadbuffer(lua_, text->data(), text->size(), "@user_script") != 0) {
    return std::unexpected(CompileError{lua_tostring(lua_, -1), stopped()});
  }
  // The first collection is late, so a short script needs none.
  run_.overdraft = true;
  const int pause = lua_gc(lua_, LUA_GCSETPAUSE, arena_.used() < 1024 * kKiB ? 1000 : 200);
  lua_gc(lua_, LUA_GCCOLLECT, 0);
  lua_gc(lua_, LUA_GCSETPAUSE, pause);
  // Every run would otherwise rehash a table that is nearly full.
  if (version_4()) reserve_strings(lua_, std::min<std::size_t>(8 + source.size() / 64, 256));
  set_hook();
  return Compiled{
      std::string(source), arena_.image(), rules_, {.largest_block = run_.largest_block}};
}

std::expected<lua_State*, CompileError> LuaSandbox::load(ByteView source, Rules rules,
                                                         const std::shared_ptr<const void>& owner) {
  rules_ = rules;
  rand48.reset();
  std::uint64_t& hash = likely_hashes_[source.size() % likely_hashes_.size()];
  auto cached = cache_.find(hash);
  const bool is_known = owner && cached != cache_.end() && cached->second.owner.lock() == owner;
  if (!is_known) {
    hash = xxh3(source);
    cached = cache_.find(hash);
  }
  if (cached == cache_.end() || (!is_known && cached->second.source != source) ||
      cached->second.rules != rules) {
    auto compiled = compile(source);
    if (!compiled) return std::unexpected(std::move(compiled.error()));
    if (cached_bytes_ > kCacheBytesMax) {
      cache_.clear();
      cached_bytes_ = 0;
    }
    cached_bytes_ += source.size() + compiled->image.bytes.size();
    cached = cache_.insert_or_assign(hash, *std::move(compiled)).first;
  }
  if (!is_known) cached->second.owner = owner;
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
  // Older log entries must be refused again if they were refused for their text.
  const bool is_too_deep = of(lua).version_5() ? exceeds_call_depth(lua)
                                               : lua_type(lua, 1) == LUA_TSTRING &&
                                                     check_text(lua, 1).ends_with("stack overflow");
  if (is_too_deep) run.stopped = kTooDeep;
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

std::string LuaSandbox::refusal() const {
  CAPSTAN_ASSERT(stopped());
  if (run_.stopped != kTooLong) return run_.stopped;
  return "refused: the script exceeds the limit of " + std::to_string(run_.steps_max) + kTooLong;
}

// ---- Limits -------------------------------------------------------------------------------------

[[gnu::flatten]] void* LuaSandbox::allocate(void* self, void* block, std::size_t before,
                                            std::size_t after) {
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

void LuaSandbox::limit_steps(std::uint64_t used, std::uint64_t most) {
  run_.steps = used;
  run_.steps_max = most;
}

void LuaSandbox::charge(std::uint64_t steps) {
  charge_later(steps);
  if (run_.stopped != nullptr) stop(kTooLong);
}

void LuaSandbox::charge_later(std::uint64_t steps) {
  steps = std::min(steps, run_.steps_max + 1);
  run_.steps += steps;
  if (run_.steps > run_.steps_max && run_.stopped == nullptr) {
    run_.stopped = kTooLong;
    set_hook();
  }
  run_.unpaced += steps;
  const std::size_t units = run_.unpaced / kStepsPerUnit;
  run_.unpaced %= kStepsPerUnit;
  run_.units += units;
  if (units > 0) SlicedTask::count_work(units);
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
