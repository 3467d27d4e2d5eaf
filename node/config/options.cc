#include "node/config/options.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>
#include <utility>

#include "core/util/ascii.h"
#include "core/util/check.h"
#include "node/config/addresses.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

constexpr std::string_view kClientCommands =
    "put get del list watch backup incr redis txn compact lease outcome conflicts restore explain "
    "heal-report status top members keyspace switch-mode auth user role lab plan";
constexpr std::string_view kLogIn = "clients -status -top -lab -plan serve";
constexpr std::string_view kIgnoredHelp = "ignored; accepted for etcd compatibility";

using enum OptionKind;
constexpr Option kOptions[] = {
    // serve
    {"mode", kText, "cp|ap", "", "",
     "cp: linearizable, requires a quorum; ap: always writable, eventually consistent",
     "serve keyspace switch-mode"},
    {"merge", kText, "lww|counter", "", "",
     "conflict resolution (AP); counter allows only counters", "keyspace switch-mode"},
    {"listen", kText, "HOST[:PORT]", "", "",
     "client address (default port: 2379); peers use the next port", "serve"},
    {"join", kText, "[NAME=]HOST[:PORT],...", "", "",
     "client addresses of all initial members, identical on every node, or of an existing cluster "
     "to join",
     "serve"},
    {"name", kText, "NAME", "", "", "member name of this node", "serve", true},
    {"data-dir", kText, "DIR", "", "", "data directory (default: ./NAME.capstan)", "serve", true},
    {"durability", kText, "sync|interval|none", "sync", "",
     "fsync the WAL before each acknowledgement, periodically or never", "serve"},
    {"durability", kText, "sync|interval|none", "", "",
     "fsync policy of an AP keyspace (default: the node's)", "keyspace switch-mode"},
    {"siblings", kText, "RULE", "", "",
     "handling of concurrent MV.SET values in a switch to CP: refuse (default), latest or keep",
     "keyspace switch-mode", false, kAnyCase},
    {"types", kText, "TYPE,...", "", "",
     "create: allowed types among string, number, hash, set, zset, json, hyperloglog, register, "
     "list (default: all)",
     "keyspace", false, kAnyCase},
    {"lab", kSwitch, "", "", "", "allow fault injection with capstan lab", "serve"},
    {"one-way", kSwitch, "", "", "", "delay, loss: affect only frames sent by the first side",
     "lab"},
    {"above", kBytes, "BYTES", "0", "", "loss: drop only frames larger than this", "lab"},
    {"lab-token", kText, "TEXT", "", "",
     "shared secret for fault injection; prefer CAPSTAN_LAB_TOKEN", "serve lab top"},
    {"beside", kText, "HOST[:PORT],...", "", "",
     "nodes of a second cluster to show in the dashboard", "serve"},
    {"listen-client-urls", kText, "URL,...", "http://127.0.0.1:2379", "", "client listen URLs",
     "serve", true},
    {"advertise-client-urls", kText, "URL,...", "", "",
     "client URLs to publish (default: the listen URLs)", "serve", true},
    {"listen-peer-urls", kText, "URL,...", "http://127.0.0.1:2380", "", "peer listen URLs", "serve",
     true},
    {"initial-advertise-peer-urls", kText, "URL,...", "", "",
     "peer URLs to publish (default: the listen URLs)", "serve", true},
    {"initial-cluster", kText, "NAME=URL,...", "", "", "peer URLs of the initial members", "serve",
     true},
    {"initial-cluster-token", kText, "TEXT", "capstan", "",
     "distinguishes clusters with the same member names", "serve", true},
    {"initial-cluster-state", kText, "new|existing", "new", "", "use existing after members add",
     "serve", true},
    {"witness", kText, "NAME", "", "",
     "member that votes but stores no data; identical on every node (CP)", "serve"},
    {"cert-file", kText, "FILE", "", "", "PEM certificate chain; enables TLS on the client port",
     "serve", true},
    {"key-file", kText, "FILE", "", "", "private key for --cert-file", "serve", true},
    {"trusted-ca-file", kText, "FILE", "", "", "require client certificates signed by this CA",
     "serve", true},
    {"client-cert-auth", kSwitch, "", "", "",
     "identify users by certificate; requires --trusted-ca-file", "serve", true},
    {"auth-token", kText, "simple", "simple", "", "token type", "serve", true},
    {"auth-token-ttl", kNumber, "TIME", "300", "s", "idle timeout of a login token", "serve", true},
    {"bcrypt-cost", kText, "N", "", "", kIgnoredHelp, "serve", true},
    {"peer-cert-file", kText, "FILE", "", "", "PEM certificate chain; enables TLS between peers",
     "serve", true},
    {"peer-key-file", kText, "FILE", "", "", "private key for --peer-cert-file", "serve", true},
    {"peer-trusted-ca-file", kText, "FILE", "", "", "require peer certificates signed by this CA",
     "serve", true},
    {"peer-client-cert-auth", kSwitch, "", "", "", "implied by --peer-trusted-ca-file", "serve",
     true},
    {"heartbeat-interval", kDuration, "MS", "50", "ms", "time between heartbeats", "serve", true},
    {"election-timeout", kDuration, "MS", "250", "ms",
     "time without a heartbeat before an election; at least 5 heartbeat intervals", "serve", true},
    {"auto-compaction-mode", kText, "periodic|revision", "periodic", "",
     "retain CP history by age or by count", "serve", true},
    {"auto-compaction-retention", kText, "TIME|N", "0", "",
     "CP history to keep: a duration (a bare number is hours) or a revision count; 0 keeps all",
     "serve", true},
    {"quota-backend-bytes", kBytes, "BYTES", "0", "",
     "reject CP puts above this data size; 0 disables", "serve", true},
    {"quota-ap-bytes", kBytes, "BYTES", "0", "",
     "reject puts to an AP keyspace above this data size; 0 disables", "serve"},
    {"cors", kText, "ORIGIN,...", "", "", "other web origins whose pages may send requests, or *",
     "serve"},
    {"host-whitelist", kText, "HOST,...", "", "",
     "further host names that browsers may use without TLS, or *", "serve"},
    {"max-clients", kNumber, "N", "10000", "",
     "most client connections; fewer if the open file limit is low", "serve"},
    {"max-client-memory", kBytes, "BYTES", "256MiB", "",
     "memory for all client connections; the default grows with --max-reply-bytes", "serve"},
    {"max-read-bytes", kBytes, "BYTES", "512MiB", "", "most data that one request may read",
     "serve"},
    {"max-reply-bytes", kBytes, "BYTES", "64MiB", "", "largest reply that is not streamed",
     "serve"},
    {"max-write-bytes", kBytes, "BYTES", "64MiB", "", "most data that one request may write",
     "serve"},
    {"max-cluster-version", kNumber, "N", "", "",
     "do not activate a newer cluster version, so that a downgrade stays possible", "serve"},
    {"max-clock-offset", kDuration, "TIME", "1s", "ms",
     "largest accepted difference between the members' clocks", "serve"},
    {"scrub-interval", kDuration, "TIME", "1h", "s",
     "time between disk corruption scans; 0 disables", "serve"},
    {"wal-segment-bytes", kBytes, "BYTES", "64MiB", "", "WAL segment size", "serve"},
    {"free-bytes-min", kBytes, "BYTES", "", "",
     "reject writes below this much free disk space (default: the larger of 512 MiB and 5%)",
     "serve"},
    {"record", kSwitch, "", "", "",
     "record requests (without values) and peer reachability for capstan replay, in incident.jsonl "
     "in the data directory",
     "serve"},
    {"record-bytes", kBytes, "BYTES", "64MiB", "", "approximate size limit of the recording",
     "serve"},
    {"log-level", kText, "debug|info|warn|error|off", "info", "", "minimum level of the server log",
     "serve", true},
    {"log-format", kText, "text|json", "text", "", "format of the server log on stderr", "serve"},
    {"logger", kText, "NAME", "", "", kIgnoredHelp, "serve", true},
    {"log-outputs", kText, "NAME", "", "", kIgnoredHelp, "serve", true},
    {"snapshot-count", kText, "N", "", "", kIgnoredHelp, "serve", true},
    {"enable-v2", kSwitch, "", "", "", kIgnoredHelp, "serve", true},
    {"pre-vote", kSwitch, "", "", "", "always on; accepted for etcd compatibility", "serve", true},
    {"strict-reconfig-check", kSwitch, "", "", "", "always on; accepted for etcd compatibility",
     "serve", true},

    // put, get, del and those that ask
    {"prefix", kSwitch, "", "", "", "select all keys that start with KEY", "get del watch role"},
    {"stale", kSwitch, "", "", "", "read the local replica, which may be stale, and report its age",
     "get list"},
    {"keys-only", kSwitch, "", "", "", "omit the values", "get"},
    {"limit", kNumber, "N", "0", "", "return at most N keys; 0 returns all", "get list"},
    {"physical", kSwitch, "", "", "",
     "wait until the compacted data is removed from this node's disk", "compact"},
    {"rev", kNumber, "REVISION", "0", "", "revision to read at or watch from in CP mode",
     "get list watch"},
    {"request-id", kText, "ID", "", "", "idempotency key; retries with the same ID apply once",
     "put del incr redis txn compact lease"},
    {"by", kNumber, "N", "1", "", "amount to add; may be negative", "incr"},
    {"of-request", kText, "ID", "", "", "look up the write by its --request-id", "outcome"},
    {"lease", kText, "ID", "", "", "attach the key to this lease", "put"},
    {"keys", kSwitch, "", "", "", "show: also list the attached keys", "lease"},
    {"once", kSwitch, "", "", "", "keep-alive: renew once and exit", "lease"},
    {"from-data-dir", kText, "DIR", "", "",
     "restore from a stopped member's data directory instead of a file", "restore-backup"},
    {"bump-revision", kNumber, "N", "0", "",
     "add N to the restored revision; requires --mark-compacted", "restore-backup"},
    {"mark-compacted", kSwitch, "", "", "", "compact the history up to the bumped revision",
     "restore-backup"},
    {"skip-hash-check", kSwitch, "", "", "",
     "import an etcd database without a valid SHA-256, such as member/snap/db", "restore-backup"},
    {"verify", kSwitch, "", "", "", "check an existing FILE instead of saving one", "backup"},
    {"learner", kSwitch, "", "", "", "add: the member does not vote until promoted", "members"},
    {"as-witness", kSwitch, "", "", "", "add: the member votes but stores no data", "members"},
    {"no-password", kSwitch, "", "", "", "add, password: authenticate by certificate only", "user"},
    {"keyspace", kText, "PREFIX", "", "",
     "select one AP keyspace; \"\" selects keys outside any keyspace (default: all)",
     "conflicts restore heal-report"},
    {"dry-run", kSwitch, "", "", "", "report the effect without changing anything", "switch-mode"},
    {"without", kText, "NAME,...", "", "", "switch to CP without these unreachable members",
     "switch-mode"},
    {"confirm", kText, "NAME", "", "", "remove, drop: confirm by repeating the name",
     "members keyspace"},
    {"force", kSwitch, "", "", "",
     "remove: proceed without a majority; safe only if the other side will not remove this one "
     "(AP)",
     "members"},
    {"for", kDuration, "TIME", "60s", "s", "duration of the fault", "lab"},
    {"endpoints", kText, "HOST:PORT,...", "127.0.0.1:2379", "",
     "node addresses, tried in order; use https:// for TLS", "clients"},
    {"cacert", kText, "FILE", "", "", "CA certificates in PEM (default: system CAs)", "clients"},
    {"cert", kText, "FILE", "", "", "TLS client certificate", "clients"},
    {"key", kText, "FILE", "", "", "private key for --cert", "clients"},
    {"insecure-skip-tls-verify", kSwitch, "", "", "",
     "do not verify server certificates (insecure)", "clients"},
    {"user", kText, "NAME[:PASSWORD]", "", "", "log in; prompts if no password is given", kLogIn},
    {"password", kText, "PASSWORD", "", "", "password for --user", kLogIn},
    {"node", kText, "NAME", "", "", "send the request to this member",
     "clients -conflicts -explain -heal-report -top -members -lab -plan"},
    {"timeout", kDuration, "TIME", "5s", "s", "response timeout; keep it above the server's own",
     "clients"},
    {"json", kSwitch, "", "", "", "print JSON with stable field names", "clients"},
    {"plain", kSwitch, "", "", "", "print tab-separated fields without a header", "clients"},
    {"quiet", kSwitch, "", "", "", "print only errors (-q)", "clients"},
    {"verbose", kSwitch, "", "", "", "also print IDs, revisions and timings (-v)", "clients"},
    {"no-color", kSwitch, "", "", "", "disable color, as NO_COLOR does", "clients"},
    {"config", kText, "FILE", "", "", "configuration file; see capstan help config",
     "serve clients"},
};

std::string environment_name(std::string_view prefix, std::string_view name) {
  std::string out{prefix};
  for (const char c : name) out += c == '-' ? '_' : static_cast<char>(c >= 'a' ? c - 32 : c);
  return out;
}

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
  return checked(duration, "a duration such as 250ms, 1m30s or 1d",
                 "a duration from 0 to 100000000d");
}

bool is_list(const Option& option) { return option.value.ends_with(",..."); }
bool is_path(const Option& option) { return option.value == "FILE" || option.value == "DIR"; }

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
std::optional<UsageError> accept(const Option& option, const std::string& value,
                                 std::string_view where, Source source,
                                 const Environment& environment, Parsed& into) {
  const std::string name(option.name);
  const bool repeated = into.source(name) == Source::kFlag;
  Setting setting{normalized_item(option, value), source, std::string(where), value};
  if (option.kind != kText) {
    const Checked<std::int64_t> number = numeric_setting(option, setting);
    if (!number) return number.error();
    into.numbers[name] = *number;
  } else if (is_list(option)) {
    setting.value = extended_list(option, repeated ? into.text(name) : "", value);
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

// What the environment and the defaults say, before any flag.
std::optional<UsageError> accept_background(std::span<const Option> table, std::string_view command,
                                            const Environment& environment,
                                            const FileSettings& file, Parsed& into) {
  for (const Option& option : table) {
    if (!takes(option, command)) continue;
    const std::string own = environment_name("CAPSTAN_", option.name);
    const std::string theirs = environment_name("ETCD_", option.name);
    std::optional<UsageError> error;
    if (const auto value = environment(own); value && !value->empty()) {
      error = accept(option, *value, own, Source::kEnvironment, environment, into);
    } else if (const auto old = option.etcd ? environment(theirs) : std::nullopt;
               old && !old->empty()) {
      error = accept(option, *old, theirs, Source::kEtcdEnvironment, environment, into);
    } else if (const auto row = file.values.find(option.name); row != file.values.end()) {
      error = accept(option, row->second, file.path + ": " + row->first, Source::kFile, environment,
                     into);
    } else if (!option.fallback.empty()) {
      error = accept(option, std::string(option.fallback), "--" + std::string(option.name),
                     Source::kDefault, environment, into);
      CAPSTAN_ASSERT(!error);
    }
    if (error) return error;
  }
  return std::nullopt;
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

std::span<const Option> option_table() { return kOptions; }

std::vector<std::string> commands_of(const Option& option) {
  std::vector<std::string> names;
  for (const std::string& word : split(option.commands, ' ')) {
    if (word.starts_with('-')) {
      std::erase(names, word.substr(1));
    } else {
      std::ranges::move(split(word == "clients" ? kClientCommands : word, ' '),
                        std::back_inserter(names));
    }
  }
  return names;
}

bool takes(const Option& option, std::string_view command) {
  // It is told about a node as serve is.
  if (command == "restore-backup" && takes(option, "serve")) return true;
  return option.commands.empty() || std::ranges::count(commands_of(option), command) > 0;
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
  Parsed parsed;
  if (auto error = accept_background(table, command, environment, file, parsed)) {
    return std::unexpected(*error);
  }
  bool flags_ended = false;
  for (std::size_t i = 0; i < args.size(); ++i) {
    const std::string& arg = args[i];
    // "-" is stdin and "-5" a value, not a flag
    const bool is_flag = !flags_ended && arg.size() > 1 && arg[0] == '-' &&
                         !(arg[1] >= '0' && arg[1] <= '9') && arg[1] != '.';
    if (!is_flag) {
      parsed.words.push_back(arg);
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
    const auto option = std::ranges::find_if(
        table, [&](const Option& o) { return o.name == name && takes(o, command); });
    if (option == table.end()) return std::unexpected(unknown_flag(table, command, written, name));
    if (!value && option->kind == kSwitch) value = "true";
    if (!value) {
      if (i + 1 == args.size()) {
        return std::unexpected(UsageError{"--" + std::string(name) + " requires a value: --" +
                                          std::string(name) + "=" + std::string(option->value)});
      }
      value = args[++i];
    }
    if (auto error =
            accept(*option, *value, "--" + std::string(name), Source::kFlag, environment, parsed)) {
      return std::unexpected(*error);
    }
  }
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
  const auto distance = [word](std::string_view candidate) {
    return edit_distance(word, candidate);
  };
  const std::string_view found = known.empty() ? "" : std::ranges::min(known, {}, distance);
  // a third of the word may be wrong, and at least one letter
  if (found.empty() || distance(found) > std::max<std::size_t>(1, found.size() / 3)) return {};
  return std::string(found);
}

}  // namespace capstan::node
