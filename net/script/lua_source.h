// Prepares the text of a script for the Lua compiler. Line numbers stay the same.
//
// Lua computes `^` with the C library, and `%` with a fused multiply-add on some CPUs. Each becomes
// two operators around `true`, whose metatable does the arithmetic (net/script/lua_math.cc).
#pragma once

#include <expected>
#include <string>

#include "core/util/types.h"

namespace capstan::net::script {

struct CompileError {
  std::string text;
  bool over_limit = false;  // Redis lacks the limit
};

// Fails for bytecode, and for a text whose compilation could take long.
std::expected<std::string, CompileError> prepare_source(ByteView source);

// Whether the first line is `#!lua flags=...` with no-writes. The error is a Redis error.
std::expected<bool, std::string> declares_no_writes(ByteView source);

}  // namespace capstan::net::script
