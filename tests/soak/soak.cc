#include "tests/soak/soak.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <utility>

#include "core/util/check.h"
#include "lab/run/child_process.h"
#include "tests/soak/disk_loss.h"

namespace capstan::soak {
namespace {

constexpr Micros kLookEvery = 50 * kMillisecond;
constexpr Micros kSettledWithin = 60 * kSecond;
constexpr int kExitDisk = 74;  // of a node whose disk fails

}  // namespace

void Soak::DiskPage::open(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  CAPSTAN_ASSERT(fd >= 0 && ::ftruncate(fd, sizeof(DiskControl)) == 0);
  void* page = ::mmap(nullptr, sizeof(DiskControl), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  CAPSTAN_ASSERT(page != MAP_FAILED);
  ::close(fd);
  control = static_cast<volatile DiskControl*>(page);
}

std::vector<std::string> Soak::under(std::uint32_t node) const {
  return {"/usr/bin/env", "LD_PRELOAD=" + options_.shim,
          "LOSSY_ROOT=" + directory_ + "/n" + number(node) + "/", "LOSSY_JOURNAL=" + journal(node),
          "LOSSY_CONTROL=" + control(node)};
}

std::string Soak::run() {
  auto scratch = lab::ScratchDirectory::create("capstan-soak");
  if (!scratch) return "no scratch directory: " + scratch.error().context;
  directory_ = (*scratch)->path();
  for (std::uint32_t node = 0; node < kNodes; ++node) disks_[node].open(control(node));
  lab::ClusterOptions options;
  options.mode = options_.mode;
  options.nodes = kNodes;
  options.executable = options_.program;
  options.directory = directory_;
  options.serve_flags = {"--free-bytes-min=1MiB"};
  options.under = [this](std::uint32_t node) { return under(node); };
  cluster_.emplace(loop_, std::move(options));
  if (Status ok = cluster_->start(); !ok) return "it does not start: " + ok.error().context;
  look_.every(kLookEvery, [this] { look(); });
  loop_.run();
  if (failed()) return failure_;
  say("judged");
  return judge();
}

void Soak::say(const std::string& what) const {
  std::printf("%7.1f s  %s\n", static_cast<double>(now() - origin_) / kSecond, what.c_str());
  std::fflush(stdout);
}

void Soak::fail(std::string what) {
  if (failure_.empty()) failure_ = std::move(what);
  loop_.stop();
}

void Soak::after(Micros delay, std::function<void()> task) {
  timers_.push_back(std::make_unique<net::Timer>(loop_));
  timers_.back()->start(delay, std::move(task));
}

void Soak::print_counts(const lab::History& history) const {
  std::map<std::string, std::uint64_t> all;
  for (const lab::Operation& op : history) ++all["operations " + std::string(to_text(op.outcome))];
  all.insert(counts_.begin(), counts_.end());
  for (const auto& [what, times] : all) {
    std::printf("%12llu  %s\n", static_cast<unsigned long long>(times), what.c_str());
  }
}

// ---- What goes on -------------------------------------------------------------------------------

void Soak::look() {
  look_after_processes();
  if (!failed() && phase_ != Phase::kStarting) look_after_clients();
  if (failed()) return;
  switch (phase_) {
    case Phase::kStarting:
      if (!ask_whether_all_are_ready()) break;
      origin_ = now();
      start_clients();
      phase_ = Phase::kFaults;
      strike_later();
      break;
    case Phase::kFaults:
      if (now() - origin_ >= options_.length) {
        phase_ = Phase::kHealing;
        healing_since_ = now();
        all_ready_ = false;
      }
      break;
    case Phase::kHealing:
      if (busy_.empty() && now() >= cut_until_ && ask_whether_all_are_ready()) {
        say("all nodes are ready");
        phase_ = Phase::kLast;
        last_until_ = now() + 2 * kSecond;
      } else if (now() - healing_since_ > kSettledWithin) {
        fail("not all nodes became ready again");
      }
      break;
    case Phase::kLast:
      if (now() < last_until_) break;
      stop_clients();
      phase_ = Phase::kAnswers;
      break;
    case Phase::kAnswers:
      if (!all_answered()) break;
      phase_ = Phase::kSettling;
      settling_since_ = now();
      break;
    case Phase::kSettling:
      if (const std::string left = unsettled(); left.empty()) {
        loop_.stop();
      } else if (now() - settling_since_ > kSettledWithin) {
        fail(left);
      }
      break;
  }
}

// True once all have said so since it was asked first.
bool Soak::ask_whether_all_are_ready() {
  if (all_ready_) return std::exchange(all_ready_, false);
  if (asking_) return false;
  asking_ = true;
  cluster_->count_ready([this](std::uint32_t ready) {
    asking_ = false;
    all_ready_ = ready == kNodes;
  });
  return false;
}

// ---- Faults -------------------------------------------------------------------------------------

void Soak::strike_later() {
  after(rng_.between(300, 2'500) * kMillisecond, [this] {
    if (phase_ != Phase::kFaults) return;
    strike();
    strike_later();
  });
}

void Soak::strike() {
  const auto node = static_cast<std::uint32_t>(rng_.below(kNodes));
  const std::uint64_t kind = rng_.below(options_.mode == Mode::kAp ? 23 : 20);
  if (kind == 0) {
    if (!busy_.empty()) return;
    count("power lost everywhere");
    for (std::uint32_t each = 0; each < kNodes; ++each) crash(each, true);
    return;
  }
  if (kind <= 3) {
    return cut_off(node);
  }
  if (busy_.contains(node)) return;
  volatile DiskControl* disk = disks_[node].control;
  if (kind <= 7) {
    count("killed");
    crash(node, false);
  } else if (kind <= 11) {
    // Its disk was slow before, so that there is something to lose.
    count("power lost");
    busy_.insert(node);
    disk->hangs = 1;
    after(rng_.between(1, 300) * kMillisecond, [this, node, disk] {
      crash(node, true);
      disk->hangs = 0;
    });
  } else if (kind <= 14) {
    count("stopped by SIGSTOP");
    busy_.insert(node);
    cluster_->process(node).signal(SIGSTOP);
    after(rng_.between(100, 4'000) * kMillisecond, [this, node] {
      cluster_->process(node).signal(SIGCONT);
      busy_.erase(node);
    });
  } else if (kind <= 17) {
    count("disk full");
    busy_.insert(node);
    disk->full = 1;
    after(rng_.between(500, 5'000) * kMillisecond, [this, node, disk] {
      disk->full = 0;
      // One that could not write ends, and comes back with room.
      if (!cluster_->process(node).running()) return come_back(node);
      busy_.erase(node);
    });
  } else if (kind >= 20) {
    count("clock jumped by an hour or two");
    disk->clock_ahead = (static_cast<std::int64_t>(rng_.below(3)) - 1) * 3600;
  } else {
    count("disk hung");
    busy_.insert(node);
    disk->hangs = 1;
    after(rng_.between(500, 5'000) * kMillisecond, [this, node, disk] {
      disk->hangs = 0;
      busy_.erase(node);
    });
  }
}

void Soak::cut_off(std::uint32_t node) {
  count("cut");
  const Micros length = rng_.between(500, 5'000) * kMillisecond;
  lab::Sides sides(2);
  for (std::uint32_t each = 0; each < kNodes; ++each) sides[each == node ? 0 : 1].push_back(each);
  cut_until_ = std::max(cut_until_, now() + length + kSecond);
  cluster_->cut(sides, lab::Fault::kCut, length,
                [](const std::string&) {});  // who is down hears nothing of it
}

void Soak::crash(std::uint32_t node, bool power) {
  busy_.insert(node);
  cluster_->process(node).kill_and_reap();
  if (power) {
    const DiskLoss loss = lose_unsynced(cluster_->data_dir(node), journal(node), rng_);
    count("sectors not durable", loss.unsynced);
    count("sectors lost", loss.lost);
  }
  after(rng_.between(10, 1'500) * kMillisecond, [this, node] { come_back(node); });
}

void Soak::come_back(std::uint32_t node) {
  shorten(journal(node));
  if (Status ok = cluster_->restart(node); !ok) return fail("no restart: " + ok.error().context);
  busy_.erase(node);
}

// Nobody ends who was not told to, but for a disk that takes nothing.
void Soak::look_after_processes() {
  for (std::uint32_t node = 0; node < kNodes; ++node) {
    if (cluster_->process(node).running() || down_.contains(node)) continue;
    if (busy_.contains(node)) {
      const bool full = disks_[node].control->full != 0;
      if (full &&
          cluster_->process(node).ending() == "exited with code " + std::to_string(kExitDisk)) {
        down_.insert(node);
        count("ended for its full disk");
      }
      continue;
    }
    return fail(cluster_->trouble());
  }
  std::erase_if(down_, [this](std::uint32_t node) { return cluster_->process(node).running(); });
}

}  // namespace capstan::soak
