// The files of this folder and the system's copy of dygraphs, embedded in the program.
#pragma once

#include <string_view>

namespace capstan::web {

struct File {
  std::string_view name;  // "index.html"
  std::string_view type;  // for Content-Type
  std::string_view bytes;
};
// nullptr: there is none of that name.
const File* file(std::string_view name);

}  // namespace capstan::web
