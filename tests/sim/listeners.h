// One client of a node that is told what becomes of keys (engine/key_events.h), from the beginning of
// each of the node's lives: by the last word on a key, in the end the key is there or gone.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/api/watch.h"
#include "node/machine/machine.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

class Listener {
 public:
  explicit Listener(Cluster& cluster);

  // After each turn of a node that goes on.
  void turned(int node);
  // `holds`: whether the node it listens to has this key. What it was told wrongly, or nothing.
  std::string check(const std::function<bool(const std::string& key)>& holds) const;
  int node() const { return node_; }

 private:
  void listen(node::Machine& machine);
  void take(const WatchMessage& message);

  Cluster& cluster_;
  const int node_;
  std::uint64_t life_ = 0;  // of the node
  std::unique_ptr<WatchStream> stream_;
  std::map<std::string, std::string> words_;  // the last, of strings
};

}  // namespace capstan::sim
