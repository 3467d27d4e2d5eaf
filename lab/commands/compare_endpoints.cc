#include "lab/commands/compare_endpoints.h"

#include <algorithm>
#include <expected>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "lab/run/user_input.h"
#include "node/config/addresses.h"

namespace capstan::lab {
namespace {

constexpr std::string_view kEndpointFlags[] = {
    "endpoints", "lab",  "lab-token", "fault-command",           "heal-command", "user", "password",
    "cacert",    "cert", "key",       "insecure-skip-tls-verify"};

}  // namespace

bool is_endpoint_flag(std::string_view name) {
  return std::ranges::count(kEndpointFlags, name) > 0;
}

node::Checked<DeployedOptions> deployed_options(const node::Parsed& flags) {
  const auto given = [&](std::string_view name) {
    return flags.source(name) == node::Source::kFlag;
  };
  if (!has_endpoints(flags)) {
    const auto* stray = std::ranges::find_if(kEndpointFlags, given);
    if (stray == std::end(kEndpointFlags)) return {};
    return node::wrong("--" + std::string(*stray) + " requires --endpoints.");
  }
  for (const std::string name : {"net", "nodes", "durability", "mixed", "against", "sweep"}) {
    if (given(name)) return node::wrong("--endpoints cannot be combined with --" + name + '.');
  }
  DeployedOptions options{.lab = given("lab") && flags.on("lab"),
                          .lab_token = flags.text("lab-token"),
                          .fault_command = flags.text("fault-command"),
                          .heal_command = flags.text("heal-command")};
  if (options.fault_command.empty() != options.heal_command.empty())
    return node::wrong("--fault-command and --heal-command require each other.");
  if (options.lab && !options.fault_command.empty())
    return node::wrong("--lab cannot be combined with --fault-command.");
  if (given("lab-token") && !options.lab) return node::wrong("--lab-token requires --lab.");
  if (given("password") && !flags.has("user")) return node::wrong("--password requires --user.");
  const std::vector<std::string> items = node::split(flags.text("endpoints"), ',');
  constexpr char kAccepted[] = "HOST:PORT of each of 2 to 7 members";
  if (items.size() < 2 || items.size() > kLabNodesMax)
    return std::unexpected(flags.invalid("endpoints", kAccepted));
  for (const std::string& item : items) {
    const auto at = endpoint_from_flags(flags, item, kAccepted);
    if (!at) return std::unexpected(at.error());
    options.endpoints.push_back(*at);
  }
  if (!flags.has("user")) return options;
  std::tie(options.user, options.password) = login_from_flags(flags);
  if (options.user.empty()) return node::wrong("--user requires a name.");
  return options;
}

std::optional<node::UsageError> check_deployable(const DeployedOptions& options,
                                                 const Workload& workload,
                                                 const PlanOptions& plan) {
  using node::UsageError;
  if (plan.links.bits_per_second > 0)
    return UsageError{"a deployed cluster has its own links; omit --bandwidth."};
  if (plan.links.longest() > 0)
    return UsageError{
        "a deployed cluster has its own round-trip times; use --rtt=0 to run without simulated "
        "ones."};
  if (plan.nodes != options.endpoints.size())
    return UsageError{"this experiment requires " + std::to_string(plan.nodes) + " endpoints."};
  const bool injects = options.lab || !options.fault_command.empty();
  if (injects && workload.faults.empty())
    return UsageError{
        "--lab and --fault-command require a fault; choose one with --scenario or --cut."};
  Micros healed = 0;
  for (const TimedFault& fault : workload.faults) {
    if (!injects)
      return UsageError{
          "a fault on a deployed cluster requires --lab, or --fault-command and --heal-command; "
          "--scenario=none runs without faults."};
    if (options.lab && fault.stops_processes())
      return UsageError{fault.origin +
                        ": pause and kill require --fault-command and --heal-command."};
    if (fault.at < std::exchange(healed, fault.until))
      return UsageError{fault.origin + ": faults on a deployed cluster must not overlap."};
  }
  return std::nullopt;
}

}  // namespace capstan::lab
