// A set in which removals win (datatypes/data_removals.h), on engines that are cut; returns what it
// found broken.
#pragma once

#include <string>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {

inline std::string members_of(EngineWorld& world, std::size_t node, const std::string& key = "s") {
  std::string out;
  const DataResult said = world.run_data(node, {"rw.members", key});
  for (const DataResult& element : std::get<std::vector<DataResult>>(said.value)) {
    out += std::get<std::string>(element.value) + ' ';
  }
  return out;
}

// C adds x where nobody hears it, and the others remove it. What says so must wait for C.
inline std::string removal_waits_for_addition() {
  EngineWorld world(3);
  world.run_data(0, {"rw.add", "s", "x", "y"});
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run_data(2, {"rw.rem", "s", "x"});
  world.run_data(2, {"rw.add", "s", "x"});
  world.run_data(0, {"rw.rem", "s", "x"});
  world.run(5 * kSecondTicks);
  if (members_of(world, 1) != "y " || members_of(world, 2) != "x y ") return "a side is wrong";
  world.heal();
  if (world.run_until_equal(10 * kSecondTicks) < 0) return "the nodes stay different";
  for (std::size_t node = 0; node < 3; ++node) {
    if (members_of(world, node) != "y ") return "what was removed came back";
  }
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    if (members_of(world, node) != "y ") return "what was removed came back later";
    if (world.engine(node).expires()) return "what says that it was removed stays for ever";
  }
  return {};
}

// The same of all elements at once: those that C adds are not known to who clears.
inline std::string clear_waits_for_additions() {
  EngineWorld world(3);
  world.run_data(0, {"rw.add", "s", "x", "y"});
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run_data(2, {"rw.add", "s", "z", "y"});
  world.run_data(0, {"rw.clear", "s"});
  world.run(5);
  world.run_data(1, {"rw.add", "s", "new"});
  world.run(5 * kSecondTicks);
  if (members_of(world, 1) != "new " || members_of(world, 2) != "x y z ") return "a side is wrong";
  world.heal();
  if (world.run_until_equal(10 * kSecondTicks) < 0) return "the nodes stay different";
  for (int later : {0, 10}) {
    world.run(later * kSecondTicks);
    for (std::size_t node = 0; node < 3; ++node) {
      if (members_of(world, node) != "new ") return "not what was added after the clear";
      if (later > 0 && world.engine(node).expires()) return "the word stays for ever";
    }
  }
  return {};
}

}  // namespace capstan::ap::test
