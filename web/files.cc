#include "web/files.h"

#include <algorithm>
#include <iterator>

// GCC 12 has no #embed: the assembler reads the file, between two symbols. They are global, because
// the arm64 linker gives all local symbols of a section one entry in the global offset table.
#define CAPSTAN_EMBED(symbol, path)             \
  asm(".pushsection .rodata\n"                  \
      ".globl capstan_web_" #symbol             \
      ", capstan_web_" #symbol                  \
      "_end\n"                                  \
      "capstan_web_" #symbol                    \
      ":\n"                                     \
      ".incbin \"" path                         \
      "\"\n"                                    \
      "capstan_web_" #symbol                    \
      "_end:\n"                                 \
      ".byte 0\n"                               \
      ".popsection\n");                         \
  extern "C" const char capstan_web_##symbol[]; \
  extern "C" const char capstan_web_##symbol##_end[]

// Each file of this directory: its symbol, name and content type.
#define CAPSTAN_FILES(X)                             \
  X(app, "app.js", kScript)                          \
  X(books, "books.js", kScript)                      \
  X(bytes, "bytes.js", kScript)                      \
  X(charts, "charts.js", kScript)                    \
  X(dom, "dom.js", kScript)                          \
  X(feed, "feed.js", kScript)                        \
  X(format, "format.js", kScript)                    \
  X(icon, "icon.svg", "image/svg+xml")               \
  X(index, "index.html", "text/html; charset=utf-8") \
  X(key_browser, "key_browser.js", kScript)          \
  X(key_reader, "key_reader.js", kScript)            \
  X(keys, "keys.js", kScript)                        \
  X(lab, "lab.js", kScript)                          \
  X(lanes, "lanes.js", kScript)                      \
  X(levels, "levels.js", kScript)                    \
  X(load, "load.js", kScript)                        \
  X(login, "login.js", kScript)                      \
  X(model, "model.js", kScript)                      \
  X(nodes, "nodes.js", kScript)                      \
  X(replay, "replay.js", kScript)                    \
  X(report, "report.css", kStyleSheet)               \
  X(ring, "ring.js", kScript)                        \
  X(session, "session.js", kScript)                  \
  X(style, "style.css", kStyleSheet)                 \
  X(theme, "theme.css", kStyleSheet)                 \
  X(timeline, "timeline.js", kScript)                \
  X(view, "view.js", kScript)

#define CAPSTAN_EMBED_FILE(symbol, name, type) CAPSTAN_EMBED(symbol, CAPSTAN_WEB name);

CAPSTAN_EMBED(dygraphs, CAPSTAN_DYGRAPHS);
CAPSTAN_FILES(CAPSTAN_EMBED_FILE)

namespace capstan::web {
namespace {

#define CAPSTAN_BYTES(symbol)            \
  std::string_view(capstan_web_##symbol, \
                   std::size_t(capstan_web_##symbol##_end - capstan_web_##symbol))
#define CAPSTAN_ENTRY(symbol, name, type) {name, type, CAPSTAN_BYTES(symbol)},

constexpr std::string_view kStyleSheet = "text/css; charset=utf-8";
constexpr std::string_view kScript = "text/javascript; charset=utf-8";

}  // namespace

const File* file(std::string_view name) {
  static const File kFiles[] = {{"dygraph.min.js", kScript, CAPSTAN_BYTES(dygraphs)},
                                CAPSTAN_FILES(CAPSTAN_ENTRY)};
  const auto* found = std::ranges::find(kFiles, name, &File::name);
  return found == std::end(kFiles) ? nullptr : found;
}

}  // namespace capstan::web
