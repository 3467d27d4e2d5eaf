// capstan config show, completion; and complete, which the shells call.
#include <cstdio>
#include <iomanip>
#include <sstream>
#include <string>
#include <vector>

#include "cli/completion.h"
#include "cli/subcommand.h"
#include "core/util/ascii.h"
#include "node/config/etcd_flags.h"
#include "node/config/exit_codes.h"
#include "node/config/options.h"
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

// Indexed by Source.
constexpr const char* kSourceNames[] = {"default", "file", "ETCD_...", "CAPSTAN_...", "flag"};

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

int config_command(const Invocation& call) {
  if (call.args.empty() || ascii_lower(call.args[0]) != "show")
    return call.fail("expected a subcommand. Usage: capstan config show [serve flags]");
  const auto parsed = parse_command("serve", call.args.subspan(1));
  if (!parsed) return call.fail(parsed.error().sentence);
  const auto config = validate_for_serve(*parsed);
  if (!config) return call.fail(config.error().sentence);
  for (const std::string& note : config->notes) std::fprintf(stderr, "%s\n", note.c_str());
  for (const std::string& note : parsed->ignored) std::fprintf(stderr, "note: %s.\n", note.c_str());
  const auto file = find_config(option_table(), call.args.subspan(1), process_environment());
  std::printf("# Effective configuration of capstan serve%s\n",
              file && !file->path.empty() ? (", with " + file->path).c_str() : "");
  for (const Option& option : serve_options()) {
    const auto setting = parsed->settings.find(option.name);
    if (setting == parsed->settings.end()) continue;
    std::string line = std::string(option.name) + " = " + toml_value(option, *parsed);
    line.resize(std::max<std::size_t>(line.size() + 2, 50), ' ');
    std::printf("%s# %s\n", line.c_str(), kSourceNames[static_cast<int>(setting->second.source)]);
  }
  return kExitDone;
}

int completion_command(const Invocation& call) {
  const std::string shell = call.args.size() == 1 ? ascii_lower(call.args[0]) : "";
  const char* script = shell == "bash"   ? kBash
                       : shell == "zsh"  ? kZsh
                       : shell == "fish" ? kFish
                                         : nullptr;
  if (script == nullptr) return call.fail("expected one shell name: bash, zsh or fish.");
  std::fputs(script, stdout);
  return kExitDone;
}

int complete_command(const Invocation& call) {
  std::vector<std::string> words(call.args.begin(), call.args.end());
  if (!words.empty() && words[0] == "--") words.erase(words.begin());
  const std::string word = words.empty() ? "" : words.back();
  if (!words.empty()) words.pop_back();
  const auto endpoints = process_environment()("CAPSTAN_ENDPOINTS");
  for (const std::string& one :
       completions(call.registry, words, word, endpoints.value_or("127.0.0.1:2379")))
    std::printf("%s\n", one.c_str());
  return kExitDone;
}

}  // namespace

extern const Subcommand kConfigCommand = {
    .name = "config",
    .group = "Other",
    .summary = "validate and print the configuration",
    .verbs = "show",
    .run = config_command,
    .help = R"(capstan config show [serve flags]    validate and print settings and sources

Each setting comes from the first of these sources that defines it:

    1. a flag: --data-dir=DIR, --data-dir DIR or -data-dir DIR (-- ends flags)
    2. a variable such as CAPSTAN_DATA_DIR
    3. a variable such as ETCD_DATA_DIR, or --config-file (capstan help etcd)
    4. the configuration file, for commands that accept --config
    5. the default

The file is --config, or the first that exists of ./capstan.toml,
$XDG_CONFIG_HOME/capstan/capstan.toml and /etc/capstan/capstan.toml:

    mode = "cp"
    name = "n1"
    join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

Values have the same syntax in every source:

    TIME, MS   250ms, 1.5s, 1h30m, 1d, 2w; a bare number is seconds (MS: ms)
    BYTES      65536, 64KiB, 8Gi, 8GB; all units are powers of 1024
    FILE, DIR  a leading ~ or ~USER expands, unless the path exists as written
    HOST:PORT  also [IPV6]:PORT, :PORT or a URL; https:// requires TLS
    X,...      comma-separated items, a repeated flag or a TOML array
    keywords   any letter case: --mode=CP
    booleans   true, yes, on, 1 or false, no, off, 0

An omitted host means all IPv4 interfaces in a listen flag and 127.0.0.1
elsewhere. A repeated single-valued flag prints a warning and uses the last
value (--config uses the first).
)"};

extern const Subcommand kEtcdCommand = {
    .name = "etcd",
    .help = R"(capstan help etcd    the flags of etcd 3.5 and 3.6

capstan serve reads each flag below from the command line, from a variable such
as ETCD_MAX_TXN_OPS, or from the YAML file named by --config-file. The prefix
"experimental-" is optional. Capitalized names belong in --feature-gates. An
unknown ETCD_* variable or YAML key gets a warning.

As in etcd, --config-file replaces etcd's flags and ETCD_* variables, and a
duration without a unit in that file counts nanoseconds. Capstan's own flags,
such as --mode, and CAPSTAN_* variables still apply.

With --auth-token=jwt,priv-key=FILE,sign-method=RS256,ttl=10m, a token expires
after ttl even if it is in use, and changing the key revokes it. The token is
opaque and not a JWT. Capstan accepts only the tokens that it has issued.
)",
    .generated_help = etcd_flags_help};

extern const Subcommand kCompletionCommand = {
    .name = "completion",
    .group = "Other",
    .summary = "print a shell completion script",
    .verbs = "bash zsh fish",
    .run = completion_command,
    .help = R"(capstan completion bash|zsh|fish    print a shell completion script

    source <(capstan completion bash)
    capstan completion bash > /etc/bash_completion.d/capstan
    capstan completion fish > ~/.config/fish/completions/capstan.fish
)"};

extern const Subcommand kCompleteCommand = {.name = "complete", .run = complete_command};

}  // namespace capstan::node
