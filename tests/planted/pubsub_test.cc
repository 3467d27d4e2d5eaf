// The pub/sub simulation detects each mutant, by the oracle of the rule that it disables.
#include <doctest/doctest.h>

#include "net/pubsub/mutants.h"
#include "tests/sim/pubsub_world.h"

namespace capstan::sim {
namespace {

bool violates(bool& mutant, const std::string& rule) {
  mutant = true;
  bool found = false;
  for (std::uint64_t seed = 1; seed <= 100 && !found; ++seed) {
    found = PubSubWorld::run(seed).contains(rule);
  }
  mutant = false;
  return found;
}

TEST_CASE("pub/sub mutants: the simulation detects each") {
  CHECK(violates(pubsub::mutants::old_frame_accepted, "order"));
  CHECK(violates(pubsub::mutants::lost_update_ignored, "convergence"));
  CHECK(violates(pubsub::mutants::no_probe, "convergence"));
  CHECK(violates(pubsub::mutants::new_link_not_told, "convergence"));
  CHECK(violates(pubsub::mutants::window_ignored, "window"));
  CHECK(violates(pubsub::mutants::stalled_peer_awaited, "availability"));
  CHECK(violates(pubsub::mutants::older_setting_adopted, "setting"));
  CHECK(violates(pubsub::mutants::early_setting_not_shared, "setting"));
}

}  // namespace
}  // namespace capstan::sim
