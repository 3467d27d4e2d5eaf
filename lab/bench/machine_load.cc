#include "lab/bench/machine_load.h"

#include <sched.h>
#include <unistd.h>

#include <cstddef>
#include <fstream>
#include <sstream>
#include <string>

namespace capstan::lab {

MachineTimes machine_times() {
  cpu_set_t allowed;
  if (sched_getaffinity(0, sizeof allowed, &allowed) != 0) return {};
  const auto ticks_per_second = static_cast<double>(sysconf(_SC_CLK_TCK));
  MachineTimes times;
  std::ifstream file("/proc/stat");
  std::string line;
  std::getline(file, line);  // the sum over all CPUs
  while (std::getline(file, line) && line.starts_with("cpu")) {
    std::istringstream fields(line.substr(3));
    std::size_t cpu = 0;
    double user = 0, nice = 0, system = 0, idle = 0, io = 0, irq = 0, soft_irq = 0, stolen = 0;
    fields >> cpu >> user >> nice >> system >> idle >> io >> irq >> soft_irq >> stolen;
    if (!fields || !CPU_ISSET(cpu, &allowed)) continue;
    const double in_processes = user + nice + system + stolen;
    times.in_processes += in_processes / ticks_per_second;
    times.total += (in_processes + idle + io + irq + soft_irq) / ticks_per_second;
  }
  return times;
}

}  // namespace capstan::lab
