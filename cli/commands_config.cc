// capstan config show, completion; and complete, which the shells call.
#include <cstdio>
#include <iomanip>
#include <sstream>
#include <string>
#include <vector>

#include "cli/commands.h"
#include "cli/completion.h"
#include "node/config/exit_codes.h"
#include "node/config/options.h"
#include "node/config/output.h"
#include "node/config/serve_config.h"

namespace capstan::node {
namespace {

// Each asks the program what there is, so that they never have to change.
constexpr char kBash[] = R"sh(_capstan() {
  local IFS=$'\n'
  COMPREPLY=($(capstan complete -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _capstan capstan
)sh";
constexpr char kZsh[] = R"sh(#compdef capstan
_capstan() { compadd -- ${(f)"$(capstan complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)"} }
if [[ $funcstack[1] == _capstan ]]; then _capstan "$@"; else compdef _capstan capstan; fi
)sh";
constexpr char kFish[] = R"sh(function __capstan
  set -l words (commandline -opc) (commandline -ct)
  capstan complete -- $words[2..-1] 2>/dev/null
end
complete -c capstan -f -a '(__capstan)'
)sh";

int complain(const std::string& sentence) {
  write_text(stderr, "capstan " + sentence + "\n");
  return kExitUsage;
}

std::string_view origin_of(Source source) {
  switch (source) {
    case Source::kFlag:
      return "flag";
    case Source::kEnvironment:
      return "CAPSTAN_...";
    case Source::kEtcdEnvironment:
      return "ETCD_...";
    case Source::kFile:
      return "file";
    case Source::kDefault:
      break;
  }
  return "default";
}

std::string toml_value(const Option& option, const Parsed& parsed) {
  if (option.name == "lab-token" || option.name == "user" || option.name == "password") {
    return "\"***\"";
  }
  if (option.kind == OptionKind::kSwitch) return parsed.on(option.name) ? "true" : "false";
  if (option.kind == OptionKind::kNumber) return std::to_string(parsed.number(option.name));
  std::ostringstream text;
  text << std::quoted(parsed.text(option.name));
  return text.str();
}

// Applies the checks of serve. A missing mode is only a note, so that the defaults can be listed.
Checked<ServeConfig> validate_for_serve(Parsed parsed) {
  if (!parsed.has("mode")) {
    std::fputs("note: capstan serve requires --mode; validating for --mode=cp.\n", stderr);
    parsed.settings["mode"] = {"cp", Source::kFlag};
  }
  return serve_config(parsed);
}

}  // namespace

int config_command(Args args) {
  if (args.empty() || ascii_lower(args[0]) != "show")
    return complain("config: expected a subcommand. Usage: capstan config show [serve flags]");
  const auto parsed = parse_command("serve", args.subspan(1));
  if (!parsed) return complain("config: " + parsed.error().sentence);
  const auto config = validate_for_serve(*parsed);
  if (!config) return complain("config: " + config.error().sentence);
  for (const std::string& note : config->notes) std::fprintf(stderr, "%s\n", note.c_str());
  const auto file = find_config(option_table(), args.subspan(1), process_environment());
  std::printf("# Effective configuration of capstan serve%s\n",
              file && !file->path.empty() ? (", with " + file->path).c_str() : "");
  for (const Option& option : option_table()) {
    const auto setting = parsed->settings.find(option.name);
    if (!takes(option, "serve") || setting == parsed->settings.end()) continue;
    std::string line = std::string(option.name) + " = " + toml_value(option, *parsed);
    line.resize(std::max<std::size_t>(line.size() + 2, 50), ' ');
    std::printf("%s# %s\n", line.c_str(), std::string(origin_of(setting->second.source)).c_str());
  }
  return kExitDone;
}

int completion_command(Args args) {
  const std::string shell = args.size() == 1 ? ascii_lower(args[0]) : "";
  const char* script = shell == "bash"   ? kBash
                       : shell == "zsh"  ? kZsh
                       : shell == "fish" ? kFish
                                         : nullptr;
  if (script == nullptr) return complain("completion: expected one shell name: bash, zsh or fish.");
  std::fputs(script, stdout);
  return kExitDone;
}

int complete_command(Args args) {
  std::vector<std::string> words(args.begin(), args.end());
  if (!words.empty() && words[0] == "--") words.erase(words.begin());
  const std::string word = words.empty() ? "" : words.back();
  if (!words.empty()) words.pop_back();
  const auto endpoints = process_environment()("CAPSTAN_ENDPOINTS");
  for (const std::string& one : completions(words, word, endpoints.value_or("127.0.0.1:2379")))
    std::printf("%s\n", one.c_str());
  return kExitDone;
}

}  // namespace capstan::node
