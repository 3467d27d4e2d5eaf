// Reads flags, variables and files into settings, and formats the help for flags.
#include "node/config/options.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>
#include <utility>

#include "core/util/ascii.h"
#include "core/util/check.h"
#include "node/config/addresses.h"
#include "node/config/etcd_file.h"
#include "node/config/etcd_flags.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

using enum OptionKind;

std::string_view long_name(std::string_view name) {
  if (name == "q") return "quiet";
  if (name == "v") return "verbose";
  return name;
}

// Optimal string alignment: insertions, deletions, substitutions and neighbours swapped.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> before(b.size() + 1), last(b.size() + 1), row(b.size() + 1);
  for (std::size_t j = 0; j <= b.size(); ++j) last[j] = j;
  for (std::size_t i = 1; i <= a.size(); ++i) {
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const std::size_t substitution = last[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, substitution});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        row[j] = std::min(row[j], before[j - 2] + 1);
      }
    }
    before = last;
    last = row;
  }
  return last[b.size()];
}

UsageError unknown_flag(std::span<const Option> table, std::string_view command,
                        std::string_view written, std::string_view name) {
  std::vector<std::string> owners;
  for (const Option& option : table) {
    if (option.name == name) std::ranges::move(commands_of(option), std::back_inserter(owners));
  }
  if (!owners.empty()) {
    return {"--" + std::string(name) + " applies to " + comma_separated(owners) + ", not to " +
            std::string(command) + "."};
  }
  std::vector<std::string_view> known;
  for (const Option& option : table) {
    if (takes(option, command)) known.push_back(option.name);
  }
  const auto near = nearest(name, known);
  return {
      "unknown flag " + std::string(written) + "; " +
      (near ? "did you mean --" + *near + "?" : "see capstan help " + std::string(command) + ".")};
}

std::int64_t unit_micros(std::string_view unit) { return unit == "ms" ? 1'000 : 1'000'000; }

UsageError invalid_setting(const Setting& setting, std::string_view expected,
                           ValueError error = ValueError::kMalformed) {
  return {setting.origin + "=" + setting.written +
          (error == ValueError::kOutOfRange ? " is out of range" : " is invalid") + "; expected " +
          std::string(expected) + "."};
}

Checked<std::int64_t> numeric_setting(const Option& option, const Setting& setting) {
  const auto checked = [&](NumericValue value, std::string_view syntax,
                           std::string_view range) -> Checked<std::int64_t> {
    if (value) return *value;
    const bool malformed = value.error() == ValueError::kMalformed;
    return std::unexpected(invalid_setting(setting, malformed ? syntax : range, value.error()));
  };
  const std::string& text = setting.written;
  if (option.kind == kSwitch) return checked(switch_value(text), "true or false", "");
  if (option.kind == kBytes) {
    return checked(size_value(text), "a size such as 65536, 64KiB or 8Gi",
                   "a size from 0 to 8000000TiB");
  }
  if (option.kind == kNumber && option.unit.empty()) {
    return checked(integer_value(text), "an integer", "a signed 64-bit integer");
  }
  const std::int64_t unit = unit_micros(option.unit);
  NumericValue duration = duration_value(text, unit);
  if (duration && option.kind == kNumber) *duration /= unit;  // counts whole units
  return checked(duration, "a duration such as 250ms, 1m30s or 1d", option.range);
}

bool is_list(const Option& option) { return option.value.ends_with(",..."); }
bool is_path(const Option& option) { return option.value == "FILE" || option.value == "DIR"; }

// As in etcd. An empty name or directory is more likely an unset shell variable, and an empty token
// is a token.
bool is_unset_when_empty(const Option& option) {
  return option.etcd && option.kind == kText && option.name != "name" &&
         option.name != "data-dir" && option.name != "initial-cluster-token";
}

// Normalizes a single value or one item of a list. Free text is returned unchanged.
std::string normalized_item(const Option& option, std::string_view text) {
  std::string item(trim_whitespace(text));
  if (option.any_case || option.value == ascii_lower(option.value)) return ascii_lower(item);
  if (option.value.contains("HOST") || option.value.contains("URL")) {
    for (const std::string_view scheme : {"http://", "https://"}) {
      const std::size_t at = ascii_lower(item).find(scheme);
      if (at != std::string::npos) item.replace(at, scheme.size(), scheme);
    }
    return item;
  }
  return option.kind != kText || is_list(option) ? item : std::string(text);
}

// Appends the items of `text` that `list` does not have yet. An empty `text` resets the list.
std::string extended_list(const Option& option, std::string list, const std::string& text) {
  const std::vector<std::string> earlier = split(list, ','), items = split(text, ',');
  if (items.empty()) return text;
  for (const std::string& written : items) {
    const std::string item = normalized_item(option, written);
    if (item.empty() || std::ranges::find(earlier, item) != earlier.end()) continue;
    list += (list.empty() ? "" : ",") + item;
  }
  return list;
}

// Validates, normalizes and stores a value from any source; `where` names the flag or variable.
std::optional<UsageError> accept(const Option& option, const std::string& given,
                                 std::string_view where, Source source,
                                 const Environment& environment, Parsed& into) {
  const std::string name(option.name);
  if (given.empty() && is_unset_when_empty(option)) {
    into.settings.erase(name);
    if (option.fallback.empty()) return std::nullopt;
    return accept(option, std::string(option.fallback), where, Source::kDefault, environment, into);
  }
  const std::string value = from_etcd_value(option, given);
  const bool repeated = into.source(name) == Source::kFlag;
  Setting setting{normalized_item(option, value), source, std::string(where), value};
  if (option.kind != kText) {
    const Checked<std::int64_t> number = numeric_setting(option, setting);
    if (!number) return number.error();
    into.numbers[name] = *number;
  } else if (is_list(option)) {
    // Release 0.1.0 used only the last --endpoints flag, so its endpoints are tried first.
    setting.value = repeated && name == "endpoints"
                        ? extended_list(option, extended_list(option, "", value), into.text(name))
                        : extended_list(option, repeated ? into.text(name) : "", value);
    if (repeated) setting.written = setting.value;
  } else if (is_path(option)) {
    const std::optional<std::string> path = expand_home(value, environment);
    if (!path) return invalid_setting(setting, "a path without ~, because HOME is not set");
    setting.value = *path;
    if (path->starts_with('~')) {
      into.warnings.push_back(setting.origin + "=" + value + " is read as ./" + value +
                              ", because that path exists or the user is unknown.");
    }
  }
  if (repeated && !is_list(option) && setting.value != into.text(name)) {
    const bool first_wins = name == "config";  // find_config() has already read that file
    // The values are omitted because they may be secrets.
    into.warnings.push_back("--" + name + " is given more than once; the " +
                            (first_wins ? "first" : "last") + " value is used.");
    if (first_wins) return std::nullopt;
  }
  into.settings[name] = std::move(setting);
  return std::nullopt;
}

struct GivenFlag {
  const Option* option;
  std::string written;  // with two dashes
  std::string value;
};

// Splits `args` into flags and `words`.
Checked<std::vector<GivenFlag>> read_flags(std::span<const Option> table, std::string_view command,
                                           std::span<const std::string> args,
                                           std::vector<std::string>& words) {
  std::vector<GivenFlag> flags;
  bool flags_ended = false;
  for (std::size_t i = 0; i < args.size(); ++i) {
    const std::string& arg = args[i];
    // "-" is stdin and "-5" a value, not a flag
    const bool is_flag = !flags_ended && arg.size() > 1 && arg[0] == '-' &&
                         !(arg[1] >= '0' && arg[1] <= '9') && arg[1] != '.' && arg != "-inf";
    if (!is_flag) {
      words.push_back(arg);
      continue;
    }
    if (arg == "--") {
      flags_ended = true;
      continue;
    }
    std::string_view name = std::string_view(arg).substr(arg.starts_with("--") ? 2 : 1);
    std::optional<std::string> value;
    if (const std::size_t equals = name.find('='); equals != std::string_view::npos) {
      value = std::string(name.substr(equals + 1));
      name = name.substr(0, equals);
    }
    const std::string written = arg.substr(0, arg.find('='));
    name = long_name(name);
    const Option* option = find_option_named(table, command, name);
    if (option == nullptr) return std::unexpected(unknown_flag(table, command, written, name));
    if (!value && option->kind == kSwitch) value = "true";
    if (!value) {
      if (i + 1 == args.size()) {
        return std::unexpected(UsageError{"--" + std::string(name) + " requires a value: --" +
                                          std::string(name) + "=" + std::string(option->value)});
      }
      value = args[++i];
    }
    flags.push_back({option, "--" + std::string(name), *std::move(value)});
  }
  return flags;
}

// The sources of one run, and their precedence.
class SettingSources {
 public:
  SettingSources(std::vector<GivenFlag> flags, const Environment& environment,
                 const FileSettings& file)
      : flags_(std::move(flags)), environment_(environment), file_(file) {}

  // Reads --config-file, if it is set. As in etcd, it replaces etcd's flags and variables.
  Checked<void> load_etcd_file(std::span<const Option> table, std::string_view command,
                               Parsed& into);
  Checked<void> apply(std::span<const Option> table, std::string_view command, Parsed& into) const;

 private:
  bool is_replaced(const Option& option) const {
    return etcd_file_ && option.etcd && option.name != "config-file";
  }
  std::optional<Setting> variable(std::string_view prefix, const Option& option,
                                  Source source) const;
  std::optional<Setting> etcd_variable(const Option& option) const;
  // The setting that applies unless a flag overrides it.
  std::optional<Setting> background(const Option& option) const;

  std::vector<GivenFlag> flags_;
  const Environment& environment_;
  const FileSettings& file_;
  std::optional<EtcdFile> etcd_file_;
};

std::optional<Setting> SettingSources::variable(std::string_view prefix, const Option& option,
                                                Source source) const {
  const std::string name = environment_name(prefix, option.name);
  const std::optional<std::string> value = environment_(name);
  if (!value || value->empty()) return std::nullopt;
  return Setting{*value, source, name};
}

std::optional<Setting> SettingSources::etcd_variable(const Option& option) const {
  if (!option.etcd) return std::nullopt;
  if (auto found = variable("ETCD_", option, Source::kEtcdEnvironment)) return found;
  return variable("ETCD_EXPERIMENTAL_", option, Source::kEtcdEnvironment);
}

std::optional<Setting> SettingSources::background(const Option& option) const {
  if (auto own = variable("CAPSTAN_", option, Source::kEnvironment)) return own;
  if (auto theirs = etcd_variable(option); theirs && !is_replaced(option)) return theirs;
  if (etcd_file_) {
    const auto row = etcd_file_->entries.find(option.name);
    if (row != etcd_file_->entries.end() && !row->second.value.empty()) {
      return Setting{row->second.value, Source::kFile, row->second.origin};
    }
  }
  if (const auto row = file_.values.find(option.name); row != file_.values.end()) {
    return Setting{row->second, Source::kFile, file_.path + ": " + row->first};
  }
  if (option.fallback.empty()) return std::nullopt;
  return Setting{std::string(option.fallback), Source::kDefault, "--" + std::string(option.name)};
}

Checked<void> SettingSources::load_etcd_file(std::span<const Option> table,
                                             std::string_view command, Parsed& into) {
  const Option* option = find_option_named(table, command, "config-file");
  if (option == nullptr) return {};
  std::string path = background(*option).value_or(Setting{}).value;
  for (const GivenFlag& flag : flags_) {
    if (flag.option == option) path = flag.value;
  }
  if (path.empty()) return {};
  path = expand_home(path, environment_).value_or(path);
  const Checked<std::string> text = read_config_text(path);
  if (!text) return std::unexpected(text.error());
  Checked<EtcdFile> file = parse_etcd_file(table, path, *text);
  if (!file) return std::unexpected(file.error());
  std::ranges::move(file->warnings, std::back_inserter(into.warnings));
  etcd_file_ = *std::move(file);

  std::vector<std::string> replaced;
  for (const GivenFlag& flag : flags_) {
    if (is_replaced(*flag.option)) replaced.push_back(flag.written);
  }
  for (const Option& other : table) {
    const std::optional<Setting> theirs = etcd_variable(other);
    if (theirs && is_replaced(other)) replaced.push_back(theirs->origin);
  }
  if (!replaced.empty()) {
    into.warnings.push_back("as in etcd, " + path +
                            " replaces etcd's flags and variables; ignoring " +
                            comma_separated(replaced) + ".");
  }
  return {};
}

Checked<void> SettingSources::apply(std::span<const Option> table, std::string_view command,
                                    Parsed& into) const {
  for (const Option& option : table) {
    const std::optional<Setting> found = takes(option, command) ? background(option) : std::nullopt;
    if (!found) continue;
    const auto error =
        accept(option, found->value, found->origin, found->source, environment_, into);
    CAPSTAN_ASSERT(!error || found->source != Source::kDefault);
    if (error) return std::unexpected(*error);
  }
  for (const GivenFlag& flag : flags_) {
    if (is_replaced(*flag.option)) continue;
    const auto error =
        accept(*flag.option, flag.value, flag.written, Source::kFlag, environment_, into);
    if (error) return std::unexpected(*error);
  }
  return {};
}

}  // namespace

std::vector<std::string> wrap_words(std::string_view text, std::size_t width) {
  std::vector<std::string> lines(1);
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    if (!lines.back().empty() && lines.back().size() + 1 + word.size() > width)
      lines.emplace_back();
    if (!lines.back().empty()) lines.back() += ' ';
    lines.back() += word;
  }
  return lines;
}

std::string environment_name(std::string_view prefix, std::string_view name) {
  std::string out{prefix};
  for (const char c : name) out += c == '-' ? '_' : static_cast<char>(c >= 'a' ? c - 32 : c);
  return out;
}

const Option* find_option_named(std::span<const Option> table, std::string_view command,
                                std::string_view name) {
  const auto found = std::ranges::find_if(table, [&](const Option& option) {
    return option.name == (option.etcd ? without_experimental(name) : name) &&
           takes(option, command);
  });
  return found == table.end() ? nullptr : &*found;
}

bool Parsed::has(std::string_view name) const {
  const auto it = settings.find(name);
  return it != settings.end() && it->second.source != Source::kDefault;
}
bool Parsed::on(std::string_view name) const { return number(name) != 0; }
std::string Parsed::text(std::string_view name) const {
  const auto it = settings.find(name);
  return it == settings.end() ? std::string{} : it->second.value;
}
std::int64_t Parsed::number(std::string_view name) const {
  const auto it = numbers.find(name);
  return it == numbers.end() ? 0 : it->second;
}
std::int64_t Parsed::micros(std::string_view name) const { return number(name); }
Source Parsed::source(std::string_view name) const {
  const auto it = settings.find(name);
  return it == settings.end() ? Source::kDefault : it->second.source;
}

UsageError Parsed::invalid(std::string_view name, std::string_view expected) const {
  const auto it = settings.find(name);
  if (it != settings.end()) return invalid_setting(it->second, expected);
  return {"--" + std::string(name) + " is required; expected " + std::string(expected) + "."};
}

std::string Parsed::with_sources(const std::string& message) const {
  std::string sources;
  for (std::size_t at = 0; (at = message.find("--", at)) != std::string::npos;) {
    const std::size_t end = message.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-", at);
    const std::string name = message.substr(at + 2, end - at - 2);
    at = end;
    if (!has(name) || source(name) == Source::kFlag) continue;
    const std::string note = " (--" + name + " is set by " + settings.at(name).origin + ")";
    if (!sources.contains(note) && !message.contains(note)) sources += note;
  }
  return message + sources;
}

Environment process_environment() {
  return [](const std::string& name) -> std::optional<std::string> {
    const char* value = std::getenv(name.c_str());
    return value == nullptr ? std::nullopt : std::optional<std::string>(value);
  };
}

Checked<Parsed> parse(std::span<const Option> table, std::string_view command,
                      std::span<const std::string> args, const Environment& environment,
                      const FileSettings& file) {
  const std::vector<Option> options = with_etcd_flags(table);
  Parsed parsed;
  Checked<std::vector<GivenFlag>> flags = read_flags(options, command, args, parsed.words);
  if (!flags) return std::unexpected(flags.error());
  SettingSources sources(*std::move(flags), environment, file);
  Checked<void> done = sources.load_etcd_file(options, command, parsed);
  if (done) done = sources.apply(options, command, parsed);
  if (done && find_option_named(options, command, "config-file") != nullptr) {
    done = apply_etcd_flags(parsed);
  }
  if (!done) return std::unexpected(done.error());
  return parsed;
}

std::string flag_usage(const Option& option) {
  return "--" + std::string(option.name) + (option.value.empty() ? "" : "=") +
         std::string(option.value);
}

std::string flag_description(const Option& option) {
  if (option.fallback.empty()) return std::string(option.help);
  const bool bare = option.fallback.back() >= '0' && option.fallback.back() <= '9';
  return std::string(option.help) + " (default: " + std::string(option.fallback) +
         (bare && !option.unit.empty() ? " " + std::string(option.unit) : "") + ")";
}

std::string options_help(std::span<const Option> table, std::string_view command) {
  constexpr std::size_t kColumn = 30, kWidth = 80;
  std::string out;
  for (const Option& option : table) {
    if (!takes(option, command)) continue;
    std::string left = "  " + flag_usage(option);
    if (left.size() + 2 > kColumn) out += std::exchange(left, "") + "\n";
    for (const std::string& line : wrap_words(flag_description(option), kWidth - kColumn)) {
      left.resize(kColumn, ' ');
      out += std::exchange(left, "") + line + "\n";
    }
  }
  return out;
}

std::optional<std::string> nearest(std::string_view word, std::span<const std::string_view> known) {
  constexpr std::size_t kWordBytesMax = 128;  // above every known word; bounds the work
  if (word.size() > kWordBytesMax) return {};
  const auto distance = [word](std::string_view candidate) {
    return edit_distance(word, candidate);
  };
  const std::string_view found = known.empty() ? "" : std::ranges::min(known, {}, distance);
  // a third of the word may be wrong, and at least one letter
  if (found.empty() || distance(found) > std::max<std::size_t>(1, found.size() / 3)) return {};
  return std::string(found);
}

}  // namespace capstan::node
