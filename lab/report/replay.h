// The run again, within the report: the dashboard's own pictures, and its own modules to draw them.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lab/run/nodes.h"
#include "lab/run/poll_gate.h"

namespace capstan::lab {

// Polls the nodes and records status snapshots in the format of /api/v1/events. It keeps only the
// fields that are drawn, for a report of less than 400 KB.
//
// Invariants: each node has at most one poll outstanding. The snapshots begin once every node has
// replied, and a silent node delays no later one.
class PictureLog {
 public:
  // Call about every millisecond with the same clusters. The log must outlive them.
  void advance(const std::vector<Nodes*>& clusters);
  std::vector<std::string> pictures() { return std::move(pictures_); }

 private:
  struct LastStatus {
    PollGate poll = {};
    std::string reply = "null";
    std::optional<Micros> received = {};
  };
  void poll(Nodes& cluster, std::uint32_t node);
  std::string group_json(const Nodes& cluster);

  std::map<std::pair<const Nodes*, std::uint32_t>, LastStatus> statuses_;
  std::optional<Micros> first_;  // the time of the first snapshot
  Micros next_step_ = 0;
  bool has_polled_ = false;  // polls and snapshots alternate
  std::vector<std::string> pictures_;
};

// Scripts and data; without scripts there is nothing to see of it. Empty where there are none.
std::string replay_html(const std::vector<std::string>& pictures);

}  // namespace capstan::lab
