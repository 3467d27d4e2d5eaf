// The exercise that Capstan grew out of, in 11 lessons: what to do, and when it is done. Done is
// judged by what was typed, where, and how it ended (capstan help exit), so a record of that can be
// judged again.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/types.h"

namespace capstan::lab {

// A line that someone has typed.
struct Did {
  std::vector<std::string> words;
  Mode mode = Mode::kCp;
  std::string node;  // empty: whichever answered
  int code = 0;      // its exit code
};

struct Step {
  std::string_view task;
  std::string_view line;  // does it
  bool (*done)(const Did&);
  std::string_view seen;            // what that has shown
  std::string_view otherwise = {};  // to who did something like it
};

struct Lesson {
  std::string_view title;
  std::string_view opening;
  std::vector<std::string_view> before;  // is typed for the learner; ends by itself much later
  std::vector<Step> steps;
};

std::span<const Lesson> lessons();

// Where a line was for: --node in it, else `otherwise`.
std::string node_in(const std::vector<std::string>& words, const std::string& otherwise);

}  // namespace capstan::lab
