#include "lab/report/markup.h"

#include <algorithm>

#include "core/util/escape.h"
#include "lab/report/formatted.h"

namespace capstan::lab {

std::string sign_marks(Sign sign, const std::vector<std::pair<double, double>>& at) {
  constexpr double kSignRadius = 4;
  const auto fixed = [](double value, int digits = 1) { return formatted("%.*f", digits, value); };
  const std::string style(to_text(sign));
  const std::string r = fixed(kSignRadius, 0), d = fixed(2 * kSignRadius, 0);
  const std::string half = "a" + r + ' ' + r + " 0 0 0 0 " + d;
  std::string filled, drawn, letters;
  for (const auto& [x, y] : at) {
    const std::string top = "M" + fixed(x) + ' ' + fixed(y - kSignRadius);
    switch (sign) {
      case Sign::kOk:
        filled += top + half + "a" + r + ' ' + r + " 0 0 0 0 -" + d;
        break;
      case Sign::kLocal:
        filled += top + half;
        drawn += top + "a" + r + ' ' + r + " 0 0 1 0 " + d;
        break;
      case Sign::kRefused:
        drawn += "M" + fixed(x - 3) + ' ' + fixed(y - 3) + "l6 6m0 -6l-6 6";
        break;
      case Sign::kUnknown:
      case Sign::kLost:
        letters += "<text class=\"sign " + style + "\" x=\"" + fixed(x) + "\" y=\"" +
                   fixed(y + 4.5) + "\" text-anchor=\"middle\">" +
                   (sign == Sign::kLost ? '!' : '?') + "</text>";
        break;
    }
  }
  if (!filled.empty()) filled = "<path class=\"full " + style + "\" d=\"" + filled + "\"/>";
  if (!drawn.empty()) drawn = "<path class=\"" + style + "\" d=\"" + drawn + "\"/>";
  return filled + drawn + letters;
}

std::string_view to_text(Sign sign) {
  constexpr std::string_view kWords[] = {"ok", "ok-local", "refused", "unknown", "lost"};
  return kWords[static_cast<std::size_t>(sign)];
}

std::string inline_sign(Sign sign) {
  return "<svg class=\"inline\" viewBox=\"0 0 14 14\" aria-hidden=\"true\">" +
         sign_marks(sign, {{7, 7}}) + "</svg>";
}

std::string escaped(std::string_view text) {
  constexpr std::string_view kSpecial = "&<>\"'";
  constexpr std::string_view kEntities[] = {"&amp;", "&lt;", "&gt;", "&quot;", "&#39;"};
  std::string out;
  while (!text.empty()) {
    const char c = text.front();
    const std::string_view character = text.substr(0, utf8_sequence_size(text));
    const bool is_control = static_cast<unsigned char>(c) < 0x20 && c != '\n' && c != '\t';
    // XML also excludes U+FFFE and U+FFFF.
    const bool is_excluded = character == "\xef\xbf\xbe" || character == "\xef\xbf\xbf";
    if (const std::size_t at = kSpecial.find(c); at != std::string_view::npos) {
      out += kEntities[at];
    } else if (character.empty() || is_control || is_excluded) {
      out += "\xef\xbf\xbd";
    } else {
      out += character;
    }
    text.remove_prefix(std::max<std::size_t>(character.size(), 1));
  }
  return out;
}

}  // namespace capstan::lab
