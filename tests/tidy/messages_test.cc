// The server decides on typed reasons, so rewording a message cannot change its behaviour.
#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <string>

#include "tests/support/checkout/source_dir.h"

TEST_CASE("tidy: only the decoder for older peers searches the text of a refusal") {
  const std::regex search(
      R"((detail|reason|refusal|sentence|mismatch|note|error\(\)|(refusal|error)(\.|->)text))"
      R"(\.(contains|starts_with|ends_with|r?find)\(["k]|(contains|_with|find)\(kRefusalOf)");
  const std::filesystem::path root = capstan::test::source_dir();
  int in_decoder = 0;
  for (const char* layer : {"datatypes", "engine", "cp", "ap", "net", "node"}) {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(root / layer)) {
      std::ifstream in(entry.path());
      for (std::string line; entry.is_regular_file() && std::getline(in, line);) {
        const bool may_match = line.contains("(\"") || line.contains("(k");
        if (!may_match || !std::regex_search(line, search)) continue;
        INFO(entry.path().string(), ": ", line);
        CHECK(entry.path().filename() == "legacy_refusal.cc");
        ++in_decoder;
      }
    }
  }
  CHECK(in_decoder > 0);
}
