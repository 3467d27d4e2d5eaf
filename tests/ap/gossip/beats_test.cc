#include "ap/gossip/beats.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>

#include "ap/wire/packed.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kInterval = 5;

std::vector<MemberId> peers(std::uint64_t count) {
  std::vector<MemberId> out;
  for (std::uint64_t i = 1; i <= count; ++i) out.push_back({i});
  return out;
}

Beat beat_at(Micros time, std::uint64_t sequence = 1) {
  Beat beat;
  beat.actor = {{7}, 1};
  beat.vector = {{beat.actor, {sequence}}};
  beat.time = time;
  return beat;
}

auto make(Micros time, std::uint64_t sequence = 1) {
  return [=](MemberId) { return beat_at(time, sequence); };
}

template <class T>
std::size_t count(const std::vector<std::pair<MemberId, Body>>& messages) {
  return static_cast<std::size_t>(std::ranges::count_if(
      messages, [](const auto& m) { return std::holds_alternative<T>(m.second); }));
}

}  // namespace

TEST_CASE("beats: what was said once is not said again, only that it still holds, and since when") {
  Beats speaker(kInterval, 8), listener(kInterval, 8);
  const auto first = speaker.round(10, peers(2), make(1000));
  CHECK(count<Beat>(first) == 2);
  listener.heard({7}, std::get<Beat>(first[0].second));
  const auto second = speaker.round(20, peers(2), make(2000));
  REQUIRE(count<Still>(second) == 2);
  CHECK(pack(second[0].second).size() == 16);
  const Beat* again = listener.heard({7}, std::get<Still>(second[0].second));
  REQUIRE(again != nullptr);
  CHECK(*again == beat_at(2000));
  CHECK(count<Beat>(speaker.round(30, peers(2), make(3000, 2))) == 2);
}

TEST_CASE("beats: who missed the whole beat does not take the next for an older one") {
  Beats speaker(kInterval, 8), listener(kInterval, 8);
  listener.heard({7}, std::get<Beat>(speaker.round(10, peers(1), make(1000))[0].second));
  speaker.round(20, peers(1), make(2000, 2));  // lost
  const auto third = speaker.round(30, peers(1), make(3000, 2));
  CHECK(listener.heard({7}, std::get<Still>(third[0].second)) == nullptr);
  speaker.forget({1});  // it was asked for all of it
  CHECK(std::holds_alternative<Beat>(speaker.say({1}, beat_at(3000, 2))));
}

TEST_CASE("beats: they are frequent while there is news, and rare at rest") {
  Beats beats(kInterval, 8);
  int news = 0, rest = 0;
  for (std::uint64_t tick = 1; tick <= 2000; ++tick) {
    const bool moves = tick <= 1000;
    if (!beats.due(tick, moves)) continue;
    ++(moves ? news : rest);
    beats.round(tick, peers(4), make(0, moves ? tick : 1000));
  }
  CHECK(news == 200);  // every interval
  CHECK(rest >= 20);
  CHECK(rest <= 30);
}

TEST_CASE("beats: in a large group a few hear at a time, and news reaches everybody in turn") {
  Beats beats(kInterval, 8);
  const auto all = peers(199);
  std::set<MemberId> told;
  std::uint64_t tick = 0;
  for (int round = 0; round < 50; ++round) {
    while (!beats.due(++tick, false)) {
    }
    const auto messages = beats.round(tick, all, make(0));
    CHECK(messages.size() == 4);
    CHECK(count<Beat>(messages) >= 3);
    for (const auto& [to, body] : messages) told.insert(to);
  }
  CHECK(told.size() == 199);
  CHECK(tick <= 60 * kInterval);
  // Who has just come is told at once, whosever turn it is.
  beats.greet({150});
  const auto messages = beats.round(tick + kInterval, all, make(0));
  CHECK(std::ranges::count(messages, MemberId{150}, &std::pair<MemberId, Body>::first) == 1);
}

}  // namespace capstan::ap
