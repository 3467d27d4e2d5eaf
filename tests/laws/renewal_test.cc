// No command destroys a renewal that its node has missed, unless it replaces the whole key.
//
// A case is a type of key and a write. An isolated node runs the write after the key's old
// deadline, while the other nodes hold a renewal. Two single nodes give the expected results: one
// on which the key has expired, and one on which it was renewed.
#include <doctest/doctest.h>

#include <string>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "tests/laws/clients.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::laws {
namespace {

class MissedRenewals {
 public:
  struct Case {
    const Form* form;
    std::string type;
  };
  struct Results {
    std::vector<Responses> before, replies, after;
  };
  static constexpr Micros kTtl = kSecond;

  MissedRenewals() {
    for (const Form& form : all_forms()) {
      if (!form.writes || form.is_global || form.uses_lease) continue;
      for (const std::string& type : form.type.empty() ? key_types() : std::vector{form.type}) {
        cases.push_back({&form, type});
      }
    }
  }

  // The last node runs the writes, `lateness` after the deadline. If it `restarts`, it is down
  // until then.
  Results run(int nodes, const std::vector<std::string>& renewal, Micros lateness,
              bool restarts = false) const {
    sim::QuietCluster world(Mode::kAp, nodes);
    allow_script_writes(world);
    const auto on = [&](int node, const auto& commands_of) {
      std::vector<Client> clients;
      clients.reserve(cases.size());
      for (const Case& one : cases) clients.push_back({commands_of(one, Names(clients.size()))});
      return run_clients(world.cluster, node, std::move(clients));
    };
    const auto read = [](const Case& one, const Names& names) {
      Commands reads = inspect(names.key, {one.type});
      std::erase_if(reads, [](const Command& command) { return command.name == "pttl"; });
      return reads;
    };
    on(nodes - 1, [](const Case& one, const Names& names) {
      return KeyState{KeyState::Lifetime::kLasting, one.type}.create(names.other, 0);
    });
    on(nodes - 1, [this](const Case& one, const Names& names) {
      const KeyState state{KeyState::Lifetime::kWithTtl, one.type, kTtl / kMillisecond};
      Commands commands = state.create(names.key, 0);
      if (repeats_write) commands.insert(commands.end() - 1, one.form->make(names, 0));
      return commands;
    });
    world.cluster.wait(kTtl / 2);
    world.set_links(nodes - 1, &sim::Network::block);
    on(0, [&](const Case&, const Names& names) {
      std::vector<std::string> words = renewal;
      words.insert(words.begin() + 1, names.key);
      return Commands{redis(std::move(words))};
    });
    if (restarts) world.cluster.node(nodes - 1).crash(false);
    world.cluster.wait(kTtl / 2 + lateness);
    if (restarts) {
      world.cluster.node(nodes - 1).start();
      REQUIRE(world.becomes_ready(nodes - 1));
    }
    Results results;
    results.before = on(0, read);
    results.replies = on(nodes - 1, [](const Case& one, const Names& names) {
      return Commands{one.form->make(names, 0)};
    });
    world.set_links(nodes - 1, &sim::Network::unblock);
    world.cluster.wait(10 * kSecond);
    results.after = on(0, read);
    const std::vector<Responses> on_writer = on(nodes - 1, read);
    for (std::size_t i = 0; i < cases.size(); ++i) {
      CHECK_MESSAGE(difference(results.after[i], on_writer[i]) == "", cases[i].form->text);
    }
    REQUIRE_MESSAGE(!world.cluster.world.failed(), world.cluster.world.what());
    return results;
  }

  std::vector<Case> cases;
  bool repeats_write = false;  // the expired contents already have the effect of the write
};

TEST_CASE("renewal: each write to a key that only looks expired obeys the rules of expiry") {
  set_trace_level(Level::kError);
  const MissedRenewals all;
  const auto expired = all.run(1, {"exists"}, kSecond), renewed = all.run(1, {"persist"}, kSecond);
  using Words = std::vector<std::string>;
  // The background expiry precedes only the later writes.
  for (const auto& [renewal, lateness] : {std::pair(Words{"expire", "3600"}, 20 * kMillisecond),
                                          std::pair(Words{"persist"}, 4 * kSecond)}) {
    const auto actual = all.run(3, renewal, lateness);
    for (std::size_t i = 0; i < all.cases.size(); ++i) {
      const auto same = [i](const auto& a, const auto& b) {
        return difference(a[i], b[i]).empty();
      };
      const auto& [form, type] = all.cases[i];
      const std::string text = type + ": " + form->text + " after " + renewal.front();
      INFO(text);
      CHECK(difference(expired.replies[i], actual.replies[i]) == "");
      // A removal of elements spares those that its node does not show. So do FLUSHALL and an
      // eviction.
      const bool deletes_key = form->type.empty() && form->name != "flush" && form->name != "evict";
      const bool finds_nothing = expired.replies[i].front().is_refusal() ||
                                 (same(expired.before, expired.after) && !deletes_key) ||
                                 form->name == "flag.disable";
      if (finds_nothing && same(renewed.before, actual.after)) continue;
      const auto& expected = form->rewrites_string() ? expired.after : renewed.after;
      CHECK(difference(expected[i], actual.after[i]) == "");
    }
  }
}

// That node cannot verify its clock, so it removes the old contents only after the heal.
TEST_CASE("renewal: each write on a restarted, isolated node outlasts the expiry of its key") {
  set_trace_level(Level::kError);
  MissedRenewals all;
  for (const bool repeats_write : {false, true}) {
    all.repeats_write = repeats_write;
    const auto expired = all.run(1, {"exists"}, kSecond);
    const auto actual = all.run(3, {"exists"}, 4 * kSecond, true);
    for (std::size_t i = 0; i < all.cases.size(); ++i) {
      INFO(all.cases[i].type, ": ", all.cases[i].form->text, repeats_write ? ", repeated" : "");
      CHECK(difference(expired.after[i], actual.after[i]) == "");
    }
  }
}

}  // namespace
}  // namespace capstan::laws
