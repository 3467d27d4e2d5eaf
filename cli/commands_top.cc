// capstan top: who is there and what they are asked, again every second.
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "cli/cli.h"
#include "cli/status_table.h"
#include "core/util/escape.h"
#include "net/http/json_api.h"

namespace capstan::node {
namespace {

volatile std::sig_atomic_t ended_by = 0;

// The terminal gives keys as they are pressed, on a page of its own; as it was before, afterwards.
class FullScreen {
 public:
  FullScreen() {
    tcgetattr(STDIN_FILENO, &before_);
    termios keys = before_;
    keys.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
    tcsetattr(STDIN_FILENO, TCSANOW, &keys);
    std::fputs("\x1b[?1049h\x1b[?25l", stdout);
  }
  ~FullScreen() {
    std::fputs("\x1b[?25h\x1b[?1049l", stdout);
    std::fflush(stdout);
    tcsetattr(STDIN_FILENO, TCSANOW, &before_);
  }
  FullScreen(const FullScreen&) = delete;

  // In place of what was there.
  void show(const std::string& text) const {
    std::string out = "\x1b[H";
    for (const char c : escape_controls(text, "\n"))
      out += c == '\n' ? std::string("\x1b[K\n") : std::string(1, c);
    out += "\x1b[J";
    std::fwrite(out.data(), 1, out.size(), stdout);
    std::fflush(stdout);
  }

 private:
  termios before_{};
};

// The key that was pressed; 0: none within this time.
char key_within(Micros time) {
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  char key = 0;
  if (poll(&input, 1, static_cast<int>(time / kMillisecond)) == 1 &&
      read(STDIN_FILENO, &key, 1) != 1) {
    return 'q';
  }
  return key;
}

struct Counted {
  std::uint64_t reads = 0, writes = 0, refused = 0, unknown = 0;
};

std::string rates(const std::vector<NodeView>& views, std::map<std::string, Counted>& last) {
  std::string out = "NODE   WRITES/S  READS/S  REFUSED/S  UNKNOWN  P50 LATENCY  P99 LATENCY\n";
  for (const NodeView& view : views) {
    if (!view.status) continue;
    const StatusResult& s = *view.status;
    const auto [before, first] =
        last.try_emplace(view.name, Counted{s.reads, s.writes, s.refused, s.unknown});
    const auto since = [](std::uint64_t now, std::uint64_t then) {
      return static_cast<unsigned long long>(now >= then ? now - then : now);
    };
    const bool quiet = s.most_within == 0;
    char line[160];
    std::snprintf(line, sizeof line, "%-6s %8llu %8llu %10llu %8llu %12s %12s\n", view.name.c_str(),
                  since(s.writes, before->second.writes), since(s.reads, before->second.reads),
                  since(s.refused, before->second.refused),
                  static_cast<unsigned long long>(s.unknown),
                  quiet ? "-" : duration_text(s.half_within).c_str(),
                  quiet ? "-" : duration_text(s.most_within).c_str());
    out += line;
    before->second = {s.reads, s.writes, s.refused, s.unknown};
  }
  return out;
}

// The nodes that are to be cut off from the others, by name.
using Apart = std::set<std::string>;

void choose(Apart& apart, const std::vector<PeerStatus>& members, char key) {
  const auto at = static_cast<std::size_t>(key - '1');
  if (at < members.size() && apart.erase(members[at].name) == 0) apart.insert(members[at].name);
}

// Cuts these off, or with none of them heals. Returns what came of it.
std::string order(Cli& cli, const std::vector<PeerStatus>& members, const Apart& apart) {
  std::vector<std::string> bodies;
  for (const PeerStatus& member : members) {
    net::LabCommand command;
    command.kind = apart.empty() ? net::LabCommand::Kind::kHeal : net::LabCommand::Kind::kDrop;
    command.token = cli.flags().text("lab-token");
    for (const PeerStatus& other : members) {
      if (apart.contains(member.name) != apart.contains(other.name))
        command.drops.push_back({.peer = other.name});
    }
    bodies.push_back(net::encode_api_lab_command(command));
  }
  for (const auto& [member, at, answer] : cli.ask_each(members, "POST", "/api/v1/lab", bodies)) {
    if (answer.reply.outcome == Outcome::kFailed) {
      return "failed on at least one node: " + answer.reply.detail + " Press h to heal the others.";
    }
  }
  return apart.empty() ? "healed" : "partitioned; heals automatically after 60 s";
}

std::string keys_text(const Apart& apart) {
  const std::string chosen = listed({apart.begin(), apart.end()});
  return "q: quit   with --lab: 1-9 select nodes" +
         (chosen.empty() ? "" : ", c: isolate " + chosen) + ", h: heal\n";
}

int top_command(Cli& cli) {
  if (!cli.words().empty()) return cli.usage("expected no arguments.");
  const bool terminal = isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1;
  if (!terminal) return cli.usage("a terminal is required; use capstan status in scripts.");
  auto members = cli.members();
  if (!members) return members.error();

  for (const int number : {SIGINT, SIGTERM, SIGHUP})
    std::signal(number, [](int which) { ended_by = which; });
  const FullScreen screen;
  std::map<std::string, Counted> last;
  Apart apart;
  std::string said;
  while (ended_by == 0) {
    std::vector<NodeView> views;
    for (const Asked& one : cli.ask_each(*members, "GET", "/api/v1/status")) {
      if (!one.at) continue;
      views.push_back({one.member.name, to_text(*one.at), {}, "no answer"});
      if (const auto* status = status_in(one.answer.reply.body)) {
        views.back().status = *status;
        members = status->peers;
      }
    }
    const std::string figures = status_table(views) + "\n" + rates(views, last) + "\n";
    // Figures are of a second, whatever is pressed meanwhile.
    const auto next = std::chrono::steady_clock::now() + std::chrono::seconds(1);
    while (ended_by == 0) {
      screen.show(figures + keys_text(apart) + said);
      const auto left = std::chrono::duration_cast<std::chrono::microseconds>(
          next - std::chrono::steady_clock::now());
      if (left.count() <= 0) break;
      const char key = key_within(left.count());
      if (key == 'q') return kExitDone;
      if (key >= '1' && key <= '9') choose(apart, *members, key);
      if (key == 'h' || (key == 'c' && !apart.empty())) {
        if (key == 'h') apart.clear();
        said = order(cli, *members, apart) + "\n";
      }
    }
  }
  return kExitInterrupted;
}

}  // namespace

extern const Subcommand kTopCommand = {
    .name = "top",
    .group = "Cluster",
    .summary = "show node status and request rates every second",
    .run = top_command,
    .help = R"(capstan top [flags]    show node status and request rates every second

Press q to quit. If the nodes run with --lab, 1 to 9 select rows, c isolates the
selected nodes for 60 s, and h heals the partition.
)"};

}  // namespace capstan::node
