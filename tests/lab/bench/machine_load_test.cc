#include "lab/bench/machine_load.h"

#include <doctest/doctest.h>

#include "lab/bench/bench_figures.h"

namespace capstan::lab {
namespace {

TEST_CASE("machine load: only the CPU time of other processes makes a machine busy") {
  const auto warning = [](double own, double in_processes) {
    BenchRounds rounds(1);
    rounds[0].cpu_seconds = rounds[0].server_cpu_seconds = own / 2;
    rounds[0].machine = {.in_processes = in_processes, .total = 10};
    return busy_machine_warning({&rounds}).value_or("");
  };
  CHECK(warning(10, 10).empty());
  CHECK(warning(4, 6).empty());
  CHECK(warning(4, 10).starts_with("Other processes used 60 % of this machine's CPU time"));
  CHECK(!busy_machine_warning({}));
}

TEST_CASE("machine load: the time in processes is a part of the total") {
  const MachineTimes times = machine_times();
  CHECK(times.in_processes > 0);
  CHECK(times.in_processes <= times.total);
}

}  // namespace
}  // namespace capstan::lab
