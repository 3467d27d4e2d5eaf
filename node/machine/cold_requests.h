// Decides which requests wait while their rows are read from the disk (engine/row_loader.h). They
// wait in the WaitQueue, before any engine has seen them, so other requests continue.
//
// Invariant: two requests of one connection keep their order unless both are reads.
// A request waits for a bounded number of loads, even if its pages are evicted again.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "node/machine/group_table.h"
#include "node/machine/wait_queue.h"

namespace capstan::node {

class ColdRequests {
 public:
  // The object must outlive its waits.
  explicit ColdRequests(const GroupTable& groups) : groups_(groups) {}

  // While this is false, no request waits.
  bool is_active() const;
  std::optional<Wait> wait_for(GroupId group, const Request& request);
  // For commands that do not wait here. Returns true if the rows are in memory already.
  bool load_key(GroupId group, ByteView key, const DataRequest* request = nullptr) const;

 private:
  class Waiter;
  struct Connection {
    std::set<std::uint64_t> requests, writes;  // by their number of arrival
  };

  const Engine* cold_engine(GroupId group) const;
  PageLoad load(GroupId group, const RequestBody& body) const;
  bool must_follow(const Request& request, std::uint64_t number) const;

  const GroupTable& groups_;
  std::map<const ReplyGate*, Connection> connections_;  // those with a waiting request
  std::uint64_t next_number_ = 0;
};

}  // namespace capstan::node
