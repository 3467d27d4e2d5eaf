// The path of the checkout. Only source_dir.cc contains it, so that a compiler cache can share
// the other test objects between checkouts.
#pragma once

#include <string>

namespace capstan::test {

std::string source_dir();

}  // namespace capstan::test
