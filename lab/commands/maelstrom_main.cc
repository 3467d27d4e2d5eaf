// capstan maelstrom: a node whose clients and network are Maelstrom's. The machine, its disk and
// its messages are those of `capstan serve`; only what carries them is another.
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cli/subcommand.h"
#include "core/storage/disk_thread.h"
#include "core/util/trace.h"
#include "lab/commands/maelstrom.h"
#include "lab/run/child_process.h"
#include "lab/run/user_input.h"
#include "net/io/uv_input.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"
#include "net/peer/codec_ap.h"
#include "net/peer/codec_cp.h"
#include "node/config/serve_config.h"
#include "node/machine/machine.h"
#include "node/server/entropy.h"
#include "node/server/recovered.h"
#include "node/startup/data_dir.h"
#include "sim/network.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kMaelstromOptions[] = {
    {"workload", OptionKind::kText, "NAME", "lin-kv", "", "workload, as in Maelstrom's -w", "",
     false, node::kAnyCase},
    {"mode", OptionKind::kText, "cp|ap", "", "", "override the workload's default mode"},
    {"data-dir", OptionKind::kText, "DIR", "", "",
     "persistent data directory (default: temporary)"},
    {"election-timeout", OptionKind::kDuration, "MS", "250", "ms",
     "Raft election timeout; at least 10 times Maelstrom's --latency"},
};

constexpr std::size_t kSegmentBytes = 4 * 1024 * 1024;

struct MaelstromSettings {
  std::string workload;
  Mode mode = Mode::kCp;
  std::string data_dir;
  Micros election_timeout = kElectionTimeout;
};

[[noreturn]] void give_up(const Error& error, node::ExitCode code) {
  std::fprintf(stderr, "capstan maelstrom: %s\n", error.context.c_str());
  _exit(code);
}

// ---- One member ---------------------------------------------------------------------------------

class MaelstromNode final : public net::TurnUser, public node::PeerSender {
 public:
  MaelstromNode(net::Loop& loop, MaelstromSettings settings)
      : loop_(loop), settings_(std::move(settings)), ticks_(loop), wanted_turn_(loop) {
    loop_.add_turn_user(*this);
  }
  ~MaelstromNode() override { loop_.remove_turn_user(*this); }

  // Within a turn; lines may come in pieces.
  void hear(ByteView bytes) {
    unread_ += bytes;
    std::size_t begin = 0;
    for (std::size_t end; (end = unread_.find('\n', begin)) != std::string::npos; begin = end + 1) {
      hear_line(ByteView(unread_).substr(begin, end - begin));
    }
    unread_.erase(0, begin);
  }

 private:
  // Another member, behind a network that has no connections: one that is heard is connected, one
  // that has been silent for E is not.
  struct Other {
    std::string name;
    bool connected = false;
    Micros heard = 0;
    Micros speaks = 0;  // at the latest then it is to hear of us
  };

  void hear_line(ByteView line) {
    MaelstromHeard heard = understand(settings_.workload, line);
    if (auto* init = std::get_if<MaelstromInit>(&heard)) {
      if (!machine_) begin(*init);
      said_ += init->answer;
    } else if (auto* frame = std::get_if<MaelstromFrame>(&heard)) {
      if (machine_) take(*frame);
    } else if (auto* ask = std::get_if<MaelstromAsk>(&heard)) {
      if (!machine_) {
        said_ += ask->answer(refused(Reason::kRecovering, "refused: not initialized yet"));
        return;
      }
      machine_->submit(std::move(ask->request), [this, say = std::move(ask->answer)](
                                                    const Reply& reply) { said_ += say(reply); });
    } else if (auto* answer = std::get_if<std::string>(&heard)) {
      said_ += *answer;
    } else {
      trace(Level::kWarn, "bad_message", "ignored a line that is not a Maelstrom message");
    }
  }

  // As node/server/node.cc does, without ports.
  void begin(const MaelstromInit& init) {
    self_ = init.self;
    node::MachineConfig config;
    config.mode = settings_.mode;
    EngineConfig& engine = config.engine;
    engine.cluster = node::cluster_id("", init.nodes);
    engine.self = node::member_id("", init.self);
    engine.name = init.self;
    const Micros now = loop_.now().monotonic;
    for (const std::string& name : init.nodes) {
      const MemberId id = node::member_id("", name);
      engine.members.push_back({.id = id, .name = name});
      config.order.push_back(id);
      // By then Maelstrom knows all of them: it does not bear a message to somebody else.
      if (id != engine.self) others_[id] = {.name = name, .speaks = now + kRedialInterval};
    }
    std::ranges::sort(engine.members, {}, &Member::id);

    node::DataDirOptions at;
    at.path = settings_.data_dir + '/' + init.self;
    at.want = {settings_.mode, engine.cluster, init.self, "", engine.self};
    at.segment_bytes = kSegmentBytes;
    Result<node::DataDir> opened = node::open_data_dir(at);
    if (!opened) give_up(opened.error(), node::kExitNo);
    data_ = std::move(*opened);
    net::DiskThreadOptions disk;
    disk.free_bytes_min = 64 * 1024 * 1024;
    disk.free_share_min = 0;
    disk_ = std::make_unique<net::DiskThread>(*data_.wal_directory, std::move(data_.log.wal),
                                              *data_.base, disk,
                                              [this] { loop_.post([this] { disk_->deliver(); }); });

    engine.node = data_.identity.node;
    engine.incarnation = data_.identity.incarnation;
    engine.election_timeout = settings_.election_timeout;
    engine.heartbeat_interval = settings_.election_timeout / 5;
    engine.seed = node::entropy();
    engine.base_failed = [](const Error& error) { give_up(error, node::kExitDisk); };
    engine.wants_turn = [this](Micros delay) {
      if (delay == 0) return loop_.defer([] {});
      if (!wanted_turn_.armed()) wanted_turn_.start(delay, [] {});
    };
    machine_ = std::make_unique<node::Machine>(std::move(config), *data_.base, *disk_, *this,
                                               node::recovered_from(data_));
    machine_->begin_turn(loop_.now());
    ticks_.every(kTick, [this] { tick(); });
  }

  void tick() {
    const Micros now = loop_.now().monotonic;
    for (auto& [id, other] : others_) {
      if (other.connected && now - other.heard > settings_.election_timeout) {
        other.connected = false;
        machine_->peer_disconnected(id);
      }
      if (now >= other.speaks) say(other, "");
    }
    machine_->tick();
  }

  void take(const MaelstromFrame& frame) {
    const auto from = others_.find(node::member_id("", frame.from));
    if (from == others_.end()) return;
    Other& other = from->second;
    other.heard = loop_.now().monotonic;
    if (!std::exchange(other.connected, true)) machine_->peer_connected(from->first);
    if (frame.bytes.empty()) return;
    const auto receive = [&](auto message) {
      if (message) return machine_->receive(from->first, std::move(*message));
      trace(Level::kWarn, "bad_message", message.error().context);
    };
    if (settings_.mode == Mode::kCp) {
      receive(net::decode_cp(frame.bytes));
    } else {
      receive(net::decode_ap(frame.bytes));
    }
  }

  void send(MemberId to, node::PeerMessage message) override {
    const auto other = others_.find(to);
    if (other == others_.end() || !other->second.connected) return;
    say(other->second, sim::encode(message));
  }

  void say(Other& other, ByteView bytes) {
    said_ += maelstrom_frame(self_, other.name, bytes);
    other.speaks = loop_.now().monotonic + settings_.election_timeout / 5;
  }

  void begin_turn(Now now) override {
    if (machine_) machine_->begin_turn(now);
  }
  void end_turn() override {
    if (machine_) {
      if (disk_->ready()) disk_->deliver();
      machine_->end_turn();
    }
    std::fwrite(said_.data(), 1, said_.size(), stdout);
    std::fflush(stdout);
    said_.clear();
  }

  net::Loop& loop_;
  const MaelstromSettings settings_;
  std::string unread_;  // of a line that is not over yet
  std::string said_;    // in this turn
  std::string self_;
  std::map<MemberId, Other> others_;
  node::DataDir data_;
  std::unique_ptr<net::DiskThread> disk_;
  std::unique_ptr<node::Machine> machine_;
  net::Timer ticks_, wanted_turn_;
};

// ---- The process --------------------------------------------------------------------------------

// Maelstrom ends its nodes with SIGKILL, so that they cannot clean up. The data's directory is made
// and removed by a child that hears of the end of this process, whatever that is. Empty: it cannot
// be made.
std::string directory_for_this_life() {
  int life[2], path[2];
  if (pipe(life) != 0 || pipe(path) != 0) return {};
  if (fork() == 0) {
    setsid();
    std::signal(SIGPIPE, SIG_IGN);  // it may be over before it has heard of the directory
    for (const int fd : {life[1], path[0], STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) close(fd);
    auto scratch = ScratchDirectory::create("capstan-maelstrom-");
    const std::string made = scratch ? (*scratch)->path() : "";
    const bool told = write(path[1], made.data(), made.size()) == std::ssize(made);
    close(path[1]);
    char none;
    while (told && read(life[0], &none, 1) < 0) {
    }
    if (scratch) scratch->reset();
    _exit(node::kExitDone);
  }
  close(life[0]);  // the other end closes with us
  close(path[1]);
  std::string made;
  std::array<char, 4096> some;
  for (ssize_t got; (got = read(path[0], some.data(), some.size())) != 0;) {
    if (got > 0) made.append(some.data(), static_cast<std::size_t>(got));
  }
  close(path[0]);
  return made;
}

std::string workload_names() {
  std::string names;
  for (const MaelstromWorkload& each : maelstrom_workloads()) {
    names += (names.empty() ? "" : ", ") + std::string(each.name);
  }
  return names;
}

int maelstrom_command(const node::Invocation& call, const node::Parsed& flags) {
  if (!flags.words.empty()) return call.fail(unexpected_argument(flags));
  MaelstromSettings settings;
  settings.workload = flags.text("workload");
  const auto workload =
      std::ranges::find(maelstrom_workloads(), settings.workload, &MaelstromWorkload::name);
  if (workload == maelstrom_workloads().end()) {
    return call.fail(flags.invalid("workload", "one of " + workload_names()).sentence);
  }
  const std::string mode = flags.text("mode");
  if (!mode.empty() && mode != "cp" && mode != "ap") {
    return call.fail(flags.invalid("mode", "cp or ap").sentence);
  }
  settings.mode = mode.empty() ? workload->mode : mode == "cp" ? Mode::kCp : Mode::kAp;
  settings.election_timeout = flags.micros("election-timeout");
  if (settings.election_timeout < 5 * kTick)
    return call.fail(flags.invalid("election-timeout", "at least 50ms").sentence);
  settings.data_dir = flags.text("data-dir");
  if (settings.data_dir.empty()) settings.data_dir = directory_for_this_life();
  if (settings.data_dir.empty()) {
    return call.fail("cannot create a temporary data directory; set --data-dir=DIR.");
  }

  net::Loop loop;
  MaelstromNode member(loop, std::move(settings));
  const auto input = net::Input::open(loop, STDIN_FILENO, [&](ByteView bytes) {
    if (bytes.empty()) return loop.stop();
    member.hear(bytes);
  });
  if (!input) return call.fail("standard input must be a pipe; run this command under Maelstrom.");
  loop.run();
  return node::kExitDone;
}

}  // namespace

extern const node::Subcommand kMaelstromCommand = {.name = "maelstrom",
                                                   .group = "Testing",
                                                   .summary = "run a node for Jepsen's Maelstrom",
                                                   .options = kMaelstromOptions,
                                                   .run = maelstrom_command,
                                                   .help = R"help(capstan maelstrom [FLAGS]

Runs one node under Maelstrom, Jepsen's test harness for distributed systems.

  maelstrom test -w lin-kv --bin "$(command -v capstan)" --node-count 5 \
    --concurrency 2n --nemesis partition -- maelstrom --workload=lin-kv

lin-kv, txn-rw-register and txn-list-append run in CP mode; add --mode=ap to see
consistency violations. g-set, broadcast, g-counter and pn-counter run in AP.
)help"};

}  // namespace capstan::lab
