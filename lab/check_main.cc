// capstan check: the checkers, for any recorded history.
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <string>

#include "lab/causal.h"
#include "lab/commands.h"
#include "lab/counterexample.h"
#include "lab/figures.h"
#include "lab/history.h"
#include "lab/last_reads.h"
#include "lab/linearizable.h"
#include "lab/revisions.h"
#include "lab/user_input.h"
#include "node/exit_codes.h"
#include "node/options.h"

namespace capstan::lab {
namespace {

using node::Option;
using node::OptionKind;

constexpr Option kOptions[] = {
    {"for", OptionKind::kText, "PROPERTY", "linearizable", "",
     "linearizable, revisions (one order across all keys), causal, convergence or accounts (no "
     "acknowledged write is lost)",
     "check", false, node::kAnyCase},
    {"svg", OptionKind::kText, "FILE", "", "", "draw the counterexample", "check"},
};

// More than that is no pleasure to shrink, nor to wait for.
constexpr std::size_t kShrunkMost = 5000;

int complain(const std::string& sentence) {
  std::fprintf(stderr, "capstan check: %s\n", sentence.c_str());
  return node::kExitUsage;
}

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

Judged judge_linearizable(const History& history) {
  const LinearizableResult result = check_linearizable(history);
  Judged judged{.verdict = result.verdict};
  if (result.verdict == Verdict::kYes) return judged;
  if (result.verdict == Verdict::kUnknown) {
    judged.why = "the search limit was reached for key " + result.key;
    return judged;
  }
  for (const Operation& op : history) {
    if (op.key == result.key) judged.guilty.push_back(op);
  }
  judged.why = "no linearization exists for these operations on " + result.key + ':';
  if (judged.guilty.size() <= kShrunkMost) {
    judged.guilty = smallest(std::move(judged.guilty), [](const History& rest) {
      return check_linearizable(rest).verdict == Verdict::kNo;
    });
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
  RevisionsResult result = check_revisions(history);
  if (result.why.empty() && result.operations == 0) {
    return {.verdict = Verdict::kUnknown, .why = "no operation has a revision field"};
  }
  return {.verdict = result.why.empty() ? Verdict::kYes : Verdict::kNo,
          .guilty = std::move(result.guilty),
          .why = std::move(result.why)};
}

struct Promise {
  std::string_view name;
  Judged (*judge)(const History& history);
  bool of_registers;
};
constexpr Promise kPromises[] = {{"linearizable", judge_linearizable, true},
                                 {"revisions", judge_revisions, true},
                                 {"causal", judge_causal, true},
                                 {"convergence", judge_convergence, false},
                                 {"accounts", judge_accounts, false}};

}  // namespace

std::string check_help() {
  return "capstan check FILE [FLAGS]\n\n"
         "Checks a history for a consistency property and prints a minimal counterexample\n"
         "if it fails. Use - to read standard input.\n\n"
         "  capstan compare --history\n"
         "  capstan check out/compare-7.cp.jsonl\n"
         "  capstan check out/compare-7.ap.jsonl --for=accounts --svg=why.svg\n\n"
         "Each line is a JSON object: client, node, op (get, put, delete, add, take,\n"
         "insert), key, value, start_us, end_us (integers), outcome (ok, ok-local, failed,\n"
         "unknown), read, previous (the replaced value), revision (CP only). Each put must\n"
         "write a unique string. Reads started after the last write give the final state.\n\n"
         "Exit code: 0 passed, 1 failed, 5 undecided.\n\n"
         "Flags\n" +
         node::options_help(kOptions, "check");
}

int check_main(std::span<const std::string> args) {
  const auto parsed = node::parse_command(kOptions, "check", args);
  if (!parsed) return complain(parsed.error().sentence);
  const std::string promise = parsed->text("for");
  if (parsed->words.size() != 1) return complain("expected one history file: capstan check FILE");
  const auto* judge = std::ranges::find(kPromises, promise, &Promise::name);
  if (judge == std::end(kPromises)) {
    return complain(
        parsed->invalid("for", "linearizable, revisions, causal, convergence or accounts")
            .sentence);
  }
  const std::string path = path_arguments(*parsed).front();
  const std::string text = read_all(path);
  if (text.empty()) return complain(path + " is empty or cannot be read.");
  const Result<History> history = from_jsonl(text);
  if (!history) return complain(path + ": " + history.error().context + '.');
  const auto merges = [](const Operation& op) { return op.counts() || op.kind == OpKind::kInsert; };
  if (judge->of_registers && std::ranges::any_of(*history, merges))
    return complain(path +
                    " contains counter or set operations; use --for=convergence or accounts.");
  const Judged judged = judge->judge(*history);
  std::printf("%s: %s, %zu operations\n", promise.c_str(),
              judged.verdict == Verdict::kUnknown ? "undecided"
                                                  : std::string(to_text(judged.verdict)).c_str(),
              history->size());
  if (!judged.why.empty()) std::printf("%s\n", judged.why.c_str());
  const Micros origin = judged.guilty.empty() ? 0 : judged.guilty.front().start;
  if (judged.guilty.size() <= kShrunkMost) {
    for (const Operation& op : judged.guilty) std::printf("  %s\n", describe(op, origin).c_str());
  }
  if (parsed->has("svg") && !judged.guilty.empty()) {
    std::ofstream file(parsed->text("svg"), std::ios::trunc);
    file << timeline_svg(judged.guilty, "Failed check: " + promise);
    file.close();
    if (!file) return complain("cannot write " + parsed->text("svg"));
  }
  return exit_code(judged.verdict);
}

}  // namespace capstan::lab
