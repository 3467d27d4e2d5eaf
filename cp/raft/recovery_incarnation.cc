#include "cp/raft/recovery_incarnation.h"

#include "cp/raft/mutants.h"

namespace capstan::cp {

Incarnation recovery_incarnation(Incarnation lowest, std::uint64_t start_nonce) {
  constexpr std::uint64_t kGaps = 4096;
  if (Mutants::on(Mutant::kIncarnationReused)) return lowest;
  return lowest + static_cast<Incarnation>(start_nonce % kGaps);
}

}  // namespace capstan::cp
