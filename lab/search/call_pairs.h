// Chooses the users and the draws of two operations so that they use the same keys.
//
// The inputs of a call are its draws and its user. A call knows how the numbers in its keys follow
// each input, so the pairing can solve for equal keys. It makes `likes:me` of one user equal
// `likes:other` of another, and `random(1e6)` equal `500000 + random(1000)`. Draws of one range are
// equal by default, which also covers keys that are no linear function of an input.
//
// Invariant: a draw lies in its range, and a user exists. A wrong prediction of a key only yields
// a pair that does not meet.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "lab/search/key_shape.h"
#include "lab/search/trial.h"

namespace capstan::lab {

// An operation with its inputs, and the operations that lead to one of its behaviours.
struct Call {
  struct Key {
    KeyShape seen = {};
    bool is_written = false;
    // By input, then by number: the change of the number when the input grows by 1.
    std::vector<std::vector<std::int64_t>> slopes = {};
  };

  std::vector<ChosenOperation> prelude = {};
  ChosenOperation op = {};
  std::vector<Key> keys = {};      // distinct
  std::vector<bool> selects = {};  // by input: other values lead to another behaviour

  std::size_t inputs() const { return op.draws.size() + 1; }
  bool writes() const { return std::ranges::any_of(keys, &Key::is_written); }
};

// The user is the last input.
Draw input_of(const ChosenOperation& op, std::size_t input, const TrialSpace& space);
void set_input(ChosenOperation& op, std::size_t input, std::int64_t value);

struct CallPair {
  std::vector<ChosenOperation> prelude = {};
  ChosenOperation anchor = {}, other = {};
};

// Pairs `other` with `anchor` in the state that the anchor's prelude leaves. There is a pair for
// each way to match their keys, once with the remaining draws equal and once with them different.
// `other` runs as `user` unless its keys or its behaviour need another one.
std::vector<CallPair> pair_calls(const Call& anchor, const Call& other, std::uint32_t user,
                                 const TrialSpace& space);

}  // namespace capstan::lab
