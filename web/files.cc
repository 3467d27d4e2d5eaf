#include "web/files.h"

#include <algorithm>
#include <iterator>

// GCC 12 has no #embed: the assembler reads the file, between two symbols.
#define CAPSTAN_EMBED(symbol, path)             \
  asm(".pushsection .rodata\n"                  \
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

#define CAPSTAN_FILE(symbol, name) CAPSTAN_EMBED(symbol, CAPSTAN_WEB name)

CAPSTAN_EMBED(dygraphs, CAPSTAN_DYGRAPHS);
CAPSTAN_FILE(app, "app.js");
CAPSTAN_FILE(books, "books.js");
CAPSTAN_FILE(bytes, "bytes.js");
CAPSTAN_FILE(charts, "charts.js");
CAPSTAN_FILE(dom, "dom.js");
CAPSTAN_FILE(feed, "feed.js");
CAPSTAN_FILE(format, "format.js");
CAPSTAN_FILE(icon, "icon.svg");
CAPSTAN_FILE(index, "index.html");
CAPSTAN_FILE(key_browser, "key_browser.js");
CAPSTAN_FILE(key_reader, "key_reader.js");
CAPSTAN_FILE(keys, "keys.js");
CAPSTAN_FILE(lab, "lab.js");
CAPSTAN_FILE(lanes, "lanes.js");
CAPSTAN_FILE(load, "load.js");
CAPSTAN_FILE(login, "login.js");
CAPSTAN_FILE(model, "model.js");
CAPSTAN_FILE(nodes, "nodes.js");
CAPSTAN_FILE(replay, "replay.js");
CAPSTAN_FILE(report, "report.css");
CAPSTAN_FILE(ring, "ring.js");
CAPSTAN_FILE(session, "session.js");
CAPSTAN_FILE(style, "style.css");
CAPSTAN_FILE(theme, "theme.css");
CAPSTAN_FILE(timeline, "timeline.js");
CAPSTAN_FILE(view, "view.js");

namespace capstan::web {
namespace {

#define CAPSTAN_BYTES(symbol)            \
  std::string_view(capstan_web_##symbol, \
                   std::size_t(capstan_web_##symbol##_end - capstan_web_##symbol))

constexpr std::string_view kStyleSheet = "text/css; charset=utf-8";
constexpr std::string_view kScript = "text/javascript; charset=utf-8";

}  // namespace

const File* file(std::string_view name) {
  static const File kFiles[] = {
      {"dygraph.min.js", kScript, CAPSTAN_BYTES(dygraphs)},
      {"app.js", kScript, CAPSTAN_BYTES(app)},
      {"books.js", kScript, CAPSTAN_BYTES(books)},
      {"bytes.js", kScript, CAPSTAN_BYTES(bytes)},
      {"charts.js", kScript, CAPSTAN_BYTES(charts)},
      {"dom.js", kScript, CAPSTAN_BYTES(dom)},
      {"feed.js", kScript, CAPSTAN_BYTES(feed)},
      {"format.js", kScript, CAPSTAN_BYTES(format)},
      {"icon.svg", "image/svg+xml", CAPSTAN_BYTES(icon)},
      {"index.html", "text/html; charset=utf-8", CAPSTAN_BYTES(index)},
      {"key_browser.js", kScript, CAPSTAN_BYTES(key_browser)},
      {"key_reader.js", kScript, CAPSTAN_BYTES(key_reader)},
      {"keys.js", kScript, CAPSTAN_BYTES(keys)},
      {"lab.js", kScript, CAPSTAN_BYTES(lab)},
      {"lanes.js", kScript, CAPSTAN_BYTES(lanes)},
      {"load.js", kScript, CAPSTAN_BYTES(load)},
      {"login.js", kScript, CAPSTAN_BYTES(login)},
      {"model.js", kScript, CAPSTAN_BYTES(model)},
      {"nodes.js", kScript, CAPSTAN_BYTES(nodes)},
      {"replay.js", kScript, CAPSTAN_BYTES(replay)},
      {"report.css", kStyleSheet, CAPSTAN_BYTES(report)},
      {"ring.js", kScript, CAPSTAN_BYTES(ring)},
      {"session.js", kScript, CAPSTAN_BYTES(session)},
      {"style.css", kStyleSheet, CAPSTAN_BYTES(style)},
      {"theme.css", kStyleSheet, CAPSTAN_BYTES(theme)},
      {"timeline.js", kScript, CAPSTAN_BYTES(timeline)},
      {"view.js", kScript, CAPSTAN_BYTES(view)},
  };
  const auto* found = std::ranges::find(kFiles, name, &File::name);
  return found == std::end(kFiles) ? nullptr : found;
}

}  // namespace capstan::web
