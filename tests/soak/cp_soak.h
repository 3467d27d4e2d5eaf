// CP mode: clients that write down what they see, and etcdctl watching. In the end: is the history
// linearizable, was every watcher sent exactly what there is, is what was acknowledged there and
// what was refused nowhere?
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "lab/run/child_process.h"
#include "lab/run/recorded_clients.h"
#include "tests/soak/soak.h"

namespace capstan::soak {

class CpSoak final : public Soak {
 public:
  using Soak::Soak;

 private:
  void start_clients() override;
  void look_after_clients() override;
  void stop_clients() override { load_.cancel(); }
  bool all_answered() const override { return clients_->open() == 0; }
  std::string unsettled() override;
  std::string judge() override;

  void operate();
  std::string watched(std::size_t n) const { return directory() + "/watched" + std::to_string(n); }
  void watch(std::size_t n, std::uint64_t from);
  void resume(std::size_t n);

  std::unique_ptr<lab::RecordedClients> clients_;
  net::Timer load_{loop_};
  std::vector<std::unique_ptr<lab::ChildProcess>> watchers_;
  std::uint64_t values_ = 0, final_ = 0, resumed_ = 0;
  bool looks_for_the_end_ = false;
};

}  // namespace capstan::soak
