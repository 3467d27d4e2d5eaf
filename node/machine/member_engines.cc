#include "node/machine/member_engines.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"

namespace capstan::node {
namespace {

const cp::Config& applied_membership(const cp::Engine& log) {
  return log.raft().config_at(log.applied());
}

bool has_standing(const ap::Engine& engine, MemberId id, ap::Standing standing) {
  const ap::GroupMember* known = engine.members().group().find(id);
  return known != nullptr && known->standing == standing;
}

}  // namespace

Engine& MemberEngines::owner() const {
  if (ap::Engine* engine = gossip()) return *engine;
  return *log();
}

std::vector<Member> MemberEngines::members() const {
  if (const ap::Engine* engine = gossip()) return engine->members().present();
  return applied_membership(*log()).members;
}

std::optional<Member> MemberEngines::member(MemberId id) const {
  for (Member& each : members()) {
    if (each.id == id) return std::move(each);
  }
  return std::nullopt;
}

bool MemberEngines::is_leaving(MemberId id) const {
  if (const ap::Engine* engine = gossip()) return has_standing(*engine, id, ap::Standing::kLeaving);
  return applied_membership(*log()).is_leaving(id);
}

bool MemberEngines::was_removed(MemberId id) const {
  if (const ap::Engine* engine = gossip()) return has_standing(*engine, id, ap::Standing::kRemoved);
  const cp::Config& config = applied_membership(*log());
  return !config.is_member(id) && config.was_removed(id);
}

bool MemberEngines::has_ap_keyspaces() const {
  return log() != nullptr &&
         std::ranges::any_of(log()->keyspaces().rules().all(), [](const KeyspaceRule& rule) {
           return rule.leaving ||
                  (!rule.is_founding() && (rule.ap_epoch() || !rule.without.empty()));
         });
}

}  // namespace capstan::node
