// Finds the writes that a merge of an AP key (crdt/key/key.h) takes from a client's view, although
// no client has replaced them:
//
//   - A value or a delete that loses to a concurrent write. Two deletes are no conflict.
//   - A value or an increment that an expiry takes from a side whose TTL outlasts that expiry.
//
// The result changes no state, so replicas may report different losses for the same history.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crdt/key/cell.h"
#include "crdt/key/head.h"

namespace capstan {

struct KeyLoss {
  enum class Cause : std::uint8_t { kConcurrentWrite, kExpiry };

  Cause cause;
  std::string element;
  Dot dot;
  CellContents contents;  // empty for a delete
  Stamp stamp = {};       // an increment has none
  Dot origin = {};        // of a string

  friend bool operator==(const KeyLoss&, const KeyLoss&) = default;
};

class KeyLosses {
 public:
  struct Input {
    const KeyHead& head;  // with the expiry that is due
    const VersionVector& saw;
  };

  KeyLosses(const Input& ours, const Input& theirs, const KeyHead& merged);

  // Our writes that can be lost although the other side has not sent their cells.
  DotSpans at_risk() const;
  // `merged` must still have the totals of both sides.
  void compare(std::string_view element, const KeyCell& ours, const KeyCell& theirs,
               const KeyCell& merged);
  std::vector<KeyLoss> take() && { return std::move(losses_); }

 private:
  struct Side {
    Side(const Input& input, const KeyHead& merged);

    const VersionVector& saw;
    DotSpans visible;
    DotSpans hidden;  // a converted head does not list the writes that its cells have replaced
    bool is_renewed;  // it has a TTL that remains
  };

  std::vector<KeyLoss> losses_of(const Side& side, const Side& other, const KeyCell& cell,
                                 const KeyCell& merged) const;
  bool loses_to_expiry(const KeyRegister& reg, const KeyRegister& winner, const Side& other) const;

  Side ours_, theirs_;
  const KeyHead& merged_;
  DotSpans visible_;
  std::vector<KeyLoss> losses_;
};

}  // namespace capstan
