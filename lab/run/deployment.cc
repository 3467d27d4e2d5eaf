#include "lab/run/deployment.h"

#include <algorithm>
#include <array>
#include <set>
#include <string_view>

#include "core/util/ascii.h"
#include "node/config/addresses.h"
#include "node/config/option_values.h"

namespace capstan::lab {

constexpr std::string_view kConditionsSuffix = "-conditions";

Consistency Deployment::consistency() const {
  using enum ConsistencyLevel;
  constexpr Consistency kByLevel[] = {{kLinearizable, kLinearizable},
                                      {kBounded, kLinearizable},
                                      {kSession, kLinearizable},
                                      {kLocal, kLinearizable},
                                      {kQuorum, kQuorum},
                                      {kLocal, kQuorum},
                                      {kBounded, kLocal},
                                      {kSession, kLocal},
                                      {kLocal, kLocal}};
  Consistency levels = kByLevel[std::to_underlying(level)];
  if (levels.read == kBounded)
    levels.max_age_ms = static_cast<std::uint32_t>(staleness / kMillisecond);
  return levels;
}

bool Deployment::is_weaker_than(const Deployment& other) const {
  using enum ComparedLevel;
  if (mode() != other.mode() || model != other.model || level == other.level) return false;
  return level == kCpLocal || level == kApLocal || other.level == kCp ||
         (level == kApWriteQuorum && other.level == kApQuorum);
}

ComparedLevel Deployment::recorded_level() const {
  if (!is_bounded()) return level;
  return mode() == Mode::kCp ? ComparedLevel::kCpLocal : ComparedLevel::kApLocal;
}

std::string Deployment::name() const {
  return std::string(to_text(level)) + std::array{"", "-lww", "-crdt"}[std::to_underlying(model)] +
         std::string(decides_locally ? kConditionsSuffix : "");
}

std::string Deployment::label() const {
  const std::array levels{"CP",         "CP bounded", "CP session",
                          "CP local",   "AP quorum",  "AP write-quorum",
                          "AP bounded", "AP session", names_level ? "AP local" : "AP"};
  return std::string(levels[std::to_underlying(level)]) +
         std::array{"", " LWW", " CRDT"}[std::to_underlying(model)] +
         (decides_locally ? " conditions" : "");
}

std::string Deployment::key() const {
  std::string text = ascii_lower(
      Deployment{.level = level, .model = model, .decides_locally = decides_locally}.label());
  std::ranges::replace(text, ' ', '_');
  std::ranges::replace(text, '-', '_');
  return text;
}

std::string Deployment::flags() const {
  std::string name =
      std::array{"",         "bounded:", "session", "local", "quorum", "read=local,write=quorum",
                 "bounded:", "session",  ""}[std::to_underlying(level)];
  if (is_bounded()) name += flag_duration(staleness);
  return "--mode=" + std::string(capstan::to_text(mode())) +
         (name.empty() ? "" : " --consistency=" + name) +
         (decides_locally ? " --conditions=local" : "");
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
    Deployment one{.level = *parse_level(name),
                   .names_level = levels.has_value(),
                   .staleness = workload.client.staleness};
    std::vector models{one.mode() == Mode::kAp && workload.script.empty() ? kLww : kNative};
    if (one.mode() == Mode::kAp && workload.has_crdt_variant) models = {kLww, kCrdt};
    for (const DataModel model : models) {
      one.model = model;
      const std::array<std::string, 3> aliases{"all", std::string(name), one.name()};
      if (std::ranges::find_first_of(aliases, wanted) != aliases.end()) chosen.push_back(one);
      for (const std::string& alias : aliases) unknown.erase(alias);
    }
  }
  if (unknown.empty() && !chosen.empty()) return chosen;
  return std::unexpected(
      "all, or a list of cp, cp-local, cp-session, cp-bounded, ap-quorum, ap-write-quorum, "
      "ap-bounded, ap-session and ap-local" +
      std::string(workload.has_crdt_variant ? ", where an AP level may end in -lww or -crdt"
                                            : "; this workload has no CRDT variant"));
}

// Like a script, a program chooses its own data types.
std::expected<std::vector<Deployment>, std::string> program_deployments(const std::string& levels) {
  const Workload program{.script = "program"};
  std::string plain = "cp", deciding;
  for (const std::string& word : node::split(levels, ',')) {
    std::string name(node::trim_whitespace(word));
    const bool decides = name.starts_with("ap-") && name.ends_with(kConditionsSuffix);
    if (decides) name.resize(name.size() - kConditionsSuffix.size());
    (decides ? deciding : plain) += ',' + name;
  }
  auto all = deployments_of(program, plain + (levels.empty() ? "," : ""));
  const auto more = deployments_of(program, "cp" + deciding);
  if (!all || !more) {
    return std::unexpected((all ? more : all).error() + "; an AP level may end in -conditions");
  }
  for (Deployment one : *more) {
    one.decides_locally = true;
    if (one.mode() == Mode::kAp) all->push_back(one);
  }
  return all;
}

}  // namespace capstan::lab
