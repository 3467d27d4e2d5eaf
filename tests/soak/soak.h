// Three real nodes under everything at once, for as long as asked: kill -9, power losses that take
// unsynced writes back, SIGSTOP, cuts, full disks, disks that hang, in AP mode clocks that jump.
// What clients do meanwhile, and what is held against it in the end, each mode has for itself
// (cp_soak.h, ap_soak.h).
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "lab/check/history.h"
#include "lab/run/cluster.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "tests/soak/lossy_disk.h"

namespace capstan::soak {

struct SoakOptions {
  Mode mode = Mode::kCp;
  std::string program, shim;
  std::uint64_t seed = 1;
  Micros length = 60 * kSecond;
};

class Soak {
 public:
  explicit Soak(SoakOptions options) : options_(std::move(options)), rng_(options_.seed) {}
  virtual ~Soak() = default;

  // Empty: all holds. Else the first thing that does not.
  std::string run();

 protected:
  static constexpr std::uint32_t kNodes = 3;

  // ---- For each mode ----------------------------------------------------------------------------

  virtual void start_clients() = 0;  // all nodes are ready
  virtual void look_after_clients() {}
  virtual void stop_clients() = 0;  // they ask nothing more
  virtual bool all_answered() const = 0;
  // Then, again and again for up to a minute: what is still to come; empty: nothing.
  virtual std::string unsettled() = 0;
  virtual std::string judge() = 0;

  // ---- For both ---------------------------------------------------------------------------------

  Micros now() const { return net::Loop::clock().monotonic; }
  void say(const std::string& what) const;
  void fail(std::string what);
  bool failed() const { return !failure_.empty(); }
  void after(Micros delay, std::function<void()> task);
  void count(const std::string& what, std::uint64_t by = 1) { counts_[what] += by; }
  // How the operations ended, and all that was counted.
  void print_counts(const lab::History& history) const;
  const std::string& directory() const { return directory_; }

  const SoakOptions options_;
  Rng rng_;
  net::Loop loop_;
  std::optional<lab::Cluster> cluster_;
  Micros origin_ = now();

 private:
  struct DiskPage {
    void open(const std::string& path);
    volatile DiskControl* control = nullptr;
  };
  enum class Phase : std::uint8_t { kStarting, kFaults, kHealing, kLast, kAnswers, kSettling };

  std::string journal(std::uint32_t node) const { return directory_ + "/journal" + number(node); }
  std::string control(std::uint32_t node) const { return directory_ + "/control" + number(node); }
  static std::string number(std::uint32_t node) { return std::to_string(node + 1); }
  std::vector<std::string> under(std::uint32_t node) const;

  void look();
  bool ask_whether_all_are_ready();
  void look_after_processes();
  void strike_later();
  void strike();
  void cut_off(std::uint32_t node);
  void crash(std::uint32_t node, bool power);
  void come_back(std::uint32_t node);

  std::string directory_;
  std::array<DiskPage, kNodes> disks_;
  net::Timer look_{loop_};
  std::vector<std::unique_ptr<net::Timer>> timers_;  // also those that are over
  Phase phase_ = Phase::kStarting;
  Micros healing_since_ = 0, last_until_ = 0, cut_until_ = 0, settling_since_ = 0;
  bool asking_ = false, all_ready_ = false;
  std::set<std::uint32_t> busy_;  // with a fault of its own
  std::set<std::uint32_t> down_;  // ended by itself, as it should
  std::map<std::string, std::uint64_t> counts_;
  std::string failure_;
};

}  // namespace capstan::soak
