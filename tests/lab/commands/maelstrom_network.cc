#include "tests/lab/commands/maelstrom_network.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <utility>

#include "core/util/check.h"
#include "lab/run/child_process.h"
#include "tests/lab/commands/run_compare.h"
#include "tests/support/loop_until.h"

namespace capstan::lab {
namespace {

constexpr int kPipeBytes = 1 << 20;  // so that nobody waits for us while we wait for them

std::string process_name(std::size_t node) { return "n" + std::to_string(node); }

}  // namespace

MaelstromNetwork::MaelstromNetwork(MaelstromRun run)
    : run_(std::move(run)), rng_(run_.seed), nodes_(run_.nodes) {
  for (std::size_t i = 0; i < nodes_.size(); ++i) start(i);
}

MaelstromNetwork::~MaelstromNetwork() {
  for (std::size_t i = 0; i < nodes_.size(); ++i) kill(i);
}

void MaelstromNetwork::start(std::size_t node) {
  int in[2], out[2];
  CAPSTAN_ASSERT(pipe2(in, O_CLOEXEC) == 0 && pipe2(out, O_CLOEXEC) == 0);
  fcntl(in[1], F_SETPIPE_SZ, kPipeBytes);
  fcntl(out[1], F_SETPIPE_SZ, kPipeBytes);
  std::vector<std::string> args{capstan_program(), "maelstrom"};
  if (run_.keeps_disks) args.push_back("--data-dir=" + scratch_.path());
  args.insert(args.end(), run_.flags.begin(), run_.flags.end());
  std::string directory = "TMPDIR=" + scratch_.path();
  char* environment[] = {directory.data(), nullptr};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, in[0], STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, out[1], STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  Node& started = nodes_[node];
  CAPSTAN_ASSERT(posix_spawn(&started.pid, args[0].c_str(), &actions, nullptr,
                             exec_array(args).data(), environment) == 0);
  posix_spawn_file_actions_destroy(&actions);
  close(in[0]);
  close(out[1]);
  started.in = in[1];
  started.out = out[0];
  started.output = *net::Input::open(loop_, out[0], [this, node](ByteView b) { hear(node, b); });
  Json names = Json::array();
  for (std::size_t i = 0; i < nodes_.size(); ++i) names.push_back(process_name(i));
  const std::string client = "c" + std::to_string(clients_++);
  waiting_[client] = [](const Json& body) { CAPSTAN_ASSERT(body.at("type") == "init_ok"); };
  deliver(
      {{"src", client},
       {"dest", process_name(node)},
       {"body",
        {{"type", "init"}, {"msg_id", 1}, {"node_id", process_name(node)}, {"node_ids", names}}}});
}

void MaelstromNetwork::kill(std::size_t node) {
  Node& killed = nodes_[node];
  if (killed.pid < 0) return;
  ::kill(killed.pid, SIGKILL);
  waitpid(killed.pid, nullptr, 0);
  killed.output.reset();
  close(killed.in);
  close(killed.out);
  killed = {};
}

void MaelstromNetwork::after(Micros delay, std::function<void()> task) {
  const std::uint64_t number = ++timers_made_;
  auto timer = std::make_unique<net::Timer>(loop_);
  timer->start(delay, [this, number, task = std::move(task)] {
    const auto mine = timers_.extract(number);
    task();
  });
  timers_[number] = std::move(timer);
}

void MaelstromNetwork::ask(std::size_t node, Json body, Answered answered) {
  const std::string client = "c" + std::to_string(clients_++);
  body["msg_id"] = 1;
  waiting_[client] = std::move(answered);
  after(run_.patience, [this, client] {
    if (const auto late = waiting_.extract(client)) late.mapped()(nullptr);
  });
  carry({{"src", client}, {"dest", process_name(node)}, {"body", std::move(body)}});
}

void MaelstromNetwork::hear(std::size_t node, ByteView bytes) {
  std::string& unread = nodes_[node].unread;
  unread += bytes;
  std::size_t begin = 0;
  for (std::size_t end; (end = unread.find('\n', begin)) != std::string::npos; begin = end + 1) {
    carry(Json::parse(unread.substr(begin, end - begin)));
  }
  unread.erase(0, begin);
}

void MaelstromNetwork::carry(Json message) {
  const std::string from = message.at("src"), to = message.at("dest");
  if (from[0] == 'c' || to[0] == 'c') {
    const bool lost = message.at("body").at("type") != "init_ok" && rng_.chance(run_.client_loss);
    return lost ? void() : deliver(message);
  }
  if (rng_.chance(run_.loss)) return;
  const auto delay = static_cast<Micros>(rng_.below(static_cast<std::uint64_t>(run_.latency_max)));
  after(delay, [this, message = std::move(message)] { deliver(message); });
}

void MaelstromNetwork::deliver(const Json& message) {
  const std::string from = message.at("src"), to = message.at("dest");
  if (to[0] == 'c') {
    if (const auto asked = waiting_.extract(to)) asked.mapped()(message.at("body"));
    return;
  }
  if (from[0] == 'n' && side_.contains(number_of(from)) != side_.contains(number_of(to))) return;
  const Node& node = nodes_[number_of(to)];
  const std::string line = message.dump() + '\n';
  if (node.pid >= 0) (void)!write(node.in, line.data(), line.size());
}

bool MaelstromNetwork::run_until(const std::function<bool()>& holds) {
  net::Timer looks(loop_);
  looks.every(10 * kMillisecond, [] {});
  return test::run_until(loop_, holds, 60 * kSecond);
}

}  // namespace capstan::lab
