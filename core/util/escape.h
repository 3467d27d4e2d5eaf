// Makes arbitrary bytes safe for logs, terminals and metric labels.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace capstan {

// The size of the UTF-8 sequence (RFC 3629) at the start of `bytes`, or 0 if it is malformed.
std::size_t utf8_sequence_size(std::string_view bytes);

// Returns valid UTF-8 without control characters, apart from the ASCII ones in `keep`. ASCII
// controls and malformed bytes become \xNN. The controls U+0080 to U+009F become \u00NN.
std::string escape_controls(std::string_view bytes, std::string_view keep = {});

// Returns a JSON string without raw control characters. Malformed bytes become U+FFFD.
std::string quote_json(std::string_view bytes);

// Returns name="value" in the Prometheus text format.
std::string metric_label(std::string_view name, std::string_view value);

}  // namespace capstan
