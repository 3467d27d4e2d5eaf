// One table of options drives the parser, the help text and the environment names.
//
// A flag may be written with one dash or two, with `=` or a space, anywhere among the words; `--`
// ends the flags. What a flag does not say, the environment may (CAPSTAN_X, then ETCD_X), then the
// file (capstan.toml), then the default: the first that speaks wins. etcd's --config-file
// takes the place of ETCD_X and of the flags that etcd has (node/config/etcd_flags.h).
//
// CLI11 is not used: its environment yields to its file, a single dash means a bundle of letters
// there, and a typing error gets neither a suggestion nor exit 2.
#pragma once

#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "node/config/option_values.h"

namespace capstan::node {

enum class OptionKind { kSwitch, kText, kNumber, kBytes, kDuration };

inline constexpr bool kAnyCase = true;  // for Option::any_case

// For kText, the placeholder in `value` also declares the syntax, so help and parser agree:
//   FILE, DIR             a path; a leading ~ is expanded
//   ends in ",..."        a list; repeated flags accumulate
//   lower case: "cp|ap"   keywords; the value is lower-cased, and the command validates it
//   has HOST or URL       addresses; the URL scheme is lower-cased
struct Option {
  std::string_view name;  // without dashes
  OptionKind kind = OptionKind::kText;
  std::string_view value;     // what stands for the value in help: "HOST[:PORT]"
  std::string_view fallback;  // the default as text; empty: none
  std::string_view unit;      // of a bare number: "ms"; empty: none
  std::string_view help;
  // The commands that accept it, such as "put get del". "clients" stands for all commands that
  // query nodes, and "-top" excludes one of them. Empty: the command that owns the table.
  std::string_view commands = {};
  bool etcd = false;          // etcd has it under the same name, so ETCD_X speaks as well
  bool any_case = false;      // takes keywords that `value` does not list
  // Of a duration: what its command accepts, for the error about a negative or huge value.
  std::string_view range = "a duration from 0 to 100000000d";
};

// The options that serve and the client commands share with the configuration file.
std::span<const Option> option_table();
std::vector<std::string> commands_of(const Option& option);
bool takes(const Option& option, std::string_view command);
// Returns null if `command` has no such flag. An etcd flag may have the prefix "experimental-".
const Option* find_option_named(std::span<const Option> table, std::string_view command,
                                std::string_view name);
// "CAPSTAN_DATA_DIR" for "CAPSTAN_" and "data-dir".
std::string environment_name(std::string_view prefix, std::string_view name);

enum class Source { kDefault, kFile, kEtcdEnvironment, kEnvironment, kFlag };

struct Setting {
  std::string value;
  Source source = Source::kDefault;
  std::string origin = {};   // "--mode", "CAPSTAN_MODE" or "capstan.toml: mode"
  std::string written = {};  // the value before normalization
};

struct UsageError;

class Parsed {
 public:
  std::vector<std::string> words;  // what is not a flag, in order

  bool has(std::string_view name) const;  // set by more than its default
  bool on(std::string_view name) const;   // a switch
  std::string text(std::string_view name) const;
  std::int64_t number(std::string_view name) const;  // checked by parse()
  std::int64_t micros(std::string_view name) const;  // "60s", "250ms", "1m"; a bare number: unit
  Source source(std::string_view name) const;

  // "CAPSTAN_MODE=x is invalid; expected cp or ap."
  UsageError invalid(std::string_view name, std::string_view expected) const;
  // Appends the source of each flag in `message` that was set by a variable or by the file.
  std::string with_sources(const std::string& message) const;

  std::vector<std::string> warnings;  // printed by parse_command()
  std::vector<std::string> ignored;   // one message for each irrelevant etcd setting

  std::map<std::string, Setting, std::less<>> settings;
  std::map<std::string, std::int64_t, std::less<>> numbers;
};

// What was wrong, as a sentence for people: `unknown flag --nmae; did you mean --name?`. Exit 2.
struct UsageError {
  std::string sentence;
};
template <class T>
using Checked = std::expected<T, UsageError>;
inline std::unexpected<UsageError> wrong(std::string sentence) {
  return std::unexpected(UsageError{std::move(sentence)});
}

Environment process_environment();

// What a configuration file says: flags without dashes, and their values as text.
struct FileSettings {
  std::string path;
  std::map<std::string, std::string, std::less<>> values;
  std::vector<std::string> warnings = {};  // about unreadable files in the default locations
};
// The error names the path and the cause.
Checked<std::string> read_config_text(const std::string& path);
// Reads TOML: top-level keys only; an array is a list joined by commas. Keys that are no flag of
// any command are errors with a suggestion.
Checked<FileSettings> parse_config(std::span<const Option> table, const std::string& path,
                                   std::string_view text);
// The file of this run: --config among `args`, else the first of ./capstan.toml,
// $XDG_CONFIG_HOME/capstan/capstan.toml and /etc/capstan/capstan.toml that exists, else nothing.
Checked<FileSettings> find_config(std::span<const Option> table, std::span<const std::string> args,
                                  const Environment& environment);

// `args` without program and command. `table`: the whole one, or the lab's own.
Checked<Parsed> parse(std::span<const Option> table, std::string_view command,
                      std::span<const std::string> args, const Environment& environment,
                      const FileSettings& file = {});
// The same with the whole table, this process's environment and its configuration file.
Checked<Parsed> parse_command(std::string_view command, std::span<const std::string> args);

// The same for a command that has its own table.
Checked<Parsed> parse_command(std::span<const Option> table, std::string_view command,
                              std::span<const std::string> args, const FileSettings& file = {});

// Breaks `text` at spaces into lines of at most `width` columns.
std::vector<std::string> wrap_words(std::string_view text, std::size_t width);

// The two columns of a help row: "--limit=N", and the description with the default.
std::string flag_usage(const Option& option);
std::string flag_description(const Option& option);

// The rows of one command, wrapped at 80 columns.
std::string options_help(std::span<const Option> table, std::string_view command);

// The nearest of `known` to a mistyped word, if it is near enough to be meant.
std::optional<std::string> nearest(std::string_view word, std::span<const std::string_view> known);

}  // namespace capstan::node
