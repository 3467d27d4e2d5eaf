#include "lab/run/user_input.h"

#include "core/util/ascii.h"
#include "node/config/option_values.h"
#include "node/config/words.h"

namespace capstan::lab {

std::string unexpected_argument(const node::Parsed& parsed) {
  return "unexpected argument \"" + parsed.words.front() + "\"; this command accepts only flags.";
}

std::vector<std::string> path_arguments(const node::Parsed& parsed) {
  std::vector<std::string> paths = parsed.words;
  for (std::string& path : paths) {
    path = node::expand_home(path, node::process_environment()).value_or(path);
  }
  return paths;
}

std::optional<std::vector<std::string>> prompt_arguments(std::string_view line) {
  std::optional<std::vector<std::string>> split = node::split_words(line);
  if (!split || split->empty()) return split;
  std::vector<std::string>& args = *split;
  if (args[0] == "capstan" || args[0] == "./run" || args[0].ends_with("/capstan")) {
    args.erase(args.begin());
    if (args.empty()) args.emplace_back("help");
  }
  const bool sets_load = args.size() > 1 && args[0] == "lab" && args[1] == "load";
  if (args[0] == "use" || sets_load || is_mode_name(args[0])) {
    for (std::string& arg : args) arg = ascii_lower(arg);
  }
  return split;
}

bool is_mode_name(std::string_view text) {
  const std::string lower = ascii_lower(text);
  return lower == "cp" || lower == "ap";
}

}  // namespace capstan::lab
