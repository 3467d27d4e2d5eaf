// All pages of `capstan help` as one: for man, and for docs/reference.md.
#pragma once

#include <string>

#include "cli/subcommand.h"

namespace capstan::node {

std::string man_page(Registry registry);
std::string reference_page(Registry registry);

}  // namespace capstan::node
