#include "engine/catalog.h"

#include <algorithm>
#include <string>
#include <variant>

#include "engine/router.h"

namespace capstan {
namespace {

Refusal stale_epoch(const KeyspaceRule& rule, Epoch named) {
  const std::string merges =
      rule.mode == Mode::kAp ? ", merge rule " + std::string(to_text(rule.merge)) : "";
  return {Reason::kWrongEpoch,
          "refused: these keys are in " + std::string(to_text(rule.mode)) + " mode, epoch " +
              std::to_string(rule.epoch.value) + " (" + called(rule) + merges + "), not in epoch " +
              std::to_string(named.value) + ". Not applied; specify the current epoch or omit it."};
}

}  // namespace

Route route(const Catalog& catalog, const Request& request) {
  const KeyspaceRules& rules = catalog.rules();
  Touched touched(rules);
  if (!rules.only_own()) std::visit(touched, request.body);
  if (touched.other() != nullptr) {
    return {
        rules.own(),
        Refusal{
            request.epoch ? Reason::kWrongEpoch : Reason::kNotSupported,
            "refused: the request spans " + called(*touched.rule()) + " and " +
                called(*touched.other()) +
                ", which are replicated separately. Not applied; send one request per keyspace."}};
  }
  const KeyspaceRule* rule = touched.rule();
  if (rule == nullptr) {
    const auto named = std::ranges::find(rules.all(), request.epoch, &KeyspaceRule::epoch);
    const bool is_named =
        named != rules.all().end() && traits_of(request.body).scope != traits::kUsers;
    rule = is_named ? &*named : &rules.own();
  }
  if (request.epoch && request.epoch != rule->epoch)
    return {*rule, stale_epoch(*rule, request.epoch)};
  return {*rule, touched.minds_types() ? refuse_type(rules, request.body) : std::nullopt};
}

}  // namespace capstan
