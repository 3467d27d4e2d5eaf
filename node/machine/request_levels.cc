#include "node/machine/request_levels.h"

#include <algorithm>
#include <string>
#include <variant>

#include "ap/engine/level_gate.h"
#include "cp/state/txn.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"

namespace capstan::node {
namespace {

bool is_marked_serializable(const RequestBody& body) {
  if (const auto* range = std::get_if<RangeRequest>(&body)) return range->serializable;
  const auto* txn = std::get_if<TxnRequest>(&body);
  return txn != nullptr && cp::is_serializable(*txn);
}

// The rule of a key can change only at the start or the end of a prefix.
bool has_one_default(const RequestBody& body, const KeyspaceRule& rule,
                     const KeyspaceRules& rules) {
  bool same = true;
  each_named_range(body, [&](const KeyBounds& bounds) {
    const auto check = [&](const std::string& key) {
      same = same && (!bounds.contains(key) || rules.of(key).consistency == rule.consistency);
    };
    check(bounds.from);
    if (bounds.single) return;
    for (const KeyspaceRule& other : rules.all()) {
      check(other.prefix);
      check(end_of_prefix(other.prefix));
    }
  });
  return same;
}

}  // namespace

Consistency RequestLevels::of(const Request& request, const KeyspaceRule& rule,
                              const KeyspaceRules& rules) const {
  using enum ConsistencyLevel;
  const RequestBody& body = request.body;
  const bool uses_keys = traits_of(body).metric <= traits::kTxn;
  const bool uses_leases = !uses_keys && is_lease_request(body);
  if (request.caller.node_itself || (!uses_keys && !uses_leases)) return {};
  Consistency levels = of(request.consistency, rule);
  const bool is_default = request.consistency.read == kUnset;
  if (is_default && is_marked_serializable(body)) return {kLocal, levels.write};
  // One CP request can span keyspaces.
  if (rule.mode == Mode::kCp && levels.read != kLinearizable &&
      (uses_leases || (is_default && !has_one_default(body, rule, rules)))) {
    return {kLinearizable, levels.write};
  }
  return levels;
}

bool RequestLevels::has_cp_session(Consistency requested, const KeyspaceRules& rules) const {
  return std::ranges::any_of(rules.all(), [&](const KeyspaceRule& rule) {
    return rule.mode == Mode::kCp && of(requested, rule).read == ConsistencyLevel::kSession;
  });
}

std::optional<Refusal> RequestLevels::inheritance_refusal(const KeyspaceRequest& change,
                                                          const KeyspaceRules& rules) const {
  using enum KeyspaceRequest::Action;
  const KeyspaceRule* const existing = rules.find(change.rule.prefix);
  KeyspaceRule rule = change.rule;
  if (change.action == kConfigure && existing != nullptr && rule.sets_levels()) {
    rule.mode = existing->mode;
  } else if ((change.action == kSwitch || change.action == kObstacles) && existing != nullptr) {
    if (rule.consistency.empty()) rule.consistency = existing->consistency;
  } else if (change.action != kCreate) {
    return std::nullopt;
  }
  const auto why = unsupported_in(rule.mode, of({}, rule));
  if (!why || unsupported_in(rule.mode, rule.consistency))
    return std::nullopt;  // the log refuses it
  return Refusal{Reason::kNotSupported,
                 "the keyspace would inherit serve --consistency=" + to_text(defaults_) + ", and " +
                     std::string(*why) + ". Give it levels of its own with --consistency"};
}

std::optional<Refusal> level_refusal(const Request& request, Mode mode, ClusterVersion active) {
  Consistency used = request.levels;
  if (!unsupported_in(mode, used) && (mode == Mode::kCp || active >= ClusterVersion::k3)) return {};
  if (!is_write(request.body)) used.write = ConsistencyLevel::kUnset;
  if (is_blind_write(request.body)) used.read = ConsistencyLevel::kUnset;
  if (const auto why = unsupported_in(mode, used)) {
    return Refusal{mode == Mode::kAp ? Reason::kNotInAp : Reason::kNotSupported, std::string(*why)};
  }
  if (mode == Mode::kCp || active >= ClusterVersion::k3 ||
      (!ap::needs_peers(used.read) && !ap::needs_peers(used.write))) {
    return std::nullopt;
  }
  return Refusal{Reason::kNotSupported, "the level " + to_text(request.levels) +
                                            " requires cluster version 3, but version " +
                                            std::to_string(number_of(active)) +
                                            " is active until all members are upgraded"};
}

}  // namespace capstan::node
