// Extracts the numbers from the commands and the replies of a script, so that the counterexample
// search can aim at its limits.
//
// Invariant: a number that is extracted has at most 15 digits, so arithmetic on it is exact.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lab/run/lua_sandbox.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

// Whether the word is a command or an option that sets a TTL.
bool is_expiry_word(std::string_view word);
void observe_command(const std::vector<std::string>& words, Micros unix_time,
                     ObservedNumbers& into);
void observe_reply(const LuaValue& reply, ObservedNumbers& into);

}  // namespace capstan::lab
