#include "web/files.h"

#include <algorithm>
#include <iterator>

// GCC 12 has no #embed: the assembler reads the file, between two symbols.
#define CAPSTAN_FILE(symbol, name)              \
  asm(".pushsection .rodata\n"                  \
      "capstan_web_" #symbol                    \
      ":\n"                                     \
      ".incbin \"" CAPSTAN_WEB name             \
      "\"\n"                                    \
      "capstan_web_" #symbol                    \
      "_end:\n"                                 \
      ".byte 0\n"                               \
      ".popsection\n");                         \
  extern "C" const char capstan_web_##symbol[]; \
  extern "C" const char capstan_web_##symbol##_end[]

CAPSTAN_FILE(index, "index.html");
CAPSTAN_FILE(style, "style.css");
CAPSTAN_FILE(theme, "theme.css");
CAPSTAN_FILE(report, "report.css");
CAPSTAN_FILE(app, "app.js");
CAPSTAN_FILE(model, "model.js");
CAPSTAN_FILE(ring, "ring.js");
CAPSTAN_FILE(lanes, "lanes.js");
CAPSTAN_FILE(keys, "keys.js");
CAPSTAN_FILE(lab, "lab.js");
CAPSTAN_FILE(load, "load.js");
CAPSTAN_FILE(login, "login.js");
CAPSTAN_FILE(books, "books.js");
CAPSTAN_FILE(view, "view.js");
CAPSTAN_FILE(replay, "replay.js");
CAPSTAN_FILE(icon, "icon.svg");

namespace capstan::web {
namespace {

#define CAPSTAN_BYTES(symbol)            \
  std::string_view(capstan_web_##symbol, \
                   std::size_t(capstan_web_##symbol##_end - capstan_web_##symbol))

constexpr std::string_view kScript = "text/javascript; charset=utf-8";

}  // namespace

const File* file(std::string_view name) {
  static const File kFiles[] = {
      {"index.html", "text/html; charset=utf-8", CAPSTAN_BYTES(index)},
      {"style.css", "text/css; charset=utf-8", CAPSTAN_BYTES(style)},
      {"theme.css", "text/css; charset=utf-8", CAPSTAN_BYTES(theme)},
      {"report.css", "text/css; charset=utf-8", CAPSTAN_BYTES(report)},
      {"app.js", kScript, CAPSTAN_BYTES(app)},
      {"model.js", kScript, CAPSTAN_BYTES(model)},
      {"ring.js", kScript, CAPSTAN_BYTES(ring)},
      {"lanes.js", kScript, CAPSTAN_BYTES(lanes)},
      {"keys.js", kScript, CAPSTAN_BYTES(keys)},
      {"lab.js", kScript, CAPSTAN_BYTES(lab)},
      {"load.js", kScript, CAPSTAN_BYTES(load)},
      {"login.js", kScript, CAPSTAN_BYTES(login)},
      {"books.js", kScript, CAPSTAN_BYTES(books)},
      {"view.js", kScript, CAPSTAN_BYTES(view)},
      {"replay.js", kScript, CAPSTAN_BYTES(replay)},
      {"icon.svg", "image/svg+xml", CAPSTAN_BYTES(icon)},
  };
  const auto* found = std::ranges::find(kFiles, name, &File::name);
  return found == std::end(kFiles) ? nullptr : found;
}

}  // namespace capstan::web
