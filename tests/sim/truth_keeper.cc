#include "tests/sim/truth_keeper.h"

#include "datatypes/element.h"

#include <algorithm>

namespace capstan::sim {

void TruthKeeper::turned(const cp::Engine& engine) {
  const Revision now = engine.revision();
  if (now.value < truth_.size()) return;
  // A revision that changes only elements may have no row in the history.
  const auto extend_to = [this](std::uint64_t revision) {
    while (truth_.size() <= revision) {
      truth_.push_back(truth_.back());
      changed_.push_back(changed_.back());
    }
  };
  engine.mvcc().changes({truth_.size()}, now, [&](cp::Place place, const cp::ChangeView& change) {
    extend_to(place.revision);
    const std::string name(change.key);
    logged_.emplace(place.revision, name);
    if (change.frees != cp::Frees::kNothing) freeing_[name][place.revision] = !change.head;
    if (change.head) {
      changed_.back()[name] = place.revision;
    } else {
      changed_.back().erase(name);
    }
    if (is_element(name) || name >= "z") return true;  // which nobody reads
    if (change.head) {
      truth_.back()[name] = cp::Mvcc::key_value_of(place, change);
    } else {
      truth_.back().erase(name);
    }
    return true;
  });
  extend_to(now.value);
}

bool TruthKeeper::has_redis_keys(const KeyRange& range) const {
  const KeyBounds bounds(range);
  return std::ranges::any_of(freeing_, [&](const auto& one) { return bounds.contains(one.first); });
}

// A mark of a deleted element has no predecessor.
bool TruthKeeper::is_freed(const Row& row, std::uint64_t released) const {
  const auto changes = freeing_.find(row.second);
  if (changes == freeing_.end()) return false;
  return std::ranges::any_of(changes->second, [&](const auto& change) {
    const auto [revision, deletes] = change;
    return revision == row.first ? deletes && revision < released
                                 : !is_element(row.second) && revision > row.first &&
                                       revision <= released;
  });
}

}  // namespace capstan::sim
