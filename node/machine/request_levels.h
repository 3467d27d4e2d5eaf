// Chooses the consistency levels of a request. The first of these that sets a part decides it:
//
//   the request, its flag `serializable`, its keyspace, the node, the mode
//
// Invariant: a default never gives a key a weaker level than its own keyspace would.
#pragma once

#include <optional>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/cluster_version.h"

namespace capstan::node {

class RequestLevels {
 public:
  // `mode` is the one for which `defaults` were chosen. Those for AP mode do not apply to CP keys.
  RequestLevels(Consistency defaults, Mode mode) : defaults_(defaults), mode_(mode) {}

  // For keys of `rule` only.
  Consistency of(Consistency requested, const KeyspaceRule& rule) const {
    const bool inherits = mode_ == Mode::kCp || rule.mode == Mode::kAp;
    return requested.or_else(rule.consistency)
        .or_else(inherits ? defaults_ : Consistency())
        .served_in(rule.mode);
  }
  // Empty unless the request concerns keys or leases. `rule` is its route.
  Consistency of(const Request& request, const KeyspaceRule& rule,
                 const KeyspaceRules& rules) const;
  // Whether a client reads any CP keys at the level `session`.
  bool has_cp_session(Consistency requested, const KeyspaceRules& rules) const;
  // Refuses a change after which a keyspace would inherit a level that its mode cannot give.
  std::optional<Refusal> inheritance_refusal(const KeyspaceRequest& change,
                                             const KeyspaceRules& rules) const;

 private:
  Consistency defaults_;
  Mode mode_;
};

// Why the engine of `mode` cannot give the request its levels.
std::optional<Refusal> level_refusal(const Request& request, Mode mode, ClusterVersion active);

}  // namespace capstan::node
