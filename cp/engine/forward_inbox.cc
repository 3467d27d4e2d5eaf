#include "cp/engine/forward_inbox.h"

#include <cstddef>
#include <iterator>
#include <variant>

#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

// Below cluster version 5, the members would apply this write, although no client can read it.
std::optional<Refusal> dropped_keyspace_refusal(const Context& ctx, const Command& command) {
  const Keyspaces& keyspaces = ctx.machine.keyspaces();
  if (command.checks_initial_rules || !keyspaces.checks_initial_rules() ||
      !keyspaces.rules().is_initial() || command.knows > keyspaces.last_epoch()) {
    return std::nullopt;
  }
  return keyspace_refusal(keyspaces.rules(), command.body, command.knows, true);
}

}  // namespace

void ForwardInbox::on_forward(MemberId from, Term term, Forward forward) {
  if (!ctx_.raft.is_leader() || term != ctx_.raft.term()) return;
  if (std::exchange(term_, term) != term) seen_.clear();
  if (!take_number(forward)) return;
  if (const std::optional<Refusal> no = accept(from, forward)) {
    ctx_.send(from, ForwardRefused{forward.origin, forward.number, no->reason, no->detail});
  }
}

bool ForwardInbox::take_number(const Forward& forward) {
  constexpr std::uint64_t kWindow = 4096;  // an older number counts as a duplicate
  std::set<std::uint64_t>& seen = seen_[{forward.origin, forward.number >> kForwardSeriesBits}];
  const std::uint64_t newest = seen.empty() ? 0 : *seen.rbegin();
  const auto preceding = std::distance(seen.lower_bound(forward.number - forward.follows),
                                       seen.lower_bound(forward.number));
  if (preceding < forward.follows && !Mutants::on(Mutant::kForwardOvertakes)) return false;
  if (forward.number + kWindow <= newest || !seen.insert(forward.number).second) return false;
  while (seen.size() > kWindow) seen.erase(seen.begin());
  return true;
}

std::optional<Refusal> ForwardInbox::accept(MemberId from, Forward& forward) {
  std::optional<Refusal> no;
  bool needs_time = false;
  std::optional<Command> change;
  std::vector<std::uint64_t> costs;
  costs.reserve(forward.commands.size());
  for (const std::string& command : forward.commands) {
    std::optional<Command> decoded = decode_command(command);
    costs.push_back(decoded ? command_cost(*decoded) : 0);
    if (decoded && tells_wall(decoded->body)) leases_.require_stamps();
    needs_time = needs_time || (decoded && tells_life(decoded->body));
    if (!decoded || decoded->id.actor != forward.origin) {
      no = {Reason::kInvalid, "refused: the leader cannot decode the command"};
    } else if (auto no_space = space_.write_refusal(takes_space(*decoded))) {
      no = std::move(no_space);
    } else if (auto dropped = dropped_keyspace_refusal(ctx_, *decoded)) {
      no = std::move(dropped);
    } else if (std::holds_alternative<MemberChangeRequest>(decoded->body)) {
      change = std::move(decoded);
    }
  }
  if (ctx_.stopping || accepted_.size() >= kPendingRequestsMax) {
    return safe_to_retry(ctx_.stopping ? Reason::kNotLeader : Reason::kOverloaded,
                         "the leader cannot accept more writes at the moment.");
  }
  if (change && forward.commands.size() > 1) {
    return Refusal{Reason::kInvalid,
                   "refused: a membership change cannot be batched with other commands"};
  }
  if (no) return no;
  ctx_.raft.member_awaits_commit(from);
  if (change) return reconfiguration_.enqueue(*change, from, forward.number);
  for (std::size_t i = 0; i < costs.size(); ++i) {
    accepted_.push_back({std::move(forward.commands[i]), costs[i]});
  }
  if (needs_time) leases_.require_time();
  return std::nullopt;
}

}  // namespace capstan::cp
