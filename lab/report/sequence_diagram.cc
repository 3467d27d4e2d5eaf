#include "lab/report/sequence_diagram.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/util/check.h"
#include "lab/report/formatted.h"
#include "lab/report/markup.h"

namespace capstan::lab {
namespace {

std::string sequence_row(const SequenceDiagram& diagram, const SequenceDiagram::Event& event) {
  using enum SequenceDiagram::Event::Kind;
  constexpr std::array kClasses{"request", "reply", "late", "held", "step", "fault", "plain"};
  const bool is_message = event.kind <= kHeld;
  const std::size_t to = is_message ? event.to : event.from;
  CAPSTAN_ASSERT(std::max(event.from, to) < diagram.lanes.size());
  const auto [left, right] = std::minmax(event.from, to);
  std::string row = std::string("<li class=\"") + kClasses[std::to_underlying(event.kind)] +
                    (to < event.from ? " back" : "") + "\" style=\"--from:" + std::to_string(left) +
                    ";--span:" + std::to_string(right - left) + "\">";
  if (event.at) row += formatted("<time>%.3f s</time>", in_seconds(*event.at));
  row += "<span>" + escaped(event.text) + "</span>";
  if (is_message) {
    row += "<i role=\"img\" aria-label=\"" +
           escaped("from " + diagram.lanes[event.from] + " to " + diagram.lanes[to]) + "\"></i>";
  }
  return row + "</li>\n";
}

}  // namespace

std::string sequence_html(const SequenceDiagram& diagram) {
  std::string html =
      "<div class=\"sequence\" style=\"--lanes:" + std::to_string(diagram.lanes.size()) + "\"><p>";
  for (const std::string& lane : diagram.lanes) html += "<b>" + escaped(lane) + "</b>";
  html += "</p><ol>\n";
  for (const SequenceDiagram::Event& event : diagram.events) html += sequence_row(diagram, event);
  return html + "</ol></div>\n";
}

}  // namespace capstan::lab
