// Records this node's new peer address in the membership after a restart at that address.
//
// It retries until an up-to-date membership lists the address, and then stays idle, so it does not
// undo a later `members update`.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "engine/engine.h"
#include "node/machine/group_table.h"
#include "node/machine/requests.h"

namespace capstan::node {

class AddressUpdate {
 public:
  // The references must outlive this object. An empty `address` means that the node has not moved.
  AddressUpdate(const EngineConfig& config, const GroupTable& groups, std::string address)
      : config_(config), groups_(groups), address_(std::move(address)) {}

  void tick();
  bool pending() const { return !address_.empty(); }

 private:
  bool knows_membership() const;

  const EngineConfig& config_;
  const GroupTable& groups_;
  std::string address_;
  std::uint64_t ticks_ = 0;
  InternalRequests requests_;
};

}  // namespace capstan::node
