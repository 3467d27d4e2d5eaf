// Finds the elements of a collection by position.
#pragma once

#include <cstddef>
#include <string>

#include "datatypes/data_elements.h"

namespace capstan::data {

// The element at `index` in the order of names. Requires index < elements.size(), and a collection
// that is not a sorted set.
std::string element_at(const DataStore& store, const Elements& elements, std::size_t index);

}  // namespace capstan::data
