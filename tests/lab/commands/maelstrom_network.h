// Maelstrom's part, played by the test: it starts the nodes, carries every line between them with a
// delay of its own, loses some, cuts, and asks as clients do. One seed draws all of it; the nodes
// are real processes, so a run is not replayed byte for byte.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "net/io/uv_input.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "tests/support/temp_dir.h"

namespace capstan::lab {

using Json = nlohmann::json;

struct MaelstromRun {
  std::size_t nodes = 3;
  std::vector<std::string> flags = {};  // of capstan maelstrom
  bool keeps_disks = true;              // of nodes that are killed
  std::uint64_t seed = 1;
  Micros latency_max = 10 * kMillisecond;  // between nodes
  double loss = 0.02;                      // of messages between nodes
  double client_loss = 0.005;
  Micros patience = kSecond;  // of clients
};

class MaelstromNetwork {
 public:
  explicit MaelstromNetwork(MaelstromRun run);
  ~MaelstromNetwork();

  // One request of a client of its own. null: no answer came in time.
  using Answered = std::function<void(const Json& body)>;
  void ask(std::size_t node, Json body, Answered answered);
  // Runs `task` in a while.
  void after(Micros delay, std::function<void()> task);
  // Carries messages until `holds`, which is looked at every 10 ms too; false: not within a loose
  // minute.
  bool run_until(const std::function<bool()>& holds);

  // What one side says, the other does not hear.
  void cut(std::set<std::size_t> side) { side_ = std::move(side); }
  void heal() { side_.clear(); }
  void kill(std::size_t node);
  void start(std::size_t node);

  std::size_t nodes() const { return nodes_.size(); }
  const std::string& directory() const { return scratch_.path(); }  // of all that they write
  Rng& rng() { return rng_; }
  Micros now() const { return net::Loop::clock().monotonic; }

 private:
  struct Node {
    pid_t pid = -1;
    int in = -1, out = -1;
    std::string unread;
    std::unique_ptr<net::Input> output;
  };

  void hear(std::size_t node, ByteView bytes);
  void carry(Json message);
  void deliver(const Json& message);
  std::size_t number_of(const std::string& name) const { return std::stoul(name.substr(1)); }

  MaelstromRun run_;
  Rng rng_;
  test::TempDir scratch_;
  net::Loop loop_;
  std::vector<Node> nodes_;
  std::set<std::size_t> side_;
  std::map<std::string, Answered> waiting_;  // by client
  std::uint64_t clients_ = 0;
  std::map<std::uint64_t, std::unique_ptr<net::Timer>> timers_;
  std::uint64_t timers_made_ = 0;
};

}  // namespace capstan::lab
