// Input handling shared by the lab commands.
#pragma once

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/password.h"
#include "lab/run/client_transport.h"
#include "node/config/options.h"

namespace capstan::lab {

// The usage error for the first positional argument in `parsed`, which must have one.
std::string unexpected_argument(const node::Parsed& parsed);

// Sets `to` to the position of `text` among `words`. Returns false if it is none of them.
template <class Enum>
bool take_word(std::span<const std::string_view> words, std::string_view text, Enum& to) {
  const auto known = std::ranges::find(words, text);
  if (known != words.end()) to = static_cast<Enum>(known - words.begin());
  return known != words.end();
}

// One item of --endpoints, with the TLS flags. `accepted` describes the flag in an error.
node::Checked<NodeAddress> endpoint_from_flags(const node::Parsed& flags, const std::string& item,
                                               std::string_view accepted);
// The name in --user and its password. Prompts if a name has no password.
std::pair<std::string, Password> login_from_flags(const node::Parsed& flags);

// The value of --bandwidth in bits per second. 0: no limit.
node::Checked<std::int64_t> bandwidth_flag(const node::Parsed& flags);

// The positional arguments as paths, with a leading ~ expanded.
std::vector<std::string> path_arguments(const node::Parsed& parsed);

// Splits a line typed at the demo or learn prompt. Drops a leading program name, so that hints and
// examples can be pasted, and lower-cases the keywords that the prompt handles itself.
// Returns nullopt if a quote is unterminated.
std::optional<std::vector<std::string>> prompt_arguments(std::string_view line);

// Whether `text` is "cp" or "ap" in any letter case.
bool is_mode_name(std::string_view text);

}  // namespace capstan::lab
