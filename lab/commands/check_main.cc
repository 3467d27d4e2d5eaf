// capstan check: the checkers, for any recorded history.
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <string>

#include "cli/subcommand.h"
#include "lab/check/causal.h"
#include "lab/check/guarantee.h"
#include "lab/check/history_file.h"
#include "lab/check/history_record.h"
#include "lab/check/last_reads.h"
#include "lab/check/linearizable.h"
#include "lab/check/revisions.h"
#include "lab/report/counterexample.h"
#include "lab/report/figures.h"
#include "lab/run/child_process.h"
#include "lab/run/user_input.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kCheckOptions[] = {
    {"for", OptionKind::kText, "PROPERTY", "linearizable", "",
     "linearizable, level (as compare recorded it), revisions (one order for all keys), causal, "
     "convergence or accounts (no lost write)",
     "", false, node::kAnyCase},
    {"time-limit", OptionKind::kDuration, "TIME", "10s", "s",
     "limit of the search; the default applies after 2,000,000 steps per key"},
    {"svg", OptionKind::kText, "FILE", "", "", "draw the counterexample"},
    {"json", OptionKind::kSwitch, "", "", "", "print the result as JSON"},
};

// More than that is no pleasure to shrink, nor to wait for.
constexpr std::size_t kShrunkMost = 5000;

std::string read_all(const std::string& path) {
  std::FILE* file = path == "-" ? stdin : std::fopen(path.c_str(), "rb");
  if (file == nullptr) return {};
  std::error_code unknown;
  std::uintmax_t size = std::filesystem::file_size(path, unknown);
  if (unknown) size = 1 << 20;
  std::string text;
  std::size_t before = 0;
  do {
    before = text.size();
    text.resize_and_overwrite(before + size + 1, [&](char* bytes, std::size_t) {
      return before + std::fread(bytes + before, 1, size + 1, file);
    });
  } while (text.size() > before);
  if (file != stdin) std::fclose(file);
  return text;
}

// A search that ends after `limit` and reports its progress each second.
LinearizableOptions timed_search(Micros limit) {
  const auto start = std::chrono::steady_clock::now();
  return {UINT64_MAX, [start, limit, reported = Micros{0}](const std::string& key,
                                                           std::uint64_t steps) mutable {
            const Micros elapsed =
                (std::chrono::steady_clock::now() - start) / std::chrono::microseconds(1);
            if (std::exchange(reported, elapsed / kSecond) != elapsed / kSecond) {
              node::write_text(stderr, "searching key " + key + ": " + std::to_string(steps) +
                                           " steps, " + seconds_text(elapsed) + " of " +
                                           seconds_text(limit) + '\n');
            }
            return elapsed < limit;
          }};
}

Judged judge_linearizable(const History& history, const LinearizableOptions& search,
                          bool is_limit_explicit) {
  // One hard key must not use up the time of the others.
  // The default limit does not end this pass, so its verdict is the same on a slow machine.
  LinearizableResult result =
      check_linearizable(history, {.continues = [&](const std::string& key, std::uint64_t steps) {
                           return search.continues(key, steps) || !is_limit_explicit;
                         }});
  const bool is_hard = result.verdict == Verdict::kUnknown;
  if (is_hard) result = check_linearizable(history, search);
  Judged judged{.verdict = result.verdict};
  if (result.verdict == Verdict::kYes) return judged;
  if (result.verdict == Verdict::kUnknown) {
    judged.why = "the search limit was reached for key " + result.key + "; raise --time-limit";
    return judged;
  }
  for (const Operation& op : history) {
    if (op.key == result.key) judged.guilty.push_back(op);
  }
  judged.why = "no linearization exists for these operations on " + result.key + ':';
  if (!result.impossible_read.empty()) {
    judged.guilty = std::move(result.impossible_read);
  } else if (!is_hard && judged.guilty.size() <= kShrunkMost) {
    judged.guilty = smallest_nonlinearizable(std::move(judged.guilty));
  }
  return judged;
}

Judged judge_causal(const History& history) {
  Judged judged{.why = check_causal(history)};
  if (judged.why.empty()) return judged;
  judged.verdict = Verdict::kNo;
  judged.guilty = history;
  if (history.size() <= kShrunkMost) {
    judged.guilty =
        smallest(history, [](const History& rest) { return !check_causal(rest).empty(); });
    judged.why = check_causal(judged.guilty);
  }
  return judged;
}

Judged judge_revisions(const History& history) {
  const auto in_one_transaction = [](const Operation& a, const Operation& b) {
    return !a.wrote.empty() && a.wrote == b.wrote && a.client == b.client && a.start == b.start;
  };
  if (std::ranges::adjacent_find(history, in_one_transaction) != history.end()) {
    return {.verdict = Verdict::kUnknown, .why = "the history has transactions; use --for=level"};
  }
  RevisionsResult result = check_revisions(history);
  if (result.why.empty() && result.operations == 0) {
    return {.verdict = Verdict::kUnknown, .why = "no operation has a revision field"};
  }
  return {.verdict = result.why.empty() ? Verdict::kYes : Verdict::kNo,
          .guilty = std::move(result.guilty),
          .why = std::move(result.why)};
}

constexpr std::string_view kProperties[] = {"linearizable", "level",       "revisions",
                                            "causal",       "convergence", "accounts"};

// Rejects a history that breaks an assumption of the checker, which would give a wrong verdict.
Status check_assumptions(const HistoryFile& file, std::string_view property) {
  if (property == "linearizable") return {};
  const std::string flag = "--for=" + std::string(property);
  if (file.is_jepsen()) {
    return fail(ErrorCode::kInvalid, "Jepsen histories support only --for=linearizable");
  }
  if (property == "convergence") return {};
  std::map<std::pair<std::string_view, std::string_view>, std::size_t> written;
  for (std::size_t i = 0; i < file.operations.size(); ++i) {
    const Operation& op = file.operations[i];
    const std::size_t line = file.lines[i].first;
    if (op.outcome == Outcome::kFailed) continue;
    if (op.kind == OpKind::kCas || (op.kind == OpKind::kDelete && property == "causal")) {
      return error_at_line(line, flag + " does not support " + std::string(to_text(op.kind)));
    }
    if (property == "revisions" && op.kind == OpKind::kDelete && op.acknowledged() &&
        op.revision != 0 && !op.saw_previous) {
      return error_at_line(line, flag + " requires the field \"previous\" in a delete");
    }
    if (op.kind != OpKind::kPut) continue;
    if (const auto [first, added] = written.try_emplace({op.key, op.value}, line); !added) {
      return error_at_line(line, "\"value\" repeats line " + std::to_string(first->second) + "; " +
                                     flag + " requires unique values");
    }
  }
  return {};
}

Result<Judged> judge_property(const HistoryFile& file, std::string_view property,
                              const node::Parsed& flags) {
  const LinearizableOptions search = timed_search(flags.micros("time-limit"));
  const History& all = file.operations;
  const std::optional<ComparedLevel> level = parse_level(file.level);
  const bool uses_clients =
      property == "causal" || (property == "level" && (level >= ComparedLevel::kApQuorum ||
                                                       level == ComparedLevel::kCpSession));
  if (uses_clients && file.line_without_client != 0) {
    return error_at_line(file.line_without_client,
                         "--for=" + std::string(property) + " requires the field \"client\"");
  }
  if (property == "level") {
    if (!level) return fail(ErrorCode::kInvalid, "--for=level requires the field \"level\"");
    Judged judged = judge_guarantee(*level, all, search);
    judged.why =
        file.level + ": " + guarantee_name(*level) + (judged.why.empty() ? "" : "\n") + judged.why;
    return judged;
  }
  const auto any = [&](const auto& test) { return std::ranges::any_of(all, test); };
  const bool has_positions = any([](const Operation& op) { return !op.seen.empty(); });
  if (has_positions && property == "causal") return judge_guarantee(ComparedLevel::kApLocal, all);
  const bool merges =
      any([](const Operation& op) { return op.counts() || op.kind == OpKind::kInsert; });
  const bool opaque = any([](const Operation& op) { return op.kind >= OpKind::kQuery; });
  if (has_positions && property == "linearizable" && (merges || opaque)) {
    Judged judged = judge_guarantee(ComparedLevel::kCp, all, search);
    if (judged.verdict != Verdict::kYes || level < ComparedLevel::kApQuorum) return judged;
    return Judged{.verdict = Verdict::kUnknown,
                  .why = "no read was stale, but AP writes have no total order; use --for=level"};
  }
  if (merges && property != "convergence" && property != "accounts") {
    return fail(ErrorCode::kInvalid,
                "it contains counter or set operations; use --for=convergence or accounts");
  }
  if (const Status ok = check_assumptions(file, property); !ok) return std::unexpected(ok.error());
  if (opaque)
    return Judged{.verdict = Verdict::kUnknown,
                  .why = "queries and updates have no values; use --for=level"};
  if (!any(&Operation::acknowledged))
    return Judged{.verdict = Verdict::kUnknown, .why = "no operation was acknowledged"};
  if (property == "linearizable") return judge_linearizable(all, search, flags.has("time-limit"));
  if (property == "revisions") return judge_revisions(all);
  if (property == "causal") return judge_causal(all);
  return property == "convergence" ? judge_convergence(all) : judge_accounts(all);
}

HistoryFile::Lines source_lines(const HistoryFile& file, const Operation& op) {
  const auto found = std::ranges::find_if(file.operations, [&](const Operation& other) {
    return other.start == op.start && other.end == op.end && other.client == op.client &&
           other.kind == op.kind && other.key == op.key && other.value == op.value &&
           other.read == op.read;
  });
  if (found == file.operations.end()) return {};
  return file.lines[static_cast<std::size_t>(found - file.operations.begin())];
}

// Jepsen's events name no node, and only their order counts.
std::string describe_jepsen(const Operation& op) {
  const std::string action = op.kind == OpKind::kGet ? "read " + op.read.value_or("nil")
                             : op.kind == OpKind::kPut
                                 ? "write " + op.value
                                 : "cas [" + op.expected.value_or("nil") + ' ' + op.value + ']';
  return action + ", process " + std::to_string(op.client) + ": " +
         std::string(to_text(op.outcome));
}

void print_check_result(const HistoryFile& file, const std::string& property, const Judged& judged,
                        bool as_json) {
  const std::string verdict(judged.verdict == Verdict::kUnknown ? "undecided"
                                                                : to_text(judged.verdict));
  std::string text =
      property + ": " + verdict + ", " + std::to_string(file.operations.size()) + " operations\n";
  if (!judged.why.empty()) text += judged.why + '\n';
  auto counterexample = nlohmann::ordered_json::array();
  for (const Operation& op : judged.guilty) {
    if (judged.guilty.size() > kShrunkMost) break;
    const auto [first, last] = source_lines(file, op);
    const std::string description =
        file.is_jepsen() ? describe_jepsen(op) : describe(op, judged.guilty.front().start);
    text += "  " + description +
            (first == last ? " (line " : " (lines " + std::to_string(first) + '-') +
            std::to_string(last) + ")\n";
    counterexample.push_back(
        {{"line", first}, {"end_line", last}, {"key", op.key}, {"text", description}});
  }
  if (as_json) {
    const nlohmann::ordered_json json{{"v", 1},
                                      {"kind", "check"},
                                      {"format", file.format},
                                      {"property", property},
                                      {"verdict", to_text(judged.verdict)},
                                      {"operations", file.operations.size()},
                                      {"reason", judged.why},
                                      {"counterexample", counterexample}};
    text = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + '\n';
  }
  node::write_text(stdout, text);
}

int check_command(const node::Invocation& call, const node::Parsed& flags) {
  const std::string promise = flags.text("for");
  if (flags.words.size() != 1) return call.fail("expected one history file: capstan check FILE");
  if (std::ranges::count(kProperties, promise) == 0) {
    return call.fail(
        flags.invalid("for", "level, linearizable, revisions, causal, convergence or accounts")
            .sentence);
  }
  if (flags.micros("time-limit") <= 0)
    return call.fail(flags.invalid("time-limit", "a positive duration").sentence);
  std::string path = path_arguments(flags).front();
  if (constexpr std::string_view kLog = ".operations.jsonl"; path.ends_with(kLog)) {
    const std::string requests = path.substr(0, path.size() - kLog.size()) + ".jsonl";
    if (std::error_code error;
        std::filesystem::exists(requests, error) && !read_history(read_all(path))) {
      path = requests;
      node::write_text(stderr, "checking the requests of these operations in " + path + '\n');
    }
  }
  const std::string text = read_all(path);
  if (text.empty()) return call.fail(path + " is empty or cannot be read.");
  const Result<HistoryFile> input = read_history(text);
  if (!input) return call.fail(path + ": " + input.error().context + '.');
  const History& history = input->operations;
  if (history.empty()) return call.fail(path + " contains no operations.");
  for (const std::string& field : input->ignored_fields) {
    std::fprintf(stderr, "capstan check: warning: %s: the unknown field \"%s\" is ignored.\n",
                 path.c_str(), field.c_str());
  }
  const Result<Judged> result = judge_property(*input, promise, flags);
  if (!result) return call.fail(path + ": " + result.error().context + '.');
  const Judged& judged = *result;
  print_check_result(*input, promise, judged, flags.on("json"));
  if (flags.has("svg") && !judged.guilty.empty()) {
    const std::string drawing = timeline_svg(judged.guilty, "Failed check: " + promise);
    if (!write_file(flags.text("svg"), drawing))
      return call.fail("cannot write " + flags.text("svg"));
  }
  return exit_code(judged.verdict);
}

}  // namespace

extern const node::Subcommand kCheckCommand = {
    .name = "check",
    .group = "Testing",
    .summary = "check a history against a consistency model",
    .options = kCheckOptions,
    .run = check_command,
    .help = R"(capstan check FILE [FLAGS]

Checks a history for a consistency property and prints a reduced counterexample
if it fails. Use - to read standard input.

  capstan compare --history
  capstan check out/compare-7.cp.jsonl
  capstan check out/compare-7.ap.jsonl --for=accounts --svg=why.svg
  capstan check store/latest/history.edn --json

Each line is a JSON object: client, node, op (get, put, delete, cas, add, take,
insert), key, value, start_us, end_us, outcome (ok, ok-local, failed, unknown),
read (null if absent), previous (the replaced value), revision (CP only). A cas
has expected and swapped (true or false). Every key starts absent. Reads started
after the last write give the final state.

Jepsen register histories (read, write, cas) are recognized in EDN, JSON and log
form.

Exit code: 0 passed, 1 failed, 2 invalid input, 5 undecided.
)"};

}  // namespace capstan::lab
