// Bounds the work that a YAML file can cause, before yaml-cpp builds its nodes.
#pragma once

#include <string>

namespace capstan::node {

// Throws YAML::Exception if `text` is malformed, nests more than 64 levels, or has more than 10,000
// values or 1 MiB of text once its aliases are expanded.
void check_yaml_limits(const std::string& text);

}  // namespace capstan::node
