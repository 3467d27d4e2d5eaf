// A Lua 5.1 interpreter without the io, os and package libraries.
//
// Invariant: the limits count instructions and bytes, so a result does not depend on the machine.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/util/result.h"

namespace capstan::lab {

// In Lua, a missing value is `false` and a DataError is the table {err = text}, as in Redis.
using LuaValue = DataResult;
using LuaList = std::vector<LuaValue>;

class LuaSandbox {
 public:
  static constexpr std::uint64_t kInstructionsMax = 500'000'000;  // per call
  static constexpr std::size_t kBytesMax = std::size_t{1} << 30;

  // `runtime` is trusted Lua code that defines global functions. It gets the base, table, string,
  // math and debug libraries, and must give other code an environment without the unsafe parts.
  // It also gets log(text), and uniform(text), which hashes to a number in [0, 1).
  // trace_lines(coroutine) records which lines of loaded files the coroutine executes.
  explicit LuaSandbox(std::string_view runtime);
  LuaSandbox(const LuaSandbox&) = delete;
  ~LuaSandbox();

  // The function returns strings, numbers, booleans or lists of them. A boolean becomes 0 or 1.
  Result<LuaList> call(const char* function, const LuaList& arguments);
  // Adds the lines that were recorded since the last call, and all lines of their functions.
  void take_lines(std::set<std::uint32_t>& ran, std::set<std::uint32_t>& code);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace capstan::lab
