#include "ap/replica/exposed_writes.h"

#include "core/util/check.h"

namespace capstan::ap {

void ExposedWrites::restore(const SavedState& state) {
  dots_ = state.exposed;
  earliest_ = state.exposed_from;
  sound_ = state.sound;
}

void ExposedWrites::save(SavedState& state) const {
  state.exposed = dots_;
  state.exposed_from = earliest_;
  state.sound = sound_;
}

void ExposedWrites::add(const LwwTag& tag) {
  if (sound_ == tag.dot.actor) return;
  if (dots_.empty() || tag.stamp < earliest_) earliest_ = tag.stamp;
  dots_.raise(tag.dot.actor, tag.dot.sequence);
}

void ExposedWrites::clear() {
  dots_ = {};
  earliest_ = {};
}

std::vector<std::string> ExposedWrites::older_than_horizon(const Beat& beat,
                                                           const CellStore& cells) const {
  std::vector<std::string> keys;
  if (beat.forgotten < earliest_) return keys;
  for (const auto& [actor, last] : dots_.entries()) cells.index().of(actor, last, keys);
  std::erase_if(keys, [&](const std::string& key) {
    const LwwTag tag = cells.load(key).value_or(Cell()).tag;
    return !tag.dot || !dots_.covers(tag.dot) || tag.stamp > beat.forgotten ||
           beat.vector.covers(tag.dot);
  });
  return keys;
}

bool ExposedWrites::mark_checked(MemberId peer, std::size_t peer_count) {
  checked_.insert(peer);
  CAPSTAN_ASSERT(checked_.size() <= peer_count);
  if (dots_.empty() || checked_.size() < peer_count) return false;
  clear();
  return true;
}

}  // namespace capstan::ap
