// A line that someone types: edited, completed and remembered on a terminal, plainly read
// elsewhere. What was typed is remembered until the program ends, and written nowhere.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace capstan::lab {

class LineEditor {
 public:
  // All that the word under the cursor may become, given the words before it and what of it is
  // there. One editor a process.
  using Complete =
      std::function<std::vector<std::string>(const std::vector<std::string>&, const std::string&)>;
  explicit LineEditor(Complete complete);
  ~LineEditor();
  LineEditor(const LineEditor&) = delete;

  // Nullopt: the input has ended, or a signal came.
  std::optional<std::string> read(const std::string& prompt);

 private:
  const bool terminal_;
};

}  // namespace capstan::lab
