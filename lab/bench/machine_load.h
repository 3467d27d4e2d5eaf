// Reads how busy the CPUs are on which this process may run (proc_stat(5)).
#pragma once

namespace capstan::lab {

// Seconds since the boot. Both are 0 if the kernel does not report them.
struct MachineTimes {
  double in_processes = 0;  // of any process, including those of other virtual machines
  double total = 0;
};

MachineTimes machine_times();

}  // namespace capstan::lab
