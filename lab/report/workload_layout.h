// The report that names a level, for the terminal and as a page. A workload and a program both
// supply its contents.
//
// Invariant: at most one level is the answer. Only the fields named `html` are inserted verbatim.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lab/report/report_page.h"

namespace capstan::lab {

struct AnswerLayout {
  struct Level {
    enum class State : std::uint8_t { kAnswer, kIntact, kUnsafe };
    std::string label = {};
    State state = State::kIntact;
    double latency_ms = -1;  // negative: not measured
    std::string note = {};
    bool is_rejected = false;  // the terminal lists it with its note
  };
  struct Example {
    std::string title = {}, html = {};
    std::string text = {};  // empty: the terminal omits it, and the page folds it
  };

  std::string answer = {};
  std::vector<std::string> warnings = {};
  std::vector<std::string> commands = {};  // one for a new cluster, then those for a running one
  bool has_cluster_command = true;         // false: all commands are for a running cluster
  std::vector<Level> levels = {};          // the cheapest first
  std::string chart_caption = {};
  std::vector<Example> counterexamples = {};
  std::string tested_level = {};
  std::vector<std::vector<std::string>> tested = {};  // rows of a label and sentences
  ReportTable coverage = {};
};

std::string answer_text(const AnswerLayout& layout);
// The end of a terminal report: two sentences of the answer, its warnings and its commands.
std::string answer_summary(const AnswerLayout& layout);
// The unfolded counterexamples follow the answer directly. `page` has the title and the details.
std::string answer_page(const AnswerLayout& layout, ReportPage page, const std::string& machine);
std::string folded_html(const std::string& title, const std::string& html, bool is_open);

}  // namespace capstan::lab
