// All pages of `capstan help` as one: for man, and for docs/reference.md.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace capstan::node {

using PageOf = std::function<std::string(std::string_view topic)>;
std::string man_page(const PageOf& page_of);
std::string reference_page(const PageOf& page_of);

}  // namespace capstan::node
