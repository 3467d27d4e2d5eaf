#include "lab/commands/compare_program.h"

#include <algorithm>
#include <cctype>
#include <cstdio>
#include <filesystem>
#include <tuple>
#include <utility>

#include "core/util/escape.h"
#include "core/util/shell_word.h"
#include "lab/program/program_answer.h"
#include "lab/program/program_report.h"
#include "lab/program/trial_run.h"
#include "lab/report/figures.h"
#include "lab/run/user_input.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

// The flags that shape the experiment. --out and --json are also accepted.
constexpr std::string_view kProgramFlags[] = {"levels",
                                              "nodes",
                                              "rtt",
                                              "durability",
                                              "program-port",
                                              "program-timeout",
                                              "program-partition",
                                              "program-junit"};

// The first flag on the command line whose name satisfies `holds`; empty if there is none.
std::string given_flag(const node::Parsed& flags, bool (*holds)(std::string_view)) {
  for (const node::Option& option : compare_options()) {
    if (flags.source(option.name) == node::Source::kFlag && holds(option.name))
      return "--" + std::string(option.name);
  }
  return "";
}

bool requires_program(std::string_view name) { return name.starts_with("program-"); }

bool excludes_program(std::string_view name) {
  return name != "out" && name != "json" && std::ranges::count(kProgramFlags, name) == 0;
}

std::vector<std::string> words_after_flags(const node::Invocation& call) {
  const auto end = std::ranges::find(call.args, "--");
  return {end == call.args.end() ? end : end + 1, call.args.end()};
}

node::Checked<ProgramOptions> program_options(const node::Invocation& call,
                                              const node::Parsed& flags) {
  ProgramOptions options{.command = words_after_flags(call)};
  if (options.command.empty())
    return node::wrong(given_flag(flags, requires_program) + " requires -- COMMAND.");
  if (flags.words.size() > options.command.size()) return node::wrong(unexpected_argument(flags));
  if (const std::string flag = given_flag(flags, excludes_program); !flag.empty())
    return node::wrong(flag + " cannot be combined with -- COMMAND.");
  if (flags.number("nodes") < 3 || flags.number("nodes") > kLabNodesMax)
    return std::unexpected(flags.invalid("nodes", "3 to 7"));
  options.plan.nodes = static_cast<std::uint32_t>(flags.number("nodes"));
  if (!take_word(kDurabilityWords, flags.text("durability"), options.plan.durability))
    return std::unexpected(flags.invalid("durability", "sync, interval or none"));
  if (flags.has("program-port")) {
    if (flags.number("program-port") < 1 || flags.number("program-port") > UINT16_MAX)
      return std::unexpected(flags.invalid("program-port", "1 to 65535"));
    options.port = static_cast<std::uint16_t>(flags.number("program-port"));
  }
  for (const auto& [name, time, most] :
       {std::tuple("rtt", &options.rtt, kRttMax),
        std::tuple("program-timeout", &options.timeout, 24 * kLoadDurationMax),
        std::tuple("program-partition", &options.partition, kLoadDurationMax)}) {
    if (!flags.has(name)) continue;
    *time = flags.micros(name);
    if (*time < kMillisecond || *time > most)
      return std::unexpected(flags.invalid(name, "1ms to " + flag_duration(most)));
  }
  if (flags.has("program-junit")) {
    options.junit = flags.text("program-junit");
    if (options.junit.empty())
      return std::unexpected(flags.invalid("program-junit", "a file or a directory"));
  }
  options.offers_conditions = !flags.has("levels");
  std::string& repeat = options.plan.command = "capstan compare";
  for (const std::string_view name : kProgramFlags) {
    if (flags.has(name))
      repeat += " --" + std::string(name) + ' ' + quoted_for_shell(flags.text(name));
  }
  repeat += " --";
  for (const std::string& word : options.command) repeat += ' ' + quoted_for_shell(word);
  return options;
}

// "pytest -q tests/test_cart.py" gives "compare-pytest-test_cart".
std::string program_report_name(const std::vector<std::string>& command) {
  std::string name = "compare";
  for (const std::string& word : command) {
    const std::string stem = std::filesystem::path(word).stem();
    const bool is_plain = std::ranges::all_of(
        stem, [](unsigned char c) { return std::isalnum(c) != 0 || c == '_' || c == '-'; });
    if (is_plain && !stem.empty() && !word.starts_with('-') && !word.contains(' '))
      name += '-' + stem;
  }
  return name.substr(0, 80);
}

}  // namespace

bool names_program(const node::Invocation& call, const node::Parsed& flags) {
  if (!words_after_flags(call).empty() || !given_flag(flags, requires_program).empty()) return true;
  // Earlier releases accept a trailing --, so it is no error.
  if (std::ranges::count(call.args, "--") > 0) {
    node::write_text(stderr, "warning: there is no command after --, so no program is compared.\n");
  }
  return false;
}

int compare_program(const node::Invocation& call, const node::Parsed& flags,
                    const ReportWriter& write) {
  const auto options = program_options(call, flags);
  if (!options) return call.fail(options.error().sentence);
  const auto deployments = program_deployments(flags.has("levels") ? flags.text("levels")
                                                                   : "cp-local,ap-quorum,ap-local");
  if (!deployments) return call.fail(flags.invalid("levels", deployments.error()).sentence);
  const std::string out = flags.text("out");
  const std::string stem = out + '/' + program_report_name(options->command);
  if (std::error_code error; !std::filesystem::create_directories(out, error) && error)
    return call.fail("cannot create directory " + out + ": " + error.message());

  std::FILE* progress = flags.on("json") ? stderr : stdout;
  node::write_text(progress, "compare    " + escape_controls(options->command[0]) + ", on " +
                                 std::to_string(options->plan.nodes) + " new nodes for each run\n");
  const auto comparison =
      compare_program_levels(*options, *deployments, run_trial, [&](const TrialFigures& figures) {
        node::write_text(progress, "           " + trial_title(figures) + '\n');
      });
  if (!comparison) {
    const RunFailure& failure = comparison.error();
    if (failure.interrupted)
      return call.fail("interrupted; the program and all nodes were stopped",
                       node::kExitInterrupted);
    if (failure.is_usage_error) return call.fail(failure.message);
    return call.fail("could not run: " + failure.message, node::kExitUnknown);
  }
  const std::string json = program_json(*comparison);
  const std::string failure = write(
      {.out = out, .stem = stem},
      {{".json", json}, {".html", program_html(*comparison)}, {".log", program_log(*comparison)}});
  node::write_text(stdout, flags.on("json") ? json : '\n' + program_text(*comparison) + '\n');
  if (!failure.empty()) return call.fail(failure, node::kExitUnknown);
  node::write_text(progress, "report   " + stem + ".html\ndata     " + stem + ".json\noutput   " +
                                 stem + ".log\n");
  if (!flags.on("json")) node::write_text(stdout, program_summary(*comparison));
  return exit_code(comparison->verdict());
}

}  // namespace capstan::lab
