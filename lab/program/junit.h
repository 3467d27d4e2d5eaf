// Reads a JUnit XML report, as pytest, Jest, Mocha, Node.js and Go's tools write it. The format has
// no specification, so this uses only what they share: <testcase> elements at any depth below
// <testsuites> or <testsuite>.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/result.h"
#include "core/util/time.h"

namespace capstan::lab {

struct TestCase {
  enum class Outcome : std::uint8_t { kPassed, kFailed, kSkipped };

  std::string id = {};                // the same in each run; see number_equal_ids()
  std::string group = {}, name = {};  // printable; the group is a class, a file or a suite
  Outcome outcome = Outcome::kPassed;
  Micros duration = -1;      // negative: unknown
  std::string message = {};  // the beginning of a failure's, printable
};

// Returns the tests in the order of the file. A test with subtests is omitted, unless it failed
// although they did not.
//   errors  kMalformed  it is not XML; the context has the line
//           kNotFound   it is XML of another kind
Result<std::vector<TestCase>> parse_junit(std::string_view xml);

// Makes the IDs unique.
void number_equal_ids(std::vector<TestCase>& tests);

}  // namespace capstan::lab
