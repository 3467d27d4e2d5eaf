// Fuzzes the readers of the TOML configuration, etcd's YAML file and the workload file.
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/util/coding.h"
#include "lab/run/workload.h"
#include "node/config/etcd_file.h"
#include "node/config/etcd_flags.h"
#include "node/config/options.h"
#include "tests/fuzz/reached.h"

namespace {

using namespace capstan;

constexpr std::array<std::string_view, 3> kSamples{
    "mode = \"cp\"\nname = '''n1''' # a.b\njoin = [\"a:1\", \"b:2\"]\nlab = true\n",
    "name: &n n1\nlog-outputs: [stderr, *n]\nclient-transport-security:\n  <<: {auto-tls: true}\n",
    "duration = \"2s\"\n[[data]]\ntype = \"counter\"\nkeys = 10\nmix = { read = 50, add = 50 }\n"};

bool read_settings(std::size_t format, const std::string& text) {
  static const std::vector<node::Option> table = node::with_etcd_flags(node::option_table());
  if (format == 0) return node::parse_config(node::option_table(), "f", text).has_value();
  if (format == 1) return node::parse_etcd_file(table, "f", text).has_value();
  return lab::parse_workload(text, "f").has_value();
}

test::Reached files("files");

}  // namespace

// The input is a format, then edits of three bytes: a position, a byte and how often to insert it.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer defines this name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  Reader in(ByteView(reinterpret_cast<const char*>(data), size));
  const std::size_t format = in.u8() % kSamples.size();
  std::string text(kSamples[format]);
  for (std::size_t edits = in.u8() % 16; edits > 0 && in.left() >= 3; --edits) {
    const std::size_t at = in.u8() % text.size();
    const auto byte = static_cast<char>(in.u8());
    const std::size_t times = in.u8();
    text.insert(at, times < 224 ? 1 : 40 * (times - 223), byte);
  }
  files.saw(read_settings(format, text));
  return 0;
}
