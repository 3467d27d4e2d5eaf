// The expiry time of an AP key that is stored or shown as rows (ap/replica/row_view.h). Of
// concurrent expiry times, the latest wins. Only cluster versions 2 to 4 seal a time.
//
// An expiry time belongs to the write that its writer saw. It does not apply to a concurrent write
// that replaces the value.
//
// Source  Zawirski et al., "Eventually Consistent Register Revisited", arXiv:1511.05010: a
//         multi-value register whose concurrent values are resolved by an order on the values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <tuple>
#include <vector>

#include "crdt/cell.h"
#include "crdt/expiry_context.h"
#include "crdt/siblings.h"
#include "crdt/version_vector.h"

namespace capstan {

struct Moment {
  enum class State : std::uint8_t {
    kOpen,
    kSealed,   // the deadline has passed
    kDeleted,  // a client deleted the key; a later expiry time saves nothing
  };

  std::int64_t ms = 0;
  std::int64_t lease = 0;  // the lease that the key is attached to; 0 for none
  Dot content;             // the dot of the key's register; empty for a counter or a collection
  State state = State::kOpen;
  // The register that first had this expiry time, if writes have kept the time since then.
  Dot origin = {};
  // What the writer had seen. An open time without a context counts as having seen everything.
  std::optional<ExpiryContext> seen = {};
  Counter totals = {};  // the key's own counter, as the writer saw it
  // The writer has seen an expiry of the key, and also the renewal that overrules it.
  bool continues = false;
  // A write at `quorum` or `all` has set this time or one that it replaces.
  bool at_quorum = false;
  // Set if the time follows a tentative expiry. The writer held none of these writes, although
  // `seen` covers them. `totals` then has the expired increments as resets.
  std::optional<ExpiryContext> expired = {};

  bool open() const { return state == State::kOpen; }
  // The time of a lease itself applies to every grant of its ID.
  bool fits_any_content() const { return lease != 0 && !content && seen; }
  Dot lineage() const { return origin ? origin : content; }
  // Whether this time was set on a key that had begun again without the register of `other`.
  bool follows(const Moment& other) const {
    return !content && other.content && other.lease == 0 && expired &&
           expired->covers(other.content);
  }
  friend bool operator==(const Moment&, const Moment&) = default;
};

// Returns the times that apply while the key's register is `content`.
inline std::vector<Moment> applicable_expiries(const std::vector<Moment>& all, const Dot& content) {
  std::vector<Moment> out;
  for (const Moment& one : all) {
    const bool inherited =
        content && std::ranges::any_of(all, [&](const Moment& own) {
          return own.content == content && (own.lineage() == one.lineage() || one.follows(own));
        });
    const bool outlives_register = one.state == Moment::State::kSealed && !content;
    if (one.content == content || one.fits_any_content() || (inherited && one.lease == 0) ||
        outlives_register || one.state == Moment::State::kDeleted) {
      out.push_back(one);
    }
  }
  return out;
}

// Returns the time that decides whether the key is visible: a deletion, or else the latest one.
inline std::optional<Moment> latest_expiry(const std::vector<Moment>& times) {
  if (times.empty()) return std::nullopt;
  return *std::ranges::max_element(times, {}, [](const Moment& one) {
    return std::tuple(one.state == Moment::State::kDeleted, one.ms, one.open());
  });
}

// Some of the live writes of a cell.
struct CellPart {
  bool has_register = false;
  Counter counter;  // a slot may end before the cell's slot does

  bool empty() const { return !has_register && counter.empty(); }
  friend bool operator==(const CellPart&, const CellPart&) = default;
};

inline CellPart visible_part(const ReplicatedCell& cell) {
  CellPart part{cell.has_register() && !cell.deletes, cell.visible_counter()};
  part.counter.drop([](const CounterSlot& slot) { return !slot.live(); });
  return part;
}

}  // namespace capstan
