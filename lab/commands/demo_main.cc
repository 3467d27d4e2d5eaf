// capstan demo: someone plays with both modes.
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <filesystem>

#include "core/api/request.h"
#include "lab/commands/commands.h"
#include "lab/commands/leaving.h"
#include "lab/commands/line_editor.h"
#include "lab/commands/session.h"
#include "lab/commands/stage.h"
#include "lab/run/sides.h"
#include "lab/run/user_input.h"
#include "node/config/exit_codes.h"
#include "node/config/options.h"
#include "node/config/output.h"
#include "node/server/entropy.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kOptions[] = {
    {"load", OptionKind::kNumber, "N", "10", "",
     "requests per second per node, to keys under load/; 0: off", "demo"},
    {"keep-going", OptionKind::kSwitch, "", "", "", "continue after a piped command fails", "demo"},
};

void greet(const Stage& stage, const std::string& lab_token) {
  std::string text = "Started a CP and an AP cluster. Their data is deleted when you quit.\n\n";
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    text += mode == Mode::kCp ? "  cp  consistent " : "  ap  available  ";
    std::uint32_t node = 0;
    for (const std::uint16_t port : stage.ports(mode))
      text += "  " + node_name(node++) + " 127.0.0.1:" + std::to_string(port);
    text += '\n';
  }
  text += "\n  dashboard          http://127.0.0.1:" + std::to_string(stage.ports(Mode::kCp)[0]) +
          "/#token=" + lab_token + '\n';
  text +=
      "\nTry   put greeting hello\n"
      "      lab cut n1 / n2,n3                  partition both clusters for 60 s\n"
      "      put greeting salut --node n1        CP refuses the write\n"
      "      use ap                              then repeat the put: AP accepts it\n"
      "      lab heal\n\n"
      "Type help to list the capstan commands. This prompt also accepts use cp, use ap,\n"
      "node n1 (to select a node) and quit.\n\n";
  node::write_text(stdout, text);
}

}  // namespace

std::string demo_help() {
  return "capstan demo [FLAGS]\n\n"
         "Starts local three-node CP and AP clusters under light load and opens a prompt.\n"
         "The prompt accepts every capstan command and the following:\n\n"
         "  use cp|ap              select a cluster\n"
         "  node [NAME]            select a node (default: any)\n"
         "  lab cut n1             isolate n1; lab commands affect both clusters\n"
         "  lab load N|off         change --load\n"
         "  lab load N counters    make the load increment counters\n"
         "  quit\n\n"
         "Killed nodes restart after a few seconds. Commands can also be piped in.\n\n"
         "Flags\n" +
         node::options_help(kOptions, "demo");
}

int demo_main(std::span<const std::string> args) {
  const auto parsed = node::parse_command(kOptions, "demo", args);
  std::string mistake = parsed ? "" : parsed.error().sentence;
  if (parsed && !parsed->words.empty()) mistake = unexpected_argument(*parsed);
  if (parsed && (parsed->number("load") < 0 || parsed->number("load") > kLoadMax))
    mistake = parsed->invalid("load", "0 to " + std::to_string(kLoadMax)).sentence;
  if (!mistake.empty()) return complain("capstan demo: " + mistake);

  leave_on_signals();
  std::error_code unread;
  const StageOptions options{.executable = std::filesystem::read_symlink("/proc/self/exe", unread),
                             .per_second = static_cast<std::uint32_t>(parsed->number("load")),
                             .lab_token = id_text(static_cast<std::int64_t>(node::entropy()))};
  const auto stage = Stage::start(options);
  if (!stage) {
    if (asked_to_leave != 0) return node::kExitInterrupted;
    complain("capstan demo: could not start: " + stage.error());
    return node::kExitNo;
  }
  greet(**stage, options.lab_token);
  Session session(**stage, options);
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
    if (code != node::kExitDone && !terminal && !parsed->on("keep-going")) return code;
  }
  if (terminal) std::printf("\n");
  return asked_to_leave != 0 ? node::kExitInterrupted : node::kExitDone;
}

}  // namespace capstan::lab
