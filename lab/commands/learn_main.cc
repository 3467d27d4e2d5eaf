// capstan learn: the lessons (lab/commands/lessons.h), told and checked at the prompt of a stage. What was
// done is written to a file, which --grade reads.
#include <unistd.h>
#include <sstream>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/subcommand.h"
#include "core/api/reply.h"
#include "core/util/json_depth.h"
#include "lab/commands/leaving.h"
#include "lab/commands/lessons.h"
#include "lab/commands/line_editor.h"
#include "lab/commands/session.h"
#include "lab/commands/stage.h"
#include "lab/run/user_input.h"
#include "node/config/output.h"
#include "node/config/words.h"

namespace capstan::lab {
namespace {

using Json = nlohmann::ordered_json;
using node::Option;
using node::OptionKind;

constexpr Option kLearnOptions[] = {
    {"file", OptionKind::kText, "FILE", "capstan-learn.json", "",
     "progress file, to resume or submit"},
    {"grade", OptionKind::kSwitch, "", "", "", "grade the given progress files"},
};

void say(const std::string& text) { node::write_text(stdout, text); }

// ---- What was done ------------------------------------------------------------------------------

// {"v":1,"lessons":{"3":[{"words":["put",...],"mode":"cp","node":"n1","code":4,"shown":true,
//   "at":"2026-12-22T01:02:03Z"}, ...]}}: of each lesson the line that did each step.
class Record {
 public:
  // Nullopt: it is there and is none.
  static std::optional<Record> read(const std::string& path) {
    Record record;
    std::ifstream file(path);
    if (!file) return record;
    std::ostringstream text;
    text << file.rdbuf();
    record.json_ = Json::parse(depth_limited(text.view()), nullptr, false);
    if (!record.json_.is_object() || !record.json_["lessons"].is_object()) return std::nullopt;
    return record;
  }
  bool write(const std::string& path) const {
    return write_file(path, json_.dump(1, ' ', false, Json::error_handler_t::replace) + '\n');
  }
  // Of a lesson that is done again, the attempt that got further counts.
  void begin() { attempt_ = Json::array(); }
  void add(std::size_t lesson, const Did& did, bool shown) {
    const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
    char at[32];
    const std::time_t seconds = std::chrono::system_clock::to_time_t(now);
    std::strftime(at, sizeof at, "%FT%TZ", std::gmtime(&seconds));
    attempt_.push_back({{"words", did.words},
                        {"mode", to_text(did.mode)},
                        {"node", did.node},
                        {"code", did.code},
                        {"shown", shown},
                        {"at", at}});
    Json& kept = json_["lessons"][name(lesson)];
    if (!kept.is_array() || kept.size() <= attempt_.size()) kept = attempt_;
  }

  struct Result {
    std::size_t done = 0, shown = 0;  // steps; of these, those that were typed for the learner
  };
  // Judged anew. What somebody wrote into the file by hand counts only if it fits.
  Result of(std::size_t lesson) const {
    Result result;
    const std::vector<Step>& steps = lessons()[lesson].steps;
    const auto all = json_.find("lessons");
    if (all == json_.end() || !all->contains(name(lesson))) return result;
    const Json& lines = (*all)[name(lesson)];
    for (std::size_t i = 0; i < steps.size() && i < lines.size(); ++i) {
      const Json& line = lines[i];
      if (!line.is_object() || !line.value("words", Json()).is_array()) break;
      Did did;
      for (const Json& word : line["words"])
        did.words.push_back(word.is_string() ? word.get<std::string>() : "");
      did.mode = line.value("mode", Json()) == "ap" ? Mode::kAp : Mode::kCp;
      did.node = line.value("node", Json()).is_string() ? line["node"].get<std::string>() : "";
      did.code = line.value("code", Json()).is_number_integer() ? line["code"].get<int>() : -1;
      if (!steps[i].done(did)) break;
      ++result.done;
      if (line.value("shown", Json()) == true) ++result.shown;
    }
    return result;
  }
  bool whole(std::size_t lesson) const { return of(lesson).done == lessons()[lesson].steps.size(); }

 private:
  static std::string name(std::size_t lesson) { return std::to_string(lesson + 1); }
  Json json_ = {{"v", 1}, {"lessons", Json::object()}};
  Json attempt_ = Json::array();
};

int grade(const std::vector<std::string>& files) {
  constexpr std::size_t kRequiredLessons = 10;  // a file from release 0.2.0 has no more
  bool all_whole = true;
  std::size_t width = 0;
  for (const std::string& file : files) width = std::max(width, file.size());
  for (const std::string& file : files) {
    const std::optional<Record> record =
        std::filesystem::exists(file) ? Record::read(file) : std::nullopt;
    if (!record) {
      complain(file + ": not a capstan learn progress file");
      all_whole = false;
      continue;
    }
    std::string line = file + std::string(width - file.size(), ' ');
    std::size_t done = 0, shown = 0, steps = 0;
    for (std::size_t i = 0; i < lessons().size(); ++i) {
      const Record::Result result = record->of(i);
      line += record->whole(i) ? "  " + std::to_string(i + 1) : result.done > 0 ? "  -" : "  .";
      if (i < kRequiredLessons) all_whole = all_whole && record->whole(i);
      done += result.done;
      shown += result.shown;
      steps += lessons()[i].steps.size();
    }
    line += "   " + std::to_string(done) + " of " + std::to_string(steps) + " steps";
    if (shown > 0) line += ", " + std::to_string(shown) + " using show";
    say(line + '\n');
  }
  return all_whole ? node::kExitDone : node::kExitNo;
}

// ---- A lesson -----------------------------------------------------------------------------------

class Teacher {
 public:
  Teacher(Session& session, LineEditor& lines, Record& record, std::string path)
      : session_(session), lines_(lines), record_(record), path_(std::move(path)) {}

  // Exit code; nullopt: it was done to its end.
  std::optional<int> give(std::size_t number);

 private:
  enum class Ended { kDone, kLeft };
  Ended step(std::size_t lesson, std::size_t number);
  int run(const std::vector<std::string>& words);

  Session& session_;
  LineEditor& lines_;
  Record& record_;
  const std::string path_;
};

int Teacher::run(const std::vector<std::string>& words) {
  // An answer to a question.
  if (words.size() == 1 && is_mode_name(words[0])) return node::kExitDone;
  if (words == std::vector<std::string>{"race"}) return session_.race("key1", "raced", "race");
  const int code = session_.run(words).value_or(node::kExitInterrupted);
  const bool lab = code == node::kExitDone && words.size() > 1 && words[0] == "lab";
  if (lab && (words[1] == "cut" || words[1] == "heal")) session_.wait_for(words[1] == "cut");
  return code;
}

Teacher::Ended Teacher::step(std::size_t lesson, std::size_t number) {
  const std::vector<Step>& steps = lessons()[lesson].steps;
  const Step& step = steps[number];
  const bool quiz = is_mode_name(step.line);
  say("\n" + std::to_string(number + 1) + '/' + std::to_string(steps.size()) + "  " +
      std::string(step.task) + '\n');
  if (!quiz) say("     " + std::string(step.line) + '\n');
  while (asked_to_leave == 0) {
    const std::optional<std::string> line = lines_.read(session_.prompt());
    if (!line) return Ended::kLeft;
    auto words = prompt_arguments(*line);
    if (!words) complain("unterminated quote");
    if (!words || words->empty()) continue;
    if (words->front() == "quit" || words->front() == "exit") return Ended::kLeft;
    const bool shown = words->front() == "show";
    if (shown) words = node::split_words(std::string(step.line));
    Did did{.words = *words, .node = node_in(*words, session_.node())};
    did.code = run(*words);
    did.mode = session_.mode();
    if (step.done(did)) {
      record_.add(lesson, did, shown);
      if (!record_.write(path_)) complain("cannot write " + path_);
      if (!step.seen.empty()) say('\n' + std::string(step.seen) + '\n');
      return Ended::kDone;
    }
    const bool similar =
        node::split_words(std::string(step.line))->front() == words->front() || quiz;
    if (similar && !step.otherwise.empty()) say('\n' + std::string(step.otherwise) + '\n');
  }
  return Ended::kLeft;
}

std::optional<int> Teacher::give(std::size_t number) {
  const Lesson& lesson = lessons()[number];
  say("\nLesson " + std::to_string(number + 1) + " of " + std::to_string(lessons().size()) + ": " +
      std::string(lesson.title) + "\n\n" + std::string(lesson.opening) + '\n');
  record_.begin();
  std::vector<std::string_view> before = {"lab heal", "use cp", "node"};
  before.insert(before.end(), lesson.before.begin(), lesson.before.end());
  for (const std::string_view line : before) {
    const std::vector<std::string> words = *node::split_words(std::string(line));
    // Nodes may need a moment for it.
    for (int i = 0; i < 50 && session_.run_unseen(words) == node::kExitRefused; ++i) {
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
    if (words[0] == "lab") session_.wait_for(words[1] == "cut");
  }
  for (std::size_t i = 0; i < lesson.steps.size(); ++i) {
    if (step(number, i) == Ended::kLeft)
      return asked_to_leave != 0 ? node::kExitInterrupted : node::kExitDone;
  }
  return std::nullopt;
}

int learn_command(const node::Invocation& call, const node::Parsed& flags) {
  if (flags.on("grade")) {
    if (flags.words.empty()) return call.fail("--grade requires a progress file.");
    return grade(path_arguments(flags));
  }
  const std::string path = flags.text("file");
  std::optional<Record> record = Record::read(path);
  if (!record) return call.fail(path + " is not a progress file; choose another with --file=FILE.");
  std::size_t next = 0;
  while (next + 1 < lessons().size() && record->whole(next)) ++next;
  if (!flags.words.empty()) {
    const std::int64_t number = node::integer_value(flags.words[0]).value_or(0);
    if (flags.words.size() > 1 || number < 1 || number > std::ssize(lessons())) {
      return call.fail("expected one lesson number between 1 and " +
                       std::to_string(lessons().size()) + '.');
    }
    next = static_cast<std::size_t>(number - 1);
  }

  StageOptions options;
  const auto stage = start_stage(call, options);
  if (!stage) return stage.error();
  say("Started a CP and an AP cluster of three nodes each. Dashboard:\nhttp://127.0.0.1:" +
      std::to_string((*stage)->ports(Mode::kCp)[0]) + "/#token=" + options.lab_token +
      "\nType the command for each step, or show to have it run for you. Other commands\n"
      "also work. Type quit to exit. Progress is saved in " +
      path + ".\n");
  Session session(**stage, options, call.registry);
  LineEditor lines(
      [&](const auto& before, const std::string& word) { return session.complete(before, word); });
  Teacher teacher(session, lines, *record, path);
  for (; next < lessons().size(); ++next) {
    if (const std::optional<int> left = teacher.give(next)) return *left;
  }
  say(R"(
You have finished the last lesson. During a partition, a store must either
refuse some requests or let its replicas diverge. This is the CAP theorem
(Gilbert and Lynch, 2002).

Progress file to submit: )" +
      path + '\n');
  return node::kExitDone;
}

}  // namespace

extern const node::Subcommand kLearnCommand = {.name = "learn",
                                               .group = "Start",
                                               .summary = "study the CAP theorem in 11 lessons",
                                               .options = kLearnOptions,
                                               .run = learn_command,
                                               .help = R"(capstan learn [N] [FLAGS]

Teaches the CAP theorem in 11 short lessons on local clusters. Resumes from
the progress file, or starts at lesson N. The prompt accepts every capstan
command; show completes the current step for you.

  capstan learn 3
  capstan learn --grade submissions/*.json

--grade exits with 0 if lessons 1 to 10 are complete.
)"};

}  // namespace capstan::lab
