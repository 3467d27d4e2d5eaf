#include "lab/program/test_report.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <ranges>
#include <utility>
#include <vector>

#include "lab/program/program_answer.h"
#include "lab/program/test_verdicts.h"
#include "lab/report/markup.h"
#include "lab/report/report_page.h"
#include "node/config/options.h"

namespace capstan::lab {
namespace {

// The groups of the table, in its order.
enum class TestStatus : std::uint8_t { kJudged, kUndecided, kLeftOut, kNoRequests };
constexpr std::string_view kTestStatuses[] = {"judged", "undecided", "left out", "no requests"};

TestStatus status_of(const TestVerdict& verdict) {
  if (verdict.left_out) return TestStatus::kLeftOut;
  if (!verdict.cheapest) return TestStatus::kUndecided;
  return verdict.sends_requests ? TestStatus::kJudged : TestStatus::kNoRequests;
}

std::string label_of(const TestVerdict::Run& one) { return one.run->run.record.deployment.label(); }

// "wrong result when a connection moves: GET at n2 missed ..."
std::string test_failure_text(const TestVerdict::Run& one) {
  const std::optional<Explanation>& cause = one.test->cause;
  if (cause && cause->kind == Anomaly::kRefused) return cause->sentence();
  return failure_phrase(one.test->result.value_or(TrialResult::kWrong), one.run->trial.condition) +
         (cause                   ? ": " + cause->sentence()
          : one.run->has_timeline ? "; no request was found that explains it"
                                  : "");
}

std::string left_out_text(const TestVerdict::Run& one) {
  const Condition condition = one.run->trial.condition;
  if (condition == Condition::kHealthy) return "It fails on a healthy CP cluster.";
  return "It fails at " + label_of(one) + ' ' + condition_phrase(condition) +
         (one.test->result == TrialResult::kTiming
              ? ", although no reply was stale. The cause is timing."
              : ". The cause is timing, or a race that no level prevents.");
}

class TestTable {
 public:
  struct Group {
    std::string title = {};
    TestStatus status = {};
    std::vector<const TestVerdict*> tests = {};
  };

  explicit TestTable(const ProgramComparison& comparison)
      : comparison_(comparison),
        verdicts_(comparison.choice ? test_verdicts(comparison) : std::vector<TestVerdict>()) {}

  const std::vector<TestVerdict>& verdicts() const { return verdicts_; }

  // The most expensive level first.
  std::vector<Group> groups() const {
    constexpr const char* kTitles[] = {"", "No verdict", "Left out", "No requests"};
    std::map<std::pair<TestStatus, std::size_t>, Group> groups;
    for (const TestVerdict& one : verdicts_) {
      const TestStatus status = status_of(one);
      const std::size_t level = status == TestStatus::kJudged ? one.cheapest.value_or(0) : 0;
      const std::string title = status == TestStatus::kJudged ? "Cheapest level " + label(level)
                                                              : kTitles[std::to_underlying(status)];
      groups.try_emplace({status, level}, title, status).first->second.tests.push_back(&one);
    }
    const auto values = groups | std::views::values;
    return {values.begin(), values.end()};
  }

  std::string label(std::size_t level) const {
    return comparison_.levels[level].deployment.label();
  }

  // The level that it passes only while its connections stay on their nodes.
  static std::optional<std::size_t> level_in_place(const TestVerdict& one) {
    const std::optional<std::size_t> level = one.cheapest_in_place;
    return level > one.cheapest && one.levels[*level].failure ? level : std::nullopt;
  }

  // Why it has no cheaper level, or no level.
  std::string reason(const TestVerdict& one) const {
    if (one.left_out) return left_out_text(*one.left_out);
    if (!one.cheapest) return "It did not run to its end at CP with lag.";
    if (const auto level = one.failing_level()) {
      std::string text =
          label(*level) + ": " + test_failure_text(*one.levels[*level].failure) + '.';
      for (std::size_t i = one.levels.size(); --i > *one.cheapest;) {
        if (one.levels[i].passes_in_place && !one.levels[i].failure && !one.levels[i].is_useful)
          return text + ' ' + label(i) + " passed, but was no faster than CP.";
      }
      return text;
    }
    return one.sends_requests && !one.uses_several_nodes ? "No request depended on another node."
                                                         : "";
  }

  static std::string result_at(const TestVerdict::AtLevel& level) {
    if (level.failure) return test_failure_text(*level.failure);
    if (level.timing) return "failed by timing";
    if (!level.passes_in_place) return "no result";
    return std::string(level.passes ? "passed" : "passed; no result with moves") +
           (level.is_useful ? "" : "; no faster or more available than CP");
  }

  std::vector<std::string> notes() const {
    std::vector<std::string> notes{
        "A test's level is the cheapest one at which it passed. A sequential test is no evidence "
        "about races, so its level is only a lower bound."};
    if (const auto count = std::ranges::count_if(verdicts_, [](const TestVerdict& one) {
          return !one.left_out && level_in_place(one);
        })) {
      notes.push_back(counted_noun(static_cast<std::uint64_t>(count), "test") +
                      " passed at a cheaper level only while the client stayed on one node.");
    }
    if (!comparison_.baseline().has_timeline) {
      notes.emplace_back(
          "The tests ran in parallel, or the report lacks their durations. Run them one at a time "
          "to see the request that breaks each.");
    }
    return notes;
  }

 private:
  const ProgramComparison& comparison_;
  const std::vector<TestVerdict> verdicts_;
};

std::string test_details_html(const TestTable& table, const TestVerdict& one, bool draws) {
  std::string html;
  const auto level = one.failing_level();
  const auto shown = one.left_out ? one.left_out
                     : level      ? one.levels[*level].failure
                                  : std::nullopt;
  if (shown) {
    const auto& [run, test] = *shown;
    if (draws && test->cause && !test->cause->requests.empty())
      html += sequence_html(explanation_diagram(*test->cause, run->run.record.faults));
    if (!test->test.message.empty()) html += "<pre>" + escaped(test->test.message) + "</pre>";
  }
  if (one.left_out) return html;
  html += "<dl>";
  for (std::size_t i = 0; i < one.levels.size(); ++i)
    html += "<dt>" + escaped(table.label(i)) + "</dt><dd>" +
            escaped(TestTable::result_at(one.levels[i])) + "</dd>";
  return html + "</dl>";
}

std::string test_row_html(const TestTable& table, const TestVerdict& one, bool draws) {
  const auto in_place = one.left_out ? std::nullopt : TestTable::level_in_place(one);
  return "<details><summary><b>" + escaped(one.test->name) + " <small>" + escaped(one.test->group) +
         "</small></b><span>" + escaped(table.reason(one)) +
         (in_place ? " <mark>" + escaped(table.label(*in_place)) + " only on one node</mark>"
                   : "") +
         "</span></summary>" + test_details_html(table, one, draws) + "</details>\n";
}

nlohmann::ordered_json test_run_json(const TestVerdict::Run& one) {
  using Json = nlohmann::ordered_json;
  const auto result = std::to_underlying(one.test->result.value_or(TrialResult::kWrong));
  const std::optional<Explanation>& cause = one.test->cause;
  return {{"column", one.run->run.record.deployment.key()},
          {"condition", json_word(kConditions[std::to_underlying(one.run->trial.condition)])},
          {"result", json_word(kTrialResults[result])},
          {"request",
           cause && cause->request ? Json(cause->requests[*cause->request].request) : Json()},
          {"key", cause && cause->key != kNoKey ? Json(cause->key) : Json()},
          {"cause", cause ? Json(cause->text) : Json()},
          {"message", one.test->test.message}};
}

}  // namespace

std::string json_word(std::string_view words) {
  std::string word(words);
  std::ranges::replace(word, ' ', '_');
  return word;
}

std::string tests_text(const ProgramComparison& comparison) {
  constexpr std::size_t kTestsPerGroupMax = 5;
  const TestTable table(comparison);
  if (table.verdicts().empty()) return "";
  std::string text = "\nTests\n";
  for (const std::string& note : table.notes()) text += plain_paragraph(note);
  for (const auto& [title, status, tests] : table.groups()) {
    text += '\n' + title + " (" + counted_noun(tests.size(), "test") + ")\n";
    if (status == TestStatus::kNoRequests) continue;
    for (const TestVerdict* one : tests | std::views::take(kTestsPerGroupMax)) {
      const auto in_place = one->left_out ? std::nullopt : TestTable::level_in_place(*one);
      text += "  " + one->test->name +
              (in_place ? " (" + table.label(*in_place) + " only on one node)" : "") + '\n';
      const std::string reason = table.reason(*one);
      if (reason.empty()) continue;
      for (const std::string& line : node::wrap_words(reason, 76)) text += "    " + line + '\n';
    }
    if (tests.size() > kTestsPerGroupMax)
      text += "  and " + std::to_string(tests.size() - kTestsPerGroupMax) + " more in the report\n";
  }
  return text;
}

std::string tests_html(const ProgramComparison& comparison) {
  constexpr std::size_t kDiagramsMax = 300, kOpenTestsMax = 40;
  const TestTable table(comparison);
  if (table.verdicts().empty()) return "";
  std::string html;
  for (const std::string& note : table.notes()) html += report_paragraph(note);
  std::size_t rows = 0;
  for (const auto& [title, status, tests] : table.groups()) {
    const bool is_open = status != TestStatus::kNoRequests && tests.size() <= kOpenTestsMax;
    html += std::string("<details class=\"card tests\"") + (is_open ? " open" : "") + "><summary>" +
            escaped(title) + " <small>" + counted_noun(tests.size(), "test") + "</small></summary>";
    for (const TestVerdict* one : tests) html += test_row_html(table, *one, rows++ < kDiagramsMax);
    html += "</details>\n";
  }
  return html;
}

nlohmann::ordered_json tests_json(const ProgramComparison& comparison) {
  using Json = nlohmann::ordered_json;
  const auto column = [&](std::optional<std::size_t> level) {
    return level ? Json(comparison.levels[*level].deployment.key()) : Json();
  };
  const TestTable table(comparison);
  Json all = Json::array();
  for (const TestVerdict& one : table.verdicts()) {
    const TestStatus status = status_of(one);
    const bool is_judged = status == TestStatus::kJudged;
    Json json{{"group", one.test->group},
              {"name", one.test->name},
              {"status", json_word(kTestStatuses[std::to_underlying(status)])},
              {"column", is_judged ? column(one.cheapest) : Json()},
              {"column_on_one_node", is_judged ? column(TestTable::level_in_place(one)) : Json()},
              {"reason", table.reason(one)},
              {"failures", Json::array()}};
    if (one.left_out) json["failures"].push_back(test_run_json(*one.left_out));
    for (const TestVerdict::AtLevel& level : one.levels) {
      if (level.failure && !one.left_out) json["failures"].push_back(test_run_json(*level.failure));
    }
    all.push_back(std::move(json));
  }
  return all;
}

}  // namespace capstan::lab
