#include "lab/run/process_run.h"

#include <unistd.h>

#include <csignal>
#include <utility>

#include "net/io/uv_timer.h"
#include "node/config/exit_codes.h"

namespace capstan::lab {

ProcessRun::ProcessRun(const PlanOptions& plan) : plan_(plan) {
  for (const int number : {SIGINT, SIGTERM}) {
    loop_.on_signal(number, [this] {
      if (std::exchange(interrupted_, true)) _exit(node::kExitInterrupted);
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

}  // namespace capstan::lab
