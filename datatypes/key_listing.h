// Lists the existing keys of a range in ascending order, for the commands that name no key.
//
// The charges of a listing decide CP commands, so they are part of the Raft log format.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "datatypes/data_command.h"

namespace capstan::data {

// Returns at most `limit` keys and their types, in turns. An empty `to` is no bound.
std::vector<DataResult> list_keys(DataStore& store, const std::string& from, const std::string& to,
                                  std::size_t limit);

// Returns the pairs unfiltered, unless matching their names would exceed the limit of a pattern.
DataResult checked_listing(const DataStore& store, std::vector<DataResult> pairs,
                           std::span<const std::string> pattern);

}  // namespace capstan::data
