// The accounts of a run whose writes put a value among others: the elements of a set, or texts that
// stay beside each other until somebody writes who has seen them (OpKind::kInsert).
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lab/check/accounts.h"
#include "lab/check/history.h"
#include "lab/check/linearizable.h"

namespace capstan::lab {

// What a key holds: its values in order, with commas between.
std::string content_of(std::vector<std::string> values);
std::vector<std::string_view> values_in(std::string_view content);

// Each acknowledged value must be there in the end, or have been replaced by a write that had seen
// it. What is there counts as merged in AP mode, as survived in CP.
Accounts settle_elements(Mode mode, const History& history, std::span<const FinalState> nodes);

// As find_stale_reads(): reads that lacked a value which was acknowledged before they began, and
// which nobody had begun to replace before they ended.
std::vector<bool> find_lacking_reads(const History& history);

// Necessary for linearizability, and not enough for it: no read lacked such a value, nor saw one
// whose write began after it ended.
LinearizableResult check_reads_of_elements(const History& history);

}  // namespace capstan::lab
