#include "lab/run/user_input.h"

#include "core/util/ascii.h"
#include "net/peer/faults.h"
#include "node/config/addresses.h"
#include "node/config/option_values.h"
#include "node/config/terminal.h"
#include "node/config/tls_flags.h"
#include "node/config/words.h"

namespace capstan::lab {

std::string unexpected_argument(const node::Parsed& parsed) {
  return "unexpected argument \"" + parsed.words.front() + "\"; this command accepts only flags.";
}

node::Checked<NodeAddress> endpoint_from_flags(const node::Parsed& flags, const std::string& item,
                                               std::string_view accepted) {
  const auto at = node::endpoint_of(item, node::asks_for_tls(flags));
  if (!at) return std::unexpected(flags.invalid("endpoints", accepted));
  const auto tls = at->tls ? node::client_tls(flags) : nullptr;
  if (!tls) return std::unexpected(tls.error());
  return NodeAddress{at->host, static_cast<std::uint16_t>(at->port), *tls};
}

std::pair<std::string, Password> login_from_flags(const node::Parsed& flags) {
  const std::string user = flags.text("user"), name = user.substr(0, user.find(':'));
  if (name.empty() || flags.has("password")) return {name, Password(flags.text("password"))};
  if (name != user) return {name, Password(user.substr(name.size() + 1))};
  return {name, node::read_secret("Password for " + name + ": ")};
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

node::Checked<std::int64_t> bandwidth_flag(const node::Parsed& flags) {
  if (!flags.has("bandwidth")) return 0;
  const node::NumericValue rate = node::bandwidth_value(flags.text("bandwidth"));
  if (rate && (*rate == 0 || (*rate >= net::kBandwidthMin && *rate <= net::kBandwidthMax))) {
    return *rate;
  }
  return std::unexpected(flags.invalid("bandwidth", "100kbit to 10Gbit, such as 5Mbit"));
}

bool is_mode_name(std::string_view text) {
  const std::string lower = ascii_lower(text);
  return lower == "cp" || lower == "ap";
}

}  // namespace capstan::lab
