#include "cp/raft/quorum.h"

#include <algorithm>

#include "cp/raft/mutants.h"

namespace capstan::cp {

std::size_t quorum_of(std::size_t voters) {
  if (Mutants::on(Mutant::kQuorumIsHalf)) return std::max<std::size_t>(voters / 2, 1);
  return voters == 0 ? 0 : voters / 2 + 1;
}

Index majority_index(std::vector<Index> matched) {
  if (matched.empty()) return {};
  std::ranges::sort(matched, std::greater<>{});
  return matched[quorum_of(matched.size()) - 1];
}

bool has_quorum(const Config& config, const std::function<bool(MemberId)>& holds) {
  const auto half = [&holds](const std::vector<MemberId>& voters) {
    std::size_t count = 0;
    for (MemberId voter : voters) count += holds(voter) ? 1 : 0;
    return count >= quorum_of(voters.size());
  };
  if (Mutants::on(Mutant::kJointBySingleMajority)) return half(config.voters);
  return half(config.voters) && half(config.outgoing);
}

Index quorum_index(const Config& config, const std::function<Index(MemberId)>& matched) {
  const auto half = [&matched](const std::vector<MemberId>& voters) {
    std::vector<Index> known;
    known.reserve(voters.size());
    for (MemberId voter : voters) known.push_back(matched(voter));
    return majority_index(std::move(known));
  };
  if (Mutants::on(Mutant::kLearnerCounted) && !config.learners.empty()) {
    std::vector<MemberId> all = config.everyone();
    return half(all);
  }
  const Index incoming = half(config.voters);
  if (Mutants::on(Mutant::kJointBySingleMajority)) return incoming;
  return config.joint() ? std::min(incoming, half(config.outgoing)) : incoming;
}

}  // namespace capstan::cp
