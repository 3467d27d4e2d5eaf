// What is left of a history that does not hold, when nothing more can go: as few operations as one
// needs to see why, as text and as a picture.
#pragma once

#include <functional>
#include <string>

#include "lab/check/history.h"

namespace capstan::lab {

// Leaves out operations, halves first and then one by one, as long as `fails` says so of the rest.
// A write whose value someone else in the rest saw stays: without it that would be seen out of
// nowhere.
//   cost      about n log n calls of `fails`, n the size of the history
//   source    Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", TSE 2002
History smallest(History history, const std::function<bool(const History&)>& fails);

// Shrinks the non-linearizable history of one key. Every write that a remaining operation may have
// observed stays, so that shrinking creates no violation of its own when values repeat.
History smallest_nonlinearizable(History history);

// A lane a client, time to the right, a bar an operation; stands alone in a file.
std::string timeline_svg(const History& history, const std::string& title);

}  // namespace capstan::lab
