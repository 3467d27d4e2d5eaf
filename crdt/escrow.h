// Bounded counter: a counter that never falls below zero on either side of a partition.
//
// The value is divided into rights, one counter (crdt/counter.h) per member. Any member may add to
// another's rights, but only the owner decrements them. A replica therefore never overestimates its
// own rights, and the sum stays at or above zero.
//
// Source  O'Neil, "The Escrow Transactional Method", TODS 1986; Balegas et al., "Extending
//         Eventually Consistent Cloud Databases for Enforcing Numeric Invariants", SRDS 2015.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/util/check.h"

namespace capstan::escrow {

// Amounts by owner. No amount is negative.
using Rights = std::vector<std::pair<std::string, std::int64_t>>;

// An empty `member` stands for CP mode, where the log may use the rights of all owners.
inline bool may_use(const std::string& member, const std::string& owner) {
  return member.empty() || member == owner;
}

struct Balance {
  std::int64_t total = 0;
  std::int64_t usable = 0;  // by the given member
};

inline Balance balance(const Rights& rights, const std::string& member) {
  Balance sum;
  for (const auto& [owner, amount] : rights) {
    sum.total += amount;
    if (may_use(member, owner)) sum.usable += amount;
  }
  return sum;
}

// Calls `subtract(owner, amount)` for each part of a decrement. The usable balance must cover it.
template <class Subtract>
void decrement(const Rights& rights, const std::string& member, std::int64_t amount,
               const Subtract& subtract) {
  for (const auto& [owner, held] : rights) {
    const std::int64_t part = may_use(member, owner) ? std::min(held, amount) : 0;
    if (part > 0) subtract(owner, part);
    amount -= part;
  }
  CAPSTAN_ASSERT(amount == 0);
}

// The rights that an owner transfers on request: at least half, to make further requests rare.
inline std::int64_t transfer(std::int64_t held, std::int64_t requested) {
  return std::min(held, std::max(requested, held / 2));
}

}  // namespace capstan::escrow
