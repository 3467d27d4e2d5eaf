// capstan demo: someone plays with both modes.
#include <unistd.h>

#include <cstdio>

#include "cli/subcommand.h"
#include "lab/commands/leaving.h"
#include "lab/commands/line_editor.h"
#include "lab/commands/session.h"
#include "lab/commands/stage.h"
#include "lab/run/plan.h"
#include "lab/run/sides.h"
#include "lab/run/user_input.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kDemoOptions[] = {
    {"load", OptionKind::kNumber, "N", "10", "",
     "requests per second per node, to keys under load/; 0: off"},
    {"nodes", OptionKind::kNumber, "N", "3", "", "nodes per cluster, 2 to 7"},
    {.name = "rtt",
     .kind = OptionKind::kDuration,
     .value = "TIME",
     .fallback = "",
     .unit = "ms",
     .help = "round-trip time between nodes, up to 500ms",
     .range = "0ms to 500ms"},
    {"bandwidth", OptionKind::kText, "RATE", "", "", "limit of each link, such as 1Mbit"},
    {"keep-going", OptionKind::kSwitch, "", "", "", "continue after a piped command fails"},
};

void greet(const Stage& stage, const std::string& lab_token) {
  std::string text = "Started a CP and an AP cluster. Their data is deleted when you quit.\n\n";
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    text += mode == Mode::kCp ? "  cp  consistent " : "  ap  available  ";
    std::uint32_t node = 0;
    for (const std::uint16_t port : stage.ports(mode)) {
      if (node > 0 && node % 3 == 0) text += "\n                 ";
      text += "  " + node_name(node++) + " 127.0.0.1:" + std::to_string(port);
    }
    text += '\n';
  }
  text += "\n  dashboard          http://127.0.0.1:" + std::to_string(stage.ports(Mode::kCp)[0]) +
          "/#token=" + lab_token + '\n';
  std::string cut = "lab cut n1 / n2";
  for (std::uint32_t node = 2; node < stage.ports(Mode::kCp).size(); ++node) {
    cut += ',' + node_name(node);
  }
  cut.resize(36, ' ');
  text += "\nTry   put greeting hello\n      " + cut + "partition both clusters for 60 s\n";
  text +=
      "      put greeting salut --node n1        CP refuses the write\n"
      "      use ap                              then repeat the put: AP accepts it\n"
      "      lab heal\n\n"
      "Type help to list the capstan commands. This prompt also accepts use cp, use ap,\n"
      "node n1 (to select a node) and quit.\n\n";
  node::write_text(stdout, text);
}

int demo_command(const node::Invocation& call, const node::Parsed& flags) {
  if (flags.number("load") < 0 || flags.number("load") > kLoadMax) {
    return call.fail(flags.invalid("load", "0 to " + std::to_string(kLoadMax)).sentence);
  }
  if (flags.number("nodes") < 2 || flags.number("nodes") > kLabNodesMax) {
    return call.fail(flags.invalid("nodes", "2 to " + std::to_string(kLabNodesMax)).sentence);
  }
  const Micros rtt = flags.has("rtt") ? flags.micros("rtt") : 0;
  if (rtt < 0 || rtt > kRttMax) {
    return call.fail(flags.invalid("rtt", "0ms to " + flag_duration(kRttMax)).sentence);
  }
  const node::Checked<std::int64_t> bandwidth = bandwidth_flag(flags);
  if (!bandwidth) return call.fail(bandwidth.error().sentence);
  if (!flags.words.empty()) return call.fail(unexpected_argument(flags));
  StageOptions options{.per_second = static_cast<std::uint32_t>(flags.number("load")),
                       .nodes = static_cast<std::uint32_t>(flags.number("nodes")),
                       .links = {.rtt = rtt, .bits_per_second = *bandwidth}};
  const auto stage = start_stage(call, options);
  if (!stage) return stage.error();
  greet(**stage, options.lab_token);
  Session session(**stage, options, call.registry);
  LineEditor lines(
      [&](const auto& before, const std::string& word) { return session.complete(before, word); });
  const bool terminal = isatty(STDIN_FILENO) == 1;
  while (asked_to_leave == 0) {
    const std::optional<std::string> line = lines.read(session.prompt());
    if (!line) break;
    const auto words = prompt_arguments(*line);
    int code = node::kExitDone;
    if (!words) {
      code = complain("unterminated quote");
    } else if (!words->empty()) {
      const std::optional<int> ended = session.run(*words);
      if (!ended) return node::kExitDone;
      code = *ended;
    }
    if (code != node::kExitDone && !terminal && !flags.on("keep-going")) return code;
  }
  if (terminal) std::printf("\n");
  return asked_to_leave != 0 ? node::kExitInterrupted : node::kExitDone;
}

}  // namespace

extern const node::Subcommand kDemoCommand = {
    .name = "demo",
    .group = "Start",
    .summary = "start local clusters with an interactive prompt",
    .options = kDemoOptions,
    .run = demo_command,
    .help = R"(capstan demo [FLAGS]

Starts a local CP and a local AP cluster under light load and opens a prompt.
The prompt accepts every capstan command and the following:

  use cp|ap              select a cluster
  node [NAME]            select a node (default: any)
  lab cut n1             isolate n1; lab commands affect both clusters
  lab load N|off         change --load
  lab load N counters    make the load increment counters
  quit

Killed nodes restart after a few seconds. Commands can also be piped in.
--rtt and --bandwidth outlast a heal and a restart.
)"};

}  // namespace capstan::lab
