// A set of key prefixes, and the test whether a request touches a key under one of them. The empty
// prefix stands for every key. A mode switch fences keys with it.
#pragma once

#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "engine/router.h"

namespace capstan::ap {

class PrefixSet {
 public:
  // Returns whether the set has changed.
  bool assign(const std::vector<std::string>& prefixes) {
    const KeyspaceRules old = std::exchange(rules_, KeyspaceRules());
    for (const std::string& prefix : prefixes) rules_.set({.prefix = prefix, .mode = Mode::kAp});
    return rules_.all() != old.all();
  }

  bool covers_all() const { return is_member(&rules_.own()); }
  bool empty() const { return !covers_all() && rules_.only_own(); }
  // Returns false if the empty prefix is the only one.
  bool touched_by(const RequestBody& body) const {
    if (rules_.only_own()) return false;
    Touched touched(rules_);
    std::visit(touched, body);
    return is_member(touched.rule()) || is_member(touched.other());
  }

 private:
  static bool is_member(const KeyspaceRule* rule) {
    return rule != nullptr && rule->mode == Mode::kAp;
  }

  KeyspaceRules rules_;  // the router does the matching; a rule in AP mode marks a member
};

}  // namespace capstan::ap
