#include "crdt/key/losses.h"

#include <algorithm>

#include "crdt/key/mutants.h"

namespace capstan {

KeyLosses::Side::Side(const Input& input, const KeyHead& merged)
    : saw(input.saw),
      visible(input.head.visible()),
      hidden(DotSpans(key_mutants::unlisted_write_counts_expired ? saw : input.head.seen())
                 .without(visible)),
      is_renewed(std::ranges::any_of(input.head.ttls(), [&](const KeyTtl& ttl) {
        return !ttl.is_unverified_expiry() && merged.find(ttl.dot) != nullptr &&
               !key_mutants::expired_value_unlisted;
      })) {}

KeyLosses::KeyLosses(const Input& ours, const Input& theirs, const KeyHead& merged)
    : ours_(ours, merged), theirs_(theirs, merged), merged_(merged), visible_(merged.visible()) {}

DotSpans KeyLosses::at_risk() const {
  if (!ours_.is_renewed) return {};
  return ours_.visible.without(visible_).without(DotSpans(merged_.cleared()));
}

void KeyLosses::compare(std::string_view element, const KeyCell& ours, const KeyCell& theirs,
                        const KeyCell& merged) {
  std::vector<KeyLoss> found = losses_of(ours_, theirs_, ours, merged);
  for (KeyLoss& loss : losses_of(theirs_, ours_, theirs, merged)) {
    if (std::ranges::count(found, loss.dot, &KeyLoss::dot) == 0) found.push_back(std::move(loss));
  }
  for (KeyLoss& loss : found) {
    loss.element = element;
    losses_.push_back(std::move(loss));
  }
}

std::vector<KeyLoss> KeyLosses::losses_of(const Side& side, const Side& other, const KeyCell& cell,
                                          const KeyCell& merged) const {
  std::vector<KeyLoss> found;
  const KeyRegister &reg = cell.reg, &winner = merged.reg;
  if (side.visible.contains(reg.tag.dot) && (reg.value || reg.deletes)) {
    if (winner.tag != reg.tag && !other.saw.covers(reg.tag.dot) &&
        !(reg.deletes && winner.deletes)) {
      found.push_back({KeyLoss::Cause::kConcurrentWrite,
                       {},
                       reg.tag.dot,
                       {reg.value},
                       reg.tag.stamp,
                       reg.origin});
    } else if (side.is_renewed && loses_to_expiry(reg, winner, other)) {
      found.push_back(
          {KeyLoss::Cause::kExpiry, {}, reg.tag.dot, {reg.value}, reg.tag.stamp, reg.origin});
    }
  }
  for (const KeySlot& slot : cell.slots) {
    const KeySlot* now = merged.find(slot.actor);
    if (!side.is_renewed || now == nullptr || now->begun != slot.begun) continue;
    const Sequence after = std::max(
        {slot.floor(side.visible), now->increments().after, merged_.writer(slot.actor).cleared});
    const Sequence last = std::min(now->floor(visible_), slot.last);
    if (last <= after) continue;
    const Amount sum = now->total_at(last) - now->total_at(after);
    found.push_back({KeyLoss::Cause::kExpiry, {}, slot.dot(), {{}, sum, slot.kind}});
  }
  return found;
}

// Either the value or its successor has expired, or an APPEND has taken the key for expired.
bool KeyLosses::loses_to_expiry(const KeyRegister& reg, const KeyRegister& winner,
                                const Side& other) const {
  if (reg.deletes || !winner.is_value() || merged_.is_cleared(reg.tag.dot)) return false;
  if (winner.origin != reg.origin && other.hidden.contains(reg.tag.dot)) return true;
  return !visible_.contains(winner.tag.dot) && !merged_.is_cleared(winner.tag.dot);
}

}  // namespace capstan
