#include "tests/sim/truth_keeper.h"

#include "datatypes/element.h"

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
    logged_.insert(place.revision);
    const std::string name(change.key);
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

}  // namespace capstan::sim
