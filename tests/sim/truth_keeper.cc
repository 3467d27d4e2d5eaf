#include "tests/sim/truth_keeper.h"

#include "datatypes/element.h"

namespace capstan::sim {

void TruthKeeper::turned(const cp::Engine& engine) {
  const Revision now = engine.revision();
  if (now.value < truth_.size()) return;
  engine.mvcc().changes({truth_.size()}, now,
                        [this](cp::Place place, const cp::ChangeView& change) {
                          if (place.revision == truth_.size()) {
                            truth_.push_back(truth_.back());
                            changed_.push_back(changed_.back());
                          }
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
}

}  // namespace capstan::sim
