// The accounts of a run whose writes add 1 to numbers, or take 1 from what was there: what
// lab/check/accounts.h and lab/check/linearizable.h are for texts. They have no names of their own, so they are
// counted, from `stock` on.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "lab/check/accounts.h"
#include "lab/check/history.h"
#include "lab/check/linearizable.h"

namespace capstan::lab {

// 0 where there is none.
std::int64_t number_in(const std::string& text);

// Of each key the final number must be what was acknowledged, and at most the unknown ones more.
// What is missing is unaccounted for; what is there counts as merged in AP mode, as survived in CP.
Accounts settle_additions(Mode mode, const History& history, std::span<const FinalState> nodes,
                          std::int64_t stock = 0);

// As find_stale_reads(): reads that saw less than had been acknowledged before they began.
std::vector<bool> find_short_reads(const History& history, std::int64_t stock = 0);

// Necessary for linearizability, and not enough for it: no read saw less than had been acknowledged
// before it began, nor more than had begun before it ended.
LinearizableResult check_reads_of_numbers(const History& history, std::int64_t stock = 0);

}  // namespace capstan::lab
