// What is there before a load that takes from it: bounded numbers, shared out among the nodes.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "lab/run/nodes.h"
#include "lab/run/plan.h"

namespace capstan::lab {

class Stock {
 public:
  // Both outlive it.
  Stock(Nodes& nodes, const PlanOptions& plan);

  // Asked again and again: the first time puts it there. Every node has seen all of it.
  bool is_there();

 private:
  void look();

  Nodes& nodes_;
  const std::int64_t at_each_;
  std::set<std::string> keys_;
  std::unique_ptr<RecordedClients> clients_;
  bool begun_ = false, looking_ = false;
  std::uint32_t put_ = 0, seen_ = 0;  // nodes
};

}  // namespace capstan::lab
