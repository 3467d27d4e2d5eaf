// The configuration file.
#include <unistd.h>
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>

#include "core/util/ascii.h"
#include "node/config/etcd_flags.h"
#include "node/config/options.h"
#include "node/config/toml_library.h"
#include "node/config/toml_limits.h"

namespace capstan::node {
namespace {

constexpr std::size_t kConfigBytesMax = 1 << 20;

// A scalar as the text a flag would have; nullopt for what no flag can be.
std::optional<std::string> scalar_text(const toml::node& value) {
  if (const auto* text = value.as_string()) return text->get();
  if (const auto* number = value.as_integer()) return std::to_string(number->get());
  if (const auto* number = value.as_floating_point()) {
    std::ostringstream text;
    text.precision(15);
    text << number->get();
    return text.str();
  }
  if (const auto* flag = value.as_boolean()) return flag->get() ? "true" : "false";
  return std::nullopt;
}

std::optional<std::string> value_text(const toml::node& value) {
  const toml::array* list = value.as_array();
  if (list == nullptr) return scalar_text(value);
  std::string out;
  for (const toml::node& one : *list) {
    const std::optional<std::string> text = scalar_text(one);
    if (!text) return std::nullopt;
    out += (out.empty() ? "" : ",") + *text;
  }
  return out;
}

std::unexpected<UsageError> wrong_in(const std::string& path, const std::string& sentence) {
  return std::unexpected(UsageError{path + ": " + sentence});
}

// --config=FILE or --config FILE, with one dash or two.
std::optional<std::string> named_file(std::span<const std::string> args) {
  for (std::size_t i = 0; i < args.size() && args[i] != "--"; ++i) {
    std::string_view arg = args[i];
    if (arg.starts_with("--")) arg.remove_prefix(1);
    if (arg.starts_with("-config=")) return std::string(arg.substr(8));
    if (arg == "-config" && i + 1 < args.size()) return args[i + 1];
  }
  return std::nullopt;
}

std::optional<std::string> text_of(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  in.peek();  // opening a directory succeeds, but reading it fails
  if (!in) return std::nullopt;
  std::string text;
  for (std::istreambuf_iterator<char> at(in), end; at != end && text.size() <= kConfigBytesMax;
       ++at) {
    text += *at;
  }
  return text;
}

Checked<std::string> within_limit(const std::string& path, std::string text) {
  if (text.size() <= kConfigBytesMax) return text;
  return wrong_in(path, "the configuration file is larger than 1 MiB.");
}

}  // namespace

Checked<std::string> read_config_text(const std::string& path) {
  if (std::optional<std::string> text = text_of(path)) return within_limit(path, *std::move(text));
  const std::string cause = std::strerror(errno);
  return wrong_in(path, "the configuration file cannot be read: " + cause + ".");
}

Checked<FileSettings> parse_config(std::span<const Option> own_table, const std::string& path,
                                   std::string_view text) {
  const std::vector<Option> table = with_etcd_flags(own_table);
  if (const auto line = find_deep_toml_key(text)) {
    return wrong_in(path, "line " + std::to_string(*line) + ": " + std::string(kDeepTomlKey));
  }
  toml::table root;
  try {
    root = toml::parse(text, path);
  } catch (const toml::parse_error& error) {
    return wrong_in(path, "line " + std::to_string(error.source().begin.line) + ": " +
                              std::string(error.description()) +
                              ". Expected UTF-8 TOML with quoted strings, such as mode = \"cp\".");
  }
  FileSettings out{.path = path, .values = {}};
  for (const auto& [key, value] : root) {
    const std::string name{key.str()};
    const std::string line = "line " + std::to_string(value.source().begin.line) + ": ";
    if (std::ranges::find(table, name, &Option::name) == table.end()) {
      std::vector<std::string_view> known;
      for (const Option& option : table) known.push_back(option.name);
      const auto near = nearest(ascii_lower(name), known);
      return wrong_in(path,
                      line + "unknown setting \"" + name + "\"" +
                          (near ? "; did you mean " + *near + "?"
                                : "; use flag names as top-level keys. See capstan help config."));
    }
    const std::optional<std::string> as_text = value_text(value);
    if (!as_text)
      return wrong_in(path,
                      line + name + " must be a string, a number, a boolean or an array of these.");
    out.values[name] = *as_text;
  }
  return out;
}

Checked<FileSettings> find_config(std::span<const Option> table, std::span<const std::string> args,
                                  const Environment& environment) {
  std::optional<std::string> named = named_file(args);
  if (!named) named = environment("CAPSTAN_CONFIG");
  if (named && !named->empty()) {
    named = expand_home(*named, environment).value_or(*named);
    const Checked<std::string> text = read_config_text(*named);
    if (!text) return std::unexpected(text.error());
    return parse_config(table, *named, *text);
  }
  std::vector<std::string> places{"./capstan.toml"};
  if (const auto home = environment("XDG_CONFIG_HOME"); home && !home->empty()) {
    places.push_back(*home + "/capstan/capstan.toml");
  }
  places.push_back("/etc/capstan/capstan.toml");
  std::vector<std::string> warnings;
  for (const std::string& place : places) {
    if (std::optional<std::string> read = text_of(place)) {
      const Checked<std::string> text = within_limit(place, *std::move(read));
      if (!text) return std::unexpected(text.error());
      auto file = parse_config(table, place, *text);
      if (file) file->warnings = std::move(warnings);
      return file;
    }
    // Not an error: a client must work on a host whose server configuration it may not read.
    const int cause = errno;
    if (std::error_code ignored; std::filesystem::exists(place, ignored)) {
      warnings.push_back(place + " cannot be read and is ignored: " + std::strerror(cause) + ".");
    }
  }
  return FileSettings{.path = {}, .values = {}, .warnings = std::move(warnings)};
}

Checked<Parsed> parse_command(std::string_view command, std::span<const std::string> args) {
  const Environment environment = process_environment();
  const auto file = find_config(option_table(), args, environment);
  if (!file) return std::unexpected(file.error());
  return parse_command(option_table(), command, args, *file);
}

Checked<Parsed> parse_command(std::span<const Option> table, std::string_view command,
                              std::span<const std::string> args, const FileSettings& file) {
  auto parsed = parse(table, command, args, process_environment(), file);
  if (!parsed || parsed->on("quiet")) return parsed;
  parsed->warnings.insert(parsed->warnings.end(), file.warnings.begin(), file.warnings.end());
  if (command == "serve") {
    std::vector<std::string> variables;
    for (char** entry = environ; *entry != nullptr; ++entry) variables.emplace_back(*entry);
    std::ranges::move(unknown_etcd_variables(variables), std::back_inserter(parsed->warnings));
  }
  for (const std::string& warning : parsed->warnings) {
    std::fprintf(stderr, "warning: %s\n", warning.c_str());
  }
  return parsed;
}

}  // namespace capstan::node
