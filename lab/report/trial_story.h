// Describes one trial, as a list of steps and as a sequence diagram.
//
// Invariant: both show the first and the last operation of a series, and count the others.
#pragma once

#include <string>
#include <vector>

#include "lab/report/sequence_diagram.h"
#include "lab/search/trial.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

struct StoryStep {
  Micros at = 0;
  std::string text = {};
  std::string requests = {};  // with their replies
};
// The steps are in the order of their start.
std::vector<StoryStep> trial_story(const SearchTrial& trial, const TrialRecord& result,
                                   const std::vector<OperationType>& types);
std::string story_text(const std::vector<StoryStep>& story);

SequenceDiagram trial_diagram(const SearchTrial& trial, const TrialRecord& result,
                              const std::vector<OperationType>& types, std::uint32_t nodes);

// "2.5 s", "30 days"
std::string long_time_text(double seconds);

}  // namespace capstan::lab
