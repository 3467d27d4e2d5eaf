// An immutable snapshot of the members, keyspace rules and users, and the routing of requests.
//
// A node replaces its catalog when one of the three changes. A request holds one catalog while it
// is routed and authorized, so an answer that changes the rules meanwhile does not affect it.
//
// Invariant: the first rule is the default one, so every key has a rule.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/member.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/check.h"
#include "engine/auth.h"

namespace capstan {

class Catalog {
 public:
  Catalog(std::vector<Member> members, KeyspaceRules rules, const Auth& users)
      : members_(std::move(members)), rules_(std::move(rules)), users_(users) {
    CAPSTAN_ASSERT(rules_.own().prefix.empty());
  }

  const std::vector<Member>& members() const { return members_; }
  const KeyspaceRules& rules() const { return rules_; }
  const Auth& users() const { return users_; }

 private:
  struct Users final : Auth {
    explicit Users(const Auth& source) : Auth(source) {}
  };

  const std::vector<Member> members_;
  const KeyspaceRules rules_;
  const Users users_;
};

// The name of a keyspace in messages.
inline std::string called(const KeyspaceRule& rule) {
  return rule.prefix.empty() ? "the default keyspace" : "\"" + rule.prefix + "\"";
}

struct Route {
  // The rule of the request's keys, within the catalog. A request without keys gets the rule of the
  // epoch that it names, or the default one.
  const KeyspaceRule& rule;
  // kNotSupported: the keys belong to several groups. Also kWrongEpoch, and kInvalid for a type.
  std::optional<Refusal> refusal;
};
Route route(const Catalog& catalog, const Request& request);

}  // namespace capstan
