// Chooses the users and the random draws of the operations of one trial so that they collide.
//
// It does not know which draw selects a key. A draw usually repeats an earlier one of the same
// range. Otherwise it takes another number of the trial, a neighbour, an end of its range, a number
// from the script's source or a random value.
//
// Invariant: a draw lies in its range, a user exists, and a pinned user stays at home.
#pragma once

#include <cstdint>
#include <vector>

#include "lab/search/trial.h"

namespace capstan::lab {

// The numbers in a script or a mix. A fraction below 1 counts billionths, as a Draw does.
std::vector<std::int64_t> numbers_of(const Workload& workload);
// The n-th draw of a range repeats the model's n-th draw of that range.
void copy_draws(std::vector<Draw> model, std::vector<Draw>& draws);

template <class Items>
auto pick_from(const Items& items, Rng& rng) {
  return items[rng.below(items.size())];
}

class Collider {
 public:
  // The arguments outlive the collider.
  Collider(const TrialSpace& space, const std::vector<std::int64_t>& constants, Rng& rng);

  // Adds an operation that the trial has already.
  void add(const ChosenOperation& op) { earlier_.push_back(op); }
  // A variation of `op` at `node` that is related to the earlier operations. An operation that
  // `overlaps` the previous one gets another user.
  ChosenOperation next(ChosenOperation op, std::uint32_t node, bool overlaps);

 private:
  std::uint32_t choose_user(std::uint32_t known, std::uint32_t node, bool overlaps);
  std::int64_t choose_draw(const ChosenOperation& op, std::size_t index,
                           const ChosenOperation* model, bool swaps);
  std::int64_t number_of_trial();
  std::int64_t new_value(const Draw& draw);

  const TrialSpace& space_;
  const std::vector<std::int64_t>& constants_;
  Rng& rng_;
  // Each trial has its own probabilities.
  const double same_draw_, same_user_, known_user_;
  // Draws are at the low end, where they meet other ranges, users and operation IDs.
  const bool stays_low_;
  std::vector<ChosenOperation> earlier_;
};

}  // namespace capstan::lab
