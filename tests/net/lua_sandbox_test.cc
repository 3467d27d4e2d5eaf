// The cache of compiled scripts does not affect the result or the charge of a run.
#include "net/script/lua_sandbox.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace capstan::net::script {

TEST_CASE("Lua sandbox: scripts of equal length keep their results and charges") {
  const auto script = [](std::uint64_t number) {
    return std::make_shared<const std::string>(
        "local t = {} for i = 1, 600 do t['k' .. i] = i end return t.k" + std::to_string(number));
  };
  Rng rng(1);
  std::vector<std::shared_ptr<const std::string>> sources(4);
  std::map<std::pair<std::uint64_t, LuaSandbox::Rules>, std::uint64_t> charges;
  for (int run = 0; run < 200; ++run) {
    const auto first = LuaSandbox::borrow(LuaSandbox::User::kOther);
    const auto second = LuaSandbox::borrow(LuaSandbox::User::kOther);
    LuaSandbox& sandbox = rng.chance(0.5) ? *first : *second;
    sources[rng.below(4)] = nullptr;  // another script may get its address
    const std::uint64_t number = 1 + rng.below(3);
    auto& source = sources[number];
    if (!source) source = script(number);
    const auto rules = static_cast<LuaSandbox::Rules>(rng.below(3));
    lua_State* const lua = sandbox.load(*source, rules, rng.chance(0.8) ? source : nullptr).value();
    sandbox.limit_steps(0, 1'000'000);
    REQUIRE(sandbox.protected_call(0, 1));
    CHECK(std::cmp_equal(lua_tointeger(lua, -1), number));
    CHECK(charges.try_emplace({number, rules}, sandbox.steps()).first->second == sandbox.steps());
  }
}

}  // namespace capstan::net::script
