// The process's limit on open files. Every command raises it at its start.
#pragma once

#include <cstddef>

namespace capstan::node {

// The soft limit on open files.
std::size_t descriptor_limit();
// Raises the soft limit to the hard limit, as far as the system allows.
void raise_descriptor_limit();
// The soft limit before it was first raised.
std::size_t inherited_descriptor_limit();

}  // namespace capstan::node
