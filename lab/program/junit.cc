#include "lab/program/junit.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <map>
#include <pugixml.hpp>
#include <set>
#include <utility>

#include "core/util/escape.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

std::string junit_text(std::string_view text, std::size_t most) {
  text = node::trim_whitespace(text);
  return escape_controls(text.substr(0, most), "\n") + (text.size() > most ? "..." : "");
}

Micros junit_duration(std::string_view text) {
  text = node::trim_whitespace(text);
  double seconds = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), seconds);
  const bool is_valid = error == std::errc() && end == text.end() && seconds >= 0 && seconds < 1e7;
  return is_valid ? std::llround(seconds * kSecond) : -1;
}

std::string suite_path(pugi::xml_node test) {
  std::string path;
  for (pugi::xml_node at = test.parent(); at; at = at.parent()) {
    const std::string name = at.attribute("name").value();
    if (std::string_view(at.name()) == "testsuite" && !name.empty())
      path.insert(0, path.empty() ? name : name + " > ");
  }
  return path;
}

TestCase read_test(pugi::xml_node element, const std::string& group) {
  const std::string name = element.attribute("name").value();
  TestCase test{
      .id = suite_path(element) + '\n' + element.attribute("classname").value() + '\n' + name,
      .group = escape_controls(junit_text(group, 200)),
      .name = escape_controls(junit_text(name, 200)),
      .duration = junit_duration(element.attribute("time").value())};
  const pugi::xml_node failure =
      element.child("failure") ? element.child("failure") : element.child("error");
  if (element.child("skipped")) {
    test.outcome = TestCase::Outcome::kSkipped;
    test.duration = std::max<Micros>(test.duration, 0);
  } else if (failure) {
    test.outcome = TestCase::Outcome::kFailed;
    const std::string_view summary = failure.attribute("message").value();
    // Go's tools put the same word in every summary.
    const bool is_word = !summary.contains(' ') && !failure.text().empty();
    test.message = junit_text(is_word ? failure.text().get() : summary, 400);
  }
  return test;
}

// Go reports `Test/part` beside `Test`, whose time and outcome include those of its parts.
void omit_parents(std::vector<TestCase>& tests) {
  std::map<std::string, bool> parents;  // whether a part failed
  for (const TestCase& test : tests) {
    for (std::size_t end = test.id.find('/', test.id.rfind('\n')); end != std::string::npos;
         end = test.id.find('/', end + 1))
      parents[test.id.substr(0, end)] |= test.outcome == TestCase::Outcome::kFailed;
  }
  for (TestCase& test : tests) {
    if (parents.contains(test.id)) test.duration = 0;
  }
  std::erase_if(tests, [&](const TestCase& test) {
    const auto at = parents.find(test.id);
    return at != parents.end() && (at->second || test.outcome != TestCase::Outcome::kFailed);
  });
}

}  // namespace

Result<std::vector<TestCase>> parse_junit(std::string_view xml) {
  pugi::xml_document document;
  if (const auto parsed = document.load_buffer(xml.data(), xml.size()); !parsed) {
    const auto lines =
        std::ranges::count(xml.substr(0, static_cast<std::size_t>(parsed.offset)), '\n');
    return fail(ErrorCode::kMalformed,
                "invalid XML in line " + std::to_string(lines + 1) + ": " + parsed.description());
  }
  const std::string root = document.document_element().name();
  if (root != "testsuites" && root != "testsuite") {
    return fail(ErrorCode::kNotFound, "the root element is <" + junit_text(root, 40) +
                                          ">, but JUnit XML has <testsuites> or <testsuite>");
  }
  pugi::xpath_node_set elements = document.select_nodes("//testcase");
  elements.sort();
  // Some runners have one class name for all tests, and others repeat the test's name in it.
  std::set<std::string> classes, suites;
  for (const pugi::xpath_node& one : elements) {
    const std::string name = one.node().attribute("classname").value();
    if (!name.empty() && name != one.node().attribute("name").value()) classes.insert(name);
    suites.insert(suite_path(one.node()));
  }
  std::vector<TestCase> tests;
  for (const pugi::xpath_node& one : elements) {
    const pugi::xml_node element = one.node();
    TestCase test =
        read_test(element, classes.size() >= suites.size() ? element.attribute("classname").value()
                                                           : suite_path(element));
    // pytest repeats a failed test whose teardown also fails.
    if (element.child("error") && !tests.empty() && tests.back().id == test.id &&
        tests.back().outcome == TestCase::Outcome::kFailed) {
      tests.back().duration += std::max<Micros>(test.duration, 0);
    } else {
      tests.push_back(std::move(test));
    }
  }
  omit_parents(tests);
  return tests;
}

void number_equal_ids(std::vector<TestCase>& tests) {
  std::map<std::string, int> counts;
  for (TestCase& test : tests) {
    if (const int earlier = counts[test.id]++; earlier > 0)
      test.id += '\n' + std::to_string(earlier);
  }
}

}  // namespace capstan::lab
