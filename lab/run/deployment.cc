#include "lab/run/deployment.h"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>

#include "core/util/ascii.h"
#include "node/config/addresses.h"
#include "node/config/option_values.h"

namespace capstan::lab {

Consistency Deployment::consistency() const {
  using enum ConsistencyLevel;
  constexpr Consistency kByLevel[] = {{kLinearizable, kLinearizable},
                                      {kLocal, kLinearizable},
                                      {kQuorum, kQuorum},
                                      {kSession, kLocal},
                                      {kLocal, kLocal}};
  return kByLevel[std::to_underlying(level)];
}

std::string Deployment::label() const {
  const std::array levels{"CP", "CP local", "AP quorum", "AP session",
                          names_level ? "AP local" : "AP"};
  return std::string(levels[std::to_underlying(level)]) +
         std::array{"", " LWW", " CRDT"}[std::to_underlying(model)];
}

std::string Deployment::key() const {
  std::string text = ascii_lower(Deployment{level, model}.label());
  std::ranges::replace(text, ' ', '_');
  return text;
}

std::string Deployment::flags() const {
  const std::string name =
      std::array{"", "local", "quorum", "session", ""}[std::to_underlying(level)];
  return "--mode=" + std::string(capstan::to_text(mode())) +
         (name.empty() ? "" : " --consistency=" + name);
}

std::expected<std::vector<Deployment>, std::string> deployments_of(
    const Workload& workload, const std::optional<std::string>& levels) {
  using enum DataModel;
  std::set<std::string> wanted;
  for (const std::string& name : node::split(levels.value_or("cp,ap-local"), ','))
    wanted.emplace(node::trim_whitespace(name));
  std::set<std::string> unknown = wanted;
  std::vector<Deployment> chosen;
  for (const std::string_view name : kComparedLevels) {
    Deployment one{.level = *parse_level(name), .names_level = levels.has_value()};
    std::vector models{one.mode() == Mode::kAp && workload.script.empty() ? kLww : kNative};
    if (one.mode() == Mode::kAp && workload.has_crdt_variant) models = {kLww, kCrdt};
    for (const DataModel model : models) {
      one.model = model;
      const std::array<std::string, 3> aliases{
          "all", std::string(name),
          std::string(name) + std::array{"", "-lww", "-crdt"}[std::to_underlying(model)]};
      if (std::ranges::find_first_of(aliases, wanted) != aliases.end()) chosen.push_back(one);
      for (const std::string& alias : aliases) unknown.erase(alias);
    }
  }
  if (unknown.empty() && !chosen.empty()) return chosen;
  return std::unexpected("all, or a list of cp, cp-local, ap-quorum, ap-session and ap-local" +
                         std::string(workload.has_crdt_variant
                                         ? ", where an AP level may end in -lww or -crdt"
                                         : "; this workload has no CRDT variant"));
}

}  // namespace capstan::lab
