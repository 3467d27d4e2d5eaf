// Escaping and outcome symbols for the HTML reports. web/report.css supplies the colours.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace capstan::lab {

// Escapes text for HTML, SVG and their attributes. Control characters become U+FFFD.
std::string escaped(std::string_view text);

// The outcome of a write, from best to worst: a disc, a half disc, a cross, "?" and "!".
enum class Sign : std::uint8_t { kOk, kLocal, kRefused, kUnknown, kLost };
std::string_view to_text(Sign sign);  // also its CSS class
// SVG elements with the sign at each of these pixel positions.
std::string sign_marks(Sign sign, const std::vector<std::pair<double, double>>& at);
std::string inline_sign(Sign sign);  // for running text; screen readers skip it

}  // namespace capstan::lab
