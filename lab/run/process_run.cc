#include "lab/run/process_run.h"

#include <unistd.h>
#include <cstdio>

#include <csignal>
#include <utility>

#include "net/io/uv_timer.h"
#include "node/config/exit_codes.h"

namespace capstan::lab {

ProcessRun::ProcessRun(const PlanOptions& plan) : plan_(plan) {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    if (number == SIGHUP && plan.net != Network::kDeployed) continue;
    loop_.on_signal(number, [this] {
      const Micros now = net::Loop::clock().monotonic;
      if (!std::exchange(interrupted_, true)) {
        interrupted_at_ = now;
      } else if (plan_.net != Network::kDeployed) {
        _exit(node::kExitInterrupted);
      } else if (now - interrupted_at_ > kSecond) {  // timeout(1) sends its signal twice
        std::fputs(
            "stopped during the cleanup; the fault and a keyspace capstan-compare-* may remain\n",
            stderr);
        _exit(node::kExitInterrupted);
      }
      loop_.stop();
    });
  }
}

Status ProcessRun::prepare() {
  auto directory = ScratchDirectory::create("capstan-compare-");
  if (!directory) return std::unexpected(directory.error());
  directory_ = std::move(*directory);
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    if (Status made = make_directory(cluster_options(mode).directory); !made) return made;
  }
  if (plan_.net != Network::kNetns) return {};
  auto hosts = Hosts::build(loop_, plan_.nodes, directory_->path());
  if (!hosts) return std::unexpected(hosts.error());
  hosts_ = std::move(*hosts);
  return check_interrupt();
}

ClusterOptions ProcessRun::cluster_options(Mode mode) const {
  return {.mode = mode,
          .nodes = plan_.nodes,
          .executable = own_executable(),
          .directory = directory_->path() + '/' + std::string(to_text(mode)),
          .serve_flags = {"--durability=" + std::string(capstan::to_text(plan_.durability))},
          .hosts = hosts_.get(),
          .links = plan_.links};
}

Status ProcessRun::drive(const std::function<bool()>& tick) {
  net::Timer ticks(loop_);
  ticks.every(kMillisecond, [&] {
    if (interrupted_ || !tick()) loop_.stop();
  });
  loop_.run();
  return check_interrupt();
}

void ProcessRun::wait_until(const std::function<bool()>& done) {
  net::Timer ticks(loop_);
  ticks.every(kMillisecond, [&] {
    if (done()) loop_.stop();
  });
  while (!done()) loop_.run();
}

}  // namespace capstan::lab
