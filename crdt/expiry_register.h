// The expiry time of an AP key. Of concurrent expiry times, the latest wins.
//
// An expiry time belongs to the write that its writer saw. It does not apply to a concurrent write
// that replaces the value.
//
// Source  Zawirski et al., "Eventually Consistent Register Revisited", arXiv:1511.05010: a
//         multi-value register whose concurrent values are resolved by an order on the values.
#pragma once

#include <cstdint>
#include <optional>

#include "crdt/siblings.h"

namespace capstan {

struct Moment {
  std::int64_t ms = 0;
  std::int64_t lease = 0;  // the lease that the key is attached to; 0 for none
  Dot content;             // the dot of the key's register; empty for a counter or a collection
};

// Returns the latest expiry time among `siblings`. `content` selects the times of one write.
// `decode` turns a sibling's value into a Moment.
template <class Decode>
std::optional<Moment> latest_expiry(const Siblings& siblings, const std::optional<Dot>& content,
                                    const Decode& decode) {
  std::optional<Moment> latest;
  for (const Sibling& one : siblings.all()) {
    if (!one.value) continue;
    const Moment moment = decode(*one.value);
    if (content && moment.content != *content) continue;
    if (!latest || moment.ms > latest->ms) latest = moment;
  }
  return latest;
}

}  // namespace capstan
