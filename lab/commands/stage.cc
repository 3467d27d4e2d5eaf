#include "lab/commands/stage.h"

#include <chrono>
#include <csignal>
#include <future>
#include <utility>

#include "core/util/random.h"
#include "lab/commands/leaving.h"
#include "lab/commands/stage_links.h"
#include "lab/run/cluster.h"
#include "lab/run/recorded_clients.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

constexpr Micros kStageStartTimeout = 20 * kSecond;
constexpr Micros kAskReady = 10 * kMillisecond;
constexpr std::uint64_t kKeys = 40;
constexpr int kSecondsDown = 3;

}  // namespace

// What the thread does.
struct Stage::Show {
  // One of the two, and who writes to it.
  class Actor {
   public:
    Actor(net::Loop& loop, const ClusterOptions& options)
        : cluster_(loop, options), links_(loop, cluster_, options) {}

    Cluster& cluster() { return cluster_; }
    StageLinks& links() { return links_; }
    void ask_ready() {
      if (std::exchange(asking_, true)) return;
      cluster_.count_ready([this](std::uint32_t ready) {
        asking_ = false;
        ready_ = ready;
      });
    }
    bool is_ready() const { return ready_ == cluster_.size(); }

    // Who has ended for some seconds is started again.
    void revive() {
      down_.resize(cluster_.size());
      for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
        down_[node] = cluster_.runs(node) ? 0 : down_[node] + 1;
        if (down_[node] > kSecondsDown) (void)cluster_.restart(node);
      }
    }

    // A request through every node.
    void play(Rng& rng, bool adds) {
      if (!clients_) clients_ = cluster_.clients(0);
      if (clients_->open() == 0) clients_->take();  // the demo needs no history
      for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
        PlannedOperation op{.node = node, .key = "load/" + std::to_string(rng.below(kKeys))};
        const bool writes = rng.below(3) == 0;
        if (adds) {
          op.kind = writes ? OpKind::kAdd : OpKind::kGet;
          op.key += "/count";
        } else if (writes) {
          op.kind = OpKind::kPut;
          op.value = std::to_string(++writes_) + " by " + node_name(node);
        }
        clients_->begin(op);
      }
    }

   private:
    Cluster cluster_;
    StageLinks links_;
    std::unique_ptr<RecordedClients> clients_;
    std::vector<int> down_;  // seconds, by node
    std::uint64_t writes_ = 0;
    std::uint32_t ready_ = 0;
    bool asking_ = false;
  };

  Show(net::Loop& on, const StageOptions& options, const std::string& directory)
      : cp(on, cluster_options(options, Mode::kCp, directory)),
        ap(on, cluster_options(options, Mode::kAp, directory)),
        starting(on),
        playing(on),
        reviving(on) {}

  void set_load(Load load) {
    playing.cancel();
    if (load.per_second == 0) return;
    playing.every(kSecond / load.per_second, [this, load] {
      cp.play(rng, load.adds);
      ap.play(rng, load.adds);
    });
  }

  static ClusterOptions cluster_options(const StageOptions& options, Mode mode,
                                        const std::string& directory) {
    return {.mode = mode,
            .nodes = options.nodes,
            .executable = own_executable(),
            .directory = directory + '/' + std::string(to_text(mode)),
            .first_port = static_cast<std::uint16_t>(mode == Mode::kCp ? 2379 : 3379),
            .lab_token = options.lab_token,
            .links = options.links};
  }
  // Empty: all are ready; else what went wrong. Nullopt: not yet.
  std::optional<std::string> news(Micros since_start) {
    for (Actor* actor : {&cp, &ap}) {
      if (std::string trouble = actor->cluster().trouble(); !trouble.empty()) return trouble;
      actor->ask_ready();
    }
    if (cp.is_ready() && ap.is_ready()) return "";
    if (since_start < kStageStartTimeout) return std::nullopt;
    return "the nodes were not ready within " + std::to_string(kStageStartTimeout / kSecond) + " s";
  }

  Actor cp, ap;
  net::Timer starting, playing, reviving;
  Rng rng{1};
};

std::expected<std::unique_ptr<Stage>, std::string> Stage::start(StageOptions options) {
  auto scratch = ScratchDirectory::create("capstan-demo-");
  if (!scratch) return std::unexpected(scratch.error().context);
  std::unique_ptr<Stage> stage(new Stage(std::move(*scratch)));
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    const Status made = make_directory(stage->directory() + '/' + std::string(to_text(mode)));
    if (!made) return std::unexpected(made.error().context);
  }

  // Signals are for whoever holds the stage.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  std::promise<std::string> ready;
  std::future<std::string> failure = ready.get_future();
  // Nodes end with the thread that started them, however it ends.
  stage->thread_ =
      std::jthread([&loop = stage->loop_, &cp = stage->cp_, &ap = stage->ap_, &shown = stage->show_,
                    options, directory = stage->directory(), ready = std::move(ready)]() mutable {
        Show show(loop, options, directory);
        shown = &show;
        if (const Status ok = Cluster::start_beside(show.cp.cluster(), show.ap.cluster()); !ok)
          return ready.set_value(ok.error().context);
        const Micros begun = net::Loop::clock().monotonic;
        show.starting.every(kAskReady, [&] {
          std::optional<std::string> news = show.news(net::Loop::clock().monotonic - begun);
          if (!news) return;
          for (std::uint32_t i = 0; i < show.cp.cluster().size(); ++i) {
            cp.push_back(show.cp.cluster().port(i));
            ap.push_back(show.ap.cluster().port(i));
          }
          show.set_load({.per_second = options.per_second});
          show.cp.links().start();
          show.ap.links().start();
          show.reviving.every(kSecond, [&show] {
            show.cp.revive();
            show.ap.revive();
          });
          ready.set_value(*std::move(news));
          show.starting.cancel();
        });
        loop.run();
      });
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  while (failure.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready) {
    if (asked_to_leave != 0) return std::unexpected("interrupted");
  }
  if (std::string why = failure.get(); !why.empty()) return std::unexpected(std::move(why));
  return stage;
}

void Stage::set_load(Load load) {
  loop_.post([this, load] { show_->set_load(load); });
}

Stage::~Stage() {
  loop_.post([this] { loop_.stop(); });
}

}  // namespace capstan::lab
