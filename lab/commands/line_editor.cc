#include "lab/commands/line_editor.h"

#include <editline/readline.h>
#include <unistd.h>

#include <clocale>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "lab/commands/leaving.h"
#include "node/config/words.h"

namespace capstan::lab {
namespace {

LineEditor::Complete& completer() {
  static LineEditor::Complete of_the_editor;
  return of_the_editor;
}

// In the form that the library frees: the first is what they have in common.
char** matches(const char* word, int start, int) {
  rl_attempted_completion_over = 1;  // no names of files
  const auto before =
      node::split_words(std::string(rl_line_buffer, static_cast<std::size_t>(start)));
  if (!before) return nullptr;
  static std::vector<std::string> found;
  static std::size_t next;
  found = completer()(*before, word);
  next = 0;
  return rl_completion_matches(word, [](const char*, int) -> char* {
    return next < found.size() ? strdup(found[next++].c_str()) : nullptr;
  });
}

// The library takes whole characters, and there is none above 0x10ffff.
int next_character(std::FILE*) {
  const int first = next_byte();
  if (first < 0xc0) return first;
  int left = first >= 0xf0 ? 3 : first >= 0xe0 ? 2 : 1;
  int character = first & (0x3f >> left);
  for (; left > 0; --left) {
    const int next = next_byte();
    if (next < 0) return next;
    character = character << 6 | (next & 0x3f);
  }
  return character;
}

}  // namespace

LineEditor::LineEditor(Complete complete) : terminal_(isatty(STDIN_FILENO) == 1) {
  if (!terminal_) return;
  std::setlocale(LC_CTYPE, "");
  completer() = std::move(complete);
  rl_readline_name = "capstan";
  rl_attempted_completion_function = matches;
  rl_getc_function = next_character;
  using_history();
}

LineEditor::~LineEditor() { completer() = nullptr; }

std::optional<std::string> LineEditor::read(const std::string& prompt) {
  if (!terminal_) {
    std::string line;
    int byte = 0;
    while ((byte = next_byte()) >= 0 && byte != '\n') line += static_cast<char>(byte);
    return byte >= 0 || !line.empty() ? std::optional(line) : std::nullopt;
  }
  const std::unique_ptr<char, decltype(&std::free)> line(readline(prompt.c_str()), std::free);
  if (line == nullptr) return std::nullopt;
  if (*line != '\0') add_history(line.get());
  return line.get();
}

}  // namespace capstan::lab
