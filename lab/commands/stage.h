// Two clusters that stay, for someone to play with: nodes of both modes as real processes under a
// light load, on a thread of their own. Any other thread holds the Stage.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "core/util/types.h"
#include "lab/run/child_process.h"
#include "lab/run/link_latency.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {

struct Load {
  std::uint32_t per_second = 0;  // requests through every node, a third of them writes
  bool adds = false;             // these add 1 to counters; else each puts a value
};
inline constexpr std::uint32_t kLoadMax = 1000;  // a second

struct StageOptions {
  std::uint32_t per_second = 10;  // Load::per_second
  std::string lab_token = {};
  std::uint32_t nodes = 3;  // of each cluster
  LinkLatency links = {};   // they outlast heals and restarts
};

class Stage {
 public:
  // Returns once every node can be written to. Errors are sentences.
  static std::expected<std::unique_ptr<Stage>, std::string> start(StageOptions options);
  // Ends every node, and removes what they wrote.
  ~Stage();
  Stage(const Stage&) = delete;

  // Where its nodes take clients, n1 first.
  const std::vector<std::uint16_t>& ports(Mode mode) const { return mode == Mode::kCp ? cp_ : ap_; }
  // From now on.
  void set_load(Load load);
  const std::string& directory() const { return scratch_->path(); }

 private:
  struct Show;
  explicit Stage(std::unique_ptr<ScratchDirectory> scratch) : scratch_(std::move(scratch)) {}

  std::unique_ptr<ScratchDirectory> scratch_;
  net::Loop loop_;
  std::vector<std::uint16_t> cp_, ap_;
  Show* show_ = nullptr;  // on the loop's thread, as long as it runs
  std::jthread thread_;
};

}  // namespace capstan::lab
