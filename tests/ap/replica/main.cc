// Random schedules of three replicas, many of them: ap_schedules FIRST COUNT. Each seed's is
// another one; the first that breaks a rule is printed, and ends it.
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>

#include "tests/ap/replica/schedule.h"

int main(int argc, char** argv) {
  using capstan::ap::test::Schedule;
  if (argc != 3) {
    std::fputs("usage: ap_schedules FIRST COUNT\n", stderr);
    return 2;
  }
  const std::uint64_t first = std::strtoull(argv[1], nullptr, 10);
  const std::uint64_t count = std::strtoull(argv[2], nullptr, 10);
  const auto began = std::chrono::steady_clock::now();
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    // In every third a disk is wiped or put back from a copy, now and then.
    // In every fourth they push as a large group does.
    const std::string broken =
        Schedule({.seed = seed,
                  .wipes = seed % 3 == 0,
                  .push_all_max = seed % 4 == 0 ? 2 : capstan::kDirectPushMembersMax})
            .run();
    if (broken.empty()) continue;
    std::printf("seed %llu: %s\n", static_cast<unsigned long long>(seed), broken.c_str());
    return 1;
  }
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  std::printf("%llu schedules, %.0f a second\n", static_cast<unsigned long long>(count),
              static_cast<double>(count) / took.count());
  return 0;
}
