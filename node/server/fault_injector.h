// Runs the commands of `capstan lab` on this node. It drops or delays frames, delays disk writes,
// and pauses or ends the process.
//
// Only a node that was started with --lab accepts commands. A refused command changes nothing.
// Every fault expires.
#pragma once

#include <string>
#include <vector>

#include "net/io/uv_timer.h"
#include "net/peer/faults.h"
#include "net/service/handler.h"
#include "node/machine/machine.h"
#include "node/server/store_manager.h"

namespace capstan::node {

class FaultInjector {
 public:
  // All arguments outlive the injector's last call. `machine` supplies the member names.
  FaultInjector(net::Loop& loop, const ServeConfig& config, const Machine& machine,
                net::Faults& links, StoreManager& stores)
      : loop_(loop), config_(config), machine_(machine), links_(links), stores_(stores) {}

  // Fails with kNotLab or kInvalid. A successful reply lists the active faults.
  net::LabReply execute(const net::LabCommand& command);
  std::vector<net::LabFault> active() const;

 private:
  // Each returns the reason for a refusal, or an empty string.
  std::string apply(const net::LabCommand& command);
  std::string disturb_links(const net::LabCommand& command);
  std::string pause(Micros duration);
  std::string slow_disk(Micros delay, Micros duration);

  net::Loop& loop_;
  const ServeConfig& config_;
  const Machine& machine_;
  net::Faults& links_;
  StoreManager& stores_;
  net::Timer process_fault_{loop_};
  Micros disk_delay_ = 0;
  Micros disk_delay_until_ = 0;  // monotonic
};

}  // namespace capstan::node
