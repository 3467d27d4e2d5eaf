#include "net/script/lua_arena.h"

#include <doctest/doctest.h>

#include <cstring>
#include <map>
#include <string>

#include "core/util/random.h"

namespace capstan::net::script {

TEST_CASE("lua arena: an image restores the live blocks and the addresses of later ones") {
  using Blocks = std::map<char*, std::string>;
  LuaArena arena(LuaArena::map(std::size_t{1} << 20));
  const auto churn = [&](Blocks blocks, std::uint64_t seed) {
    Rng rng(seed);
    for (int step = 0; step < 100; ++step) {
      const std::string text(1 + rng.below(std::uint64_t{1} << rng.below(15)),
                             static_cast<char>(rng.next()));
      void* const block = arena.resize(nullptr, 0, text.size(), LuaArena::kBytes);
      blocks[static_cast<char*>(std::memcpy(block, text.data(), text.size()))] = text;
    }
    std::erase_if(blocks, [&](const auto& at) {
      return rng.chance(0.5) && arena.resize(at.first, at.second.size(), 0, 0) == nullptr;
    });
    return blocks;
  };
  Blocks live;
  for (std::uint64_t seed = 1; seed < 60; seed += 2) {
    live = churn(live, seed);
    const LuaArena::Image image = arena.image();
    CHECK(image.bytes.size() < arena.used());
    const Blocks expected = churn(live, seed + 1);
    arena.restore(image);
    for (const auto& [block, text] : live) REQUIRE(std::string(block, text.size()) == text);
    live = churn(live, seed + 1);
    REQUIRE((live == expected));
  }
}

}  // namespace capstan::net::script
