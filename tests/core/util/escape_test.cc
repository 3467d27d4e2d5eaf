#include "core/util/escape.h"

#include <doctest/doctest.h>

namespace capstan {

TEST_CASE("escape_controls keeps text and escapes controls and malformed UTF-8") {
  CHECK(escape_controls("café 日本 \\") == "café 日本 \\");
  CHECK(escape_controls("\x1b[7m\r\n\x7f") == R"(\x1b[7m\x0d\x0a\x7f)");
  CHECK(escape_controls("\r\n", "\n") == "\\x0d\n");
  CHECK(escape_controls("\xc2\x9b \x9b \xc2") == R"(\u009b \x9b \xc2)");
  // RFC 3629 forbids overlong forms and surrogates.
  CHECK(escape_controls("\xc0\x80\xed\xa0\x80") == R"(\xc0\x80\xed\xa0\x80)");
}

TEST_CASE("quote_json returns valid JSON for any bytes") {
  CHECK(quote_json("é\"\\\n\x1b\xc2\x85\xe9") == R"("é\"\\\n\u001b\u0085\ufffd")");
}

TEST_CASE("metric_label uses only the escapes of the Prometheus text format") {
  CHECK(metric_label("peer", "\"\\\n\t\xe9") == R"(peer="\"\\\n\\x09\\xe9")");
}

}  // namespace capstan
