// The lab's subcommands, as app/main.cc starts them. `args` is what followed the subcommand's
// name; the result is the exit code (docs: capstan help exit).
#pragma once

#include <span>
#include <string>

namespace capstan::lab {

// `capstan compare`: three CP and three AP nodes, the same load, the same cut, one scorecard.
//   returns   0 all checks hold, 1 one broke, 5 one could not be decided, 2 wrong usage,
//             130 interrupted
int compare_main(std::span<const std::string> args);

// `capstan bench`: load on etcd or Redis endpoints, or a comparison of local clusters.
//   returns   0 measured, 1 requests failed, 2 wrong usage, 5 could not run, 7 unreachable,
//             8 login refused, 130 interrupted
int bench_main(std::span<const std::string> args);

// `capstan demo`: nodes of both modes and a prompt.
//   returns   0 left by quit or the end of the input, 130 by a signal, 1 could not start, else what
//             the last command returned
int demo_main(std::span<const std::string> args);

// `capstan learn`: the exercise in ten lessons.
//   returns   0 left, or done; with --grade: 0 all lessons of all files are done, else 1; 130, 1, 2
//             as the demo
int learn_main(std::span<const std::string> args);

// `capstan check`: judges a recorded history.
//   returns   0 it holds, 1 it does not, 5 undecided, 2 wrong usage
int check_main(std::span<const std::string> args);

// `capstan replay`: an outage again, in the other mode.
//   returns   0 it was run, 2 wrong usage or no such file, 5 it could not be run
int replay_main(std::span<const std::string> args);

// `capstan maelstrom`: a node for Maelstrom, on stdin and stdout.
//   returns   0 at the end of the input, 1 could not start, 2 wrong usage, 74 the disk failed
int maelstrom_main(std::span<const std::string> args);

// Texts of `capstan help compare` and so on.
std::string compare_help();
std::string demo_help();
std::string learn_help();
std::string check_help();
std::string maelstrom_help();
std::string bench_help();
std::string replay_help();

}  // namespace capstan::lab
