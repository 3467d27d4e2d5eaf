#include "lab/commands/session.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <iterator>
#include <thread>
#include <utility>

#include "cli/completion.h"
#include "lab/commands/leaving.h"
#include "lab/run/child_process.h"
#include "lab/run/sides.h"
#include "net/http/json_api.h"
#include "node/admin/api_client.h"
#include "node/config/exit_codes.h"
#include "node/config/output.h"
#include "node/server/entropy.h"

extern char** environ;

namespace capstan::lab {
namespace {

constexpr Micros kAskPatience = kSecond;
constexpr Micros kWritePatience = 5 * kSecond;

}  // namespace

int complain(const std::string& sentence) {
  node::write_text(stderr, sentence + "\n");
  return node::kExitUsage;
}

std::expected<std::unique_ptr<Stage>, int> start_stage(const node::Invocation& call,
                                                       StageOptions& options) {
  leave_on_signals();
  options.lab_token = id_text(static_cast<std::int64_t>(node::entropy()));
  auto stage = Stage::start(options);
  if (stage) return *std::move(stage);
  if (asked_to_leave != 0) return std::unexpected(node::kExitInterrupted);
  return std::unexpected(call.fail("could not start: " + stage.error(), node::kExitNo));
}

std::vector<std::string> Session::nodes() const {
  std::vector<std::string> names;
  for (std::uint32_t i = 0; i < stage_.ports(mode_).size(); ++i) names.push_back(node_name(i));
  return names;
}

std::string Session::endpoints(Mode mode, const std::string& at) const {
  std::string out;
  for (std::uint32_t i = 0; i < stage_.ports(mode).size(); ++i) {
    if (!at.empty() && node_name(i) != at) continue;
    out += (out.empty() ? "" : ",") + std::string("127.0.0.1:") +
           std::to_string(stage_.ports(mode)[i]);
  }
  return out;
}

int Session::use(const std::vector<std::string>& words) {
  if (words.size() != 2 || (words[1] != "cp" && words[1] != "ap"))
    return complain("usage: use cp|ap");
  mode_ = words[1] == "cp" ? Mode::kCp : Mode::kAp;
  return node::kExitDone;
}

int Session::stay_at(const std::vector<std::string>& words) {
  const std::string name = words.size() == 2 ? words[1] : "";
  const std::vector<std::string> known = nodes();
  if (words.size() > 2 || (!name.empty() && std::ranges::find(known, name) == known.end()))
    return complain("usage: node [NAME], where NAME is " + known.front() + " to " + known.back());
  node_ = name;
  return node::kExitDone;
}

// lab load 50, lab load 50 counters, lab load off
int Session::set_load(const std::vector<std::string>& words) {
  const std::string rate = words.size() > 2 ? words[2] : "";
  Load load{.per_second = 0, .adds = words.size() == 4 && words[3] == "counters"};
  const auto [end, error] =
      std::from_chars(rate.data(), rate.data() + rate.size(), load.per_second);
  const bool number = error == std::errc{} && end == rate.data() + rate.size();
  if ((!number && rate != "off") || load.per_second > kLoadMax ||
      words.size() != (load.adds ? 4 : 3)) {
    return complain("usage: lab load N [counters], or lab load off. N is 0 to " +
                    std::to_string(kLoadMax) + " requests per second per node.");
  }
  stage_.set_load(load);
  return node::kExitDone;
}

std::optional<int> Session::run(const std::vector<std::string>& words) {
  const std::string& first = words.front();
  if (first == "quit" || first == "exit") return std::nullopt;
  if (first == "use") return use(words);
  if (first == "node") return stay_at(words);
  if (first != "lab") return start(words, endpoints(mode_, node_));
  if (words.size() > 1 && words[1] == "load") return set_load(words);
  // Both are cut and healed alike, so that what differs is the mode.
  const bool shows = words.size() > 1 && words[1] == "show";
  if (shows) std::printf("cp\n");
  const int code = start(words, endpoints(Mode::kCp));
  if (code != node::kExitDone) return code;
  if (shows) std::printf("ap\n");
  std::vector<std::string> again = words;
  if (!shows) again.emplace_back("--quiet");
  return start(again, endpoints(Mode::kAp));
}

int Session::start(const std::vector<std::string>& words, const std::string& endpoints) const {
  std::fflush(stdout);
  std::vector<std::string> arguments = words;
  arguments.insert(arguments.begin(), surviving_path(own_executable()));
  // The first of two that have the same name counts.
  std::vector<std::string> variables = {"CAPSTAN_ENDPOINTS=" + endpoints,
                                        "CAPSTAN_LAB_TOKEN=" + options_.lab_token};
  for (char** at = environ; *at != nullptr; ++at) variables.emplace_back(*at);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t ours;
  sigemptyset(&ours);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) sigaddset(&ours, number);
  posix_spawnattr_setsigdefault(&attributes, &ours);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  for (const int out : {STDOUT_FILENO, STDERR_FILENO}) {
    if (!seen_) posix_spawn_file_actions_addopen(&actions, out, "/dev/null", O_WRONLY, 0);
  }
  pid_t pid = 0;
  const int problem = posix_spawn(&pid, arguments[0].c_str(), &actions, &attributes,
                                  exec_array(arguments).data(), exec_array(variables).data());
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  if (problem != 0) return complain("cannot start " + arguments[0]);
  int status = 0;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  if (asked_to_leave == SIGINT) asked_to_leave = 0;  // it was for the command
  return WIFSIGNALED(status) ? int{node::kExitInterrupted} : WEXITSTATUS(status);
}

std::optional<int> Session::run_unseen(const std::vector<std::string>& words) {
  seen_ = false;
  const std::optional<int> code = run(words);
  seen_ = true;
  return code;
}

std::vector<node::NodeView> Session::ask_all(Mode mode) const {
  std::vector<node::ApiCall> calls;
  for (const std::uint16_t port : stage_.ports(mode))
    calls.push_back({{{"127.0.0.1", port}, false}, "GET", "/api/v1/status", ""});
  std::vector<node::NodeView> views;
  for (const node::ApiAnswer& answer : node::ApiClient(kAskPatience).ask_all(calls)) {
    node::NodeView& view = views.emplace_back();
    view.name = node_name(static_cast<std::uint32_t>(views.size() - 1));
    if (const StatusResult* status = status_in(answer.reply.body)) view.status = *status;
  }
  return views;
}

void Session::wait_for(bool cut) const {
  const auto is_so = [&](Mode mode) {
    const std::vector<node::NodeView> views = ask_all(mode);
    const std::vector<int> sides = node::sides_of(views);
    if (cut) return std::ranges::max(sides) > 0;
    return std::ranges::max(sides) == 0 && node::all_equal(views);
  };
  for (int i = 0; i < 100 && !(is_so(Mode::kCp) && is_so(Mode::kAp)); ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
}

int Session::race(const std::string& key, const std::string& value,
                  const std::string& request_id) const {
  const std::vector<node::NodeView> views = ask_all(Mode::kCp);
  const auto leader = std::ranges::find_if(views, [](const node::NodeView& view) {
    return view.status && view.status->role == "leader" && view.status->alone_for < 0;
  });
  if (leader == views.end()) return complain("the cluster has no leader");
  const auto at = [&](Mode mode, std::size_t node) {
    return node::Endpoint{{"127.0.0.1", stage_.ports(mode)[node]}, false};
  };
  std::vector<node::ApiCall> calls;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    for (std::size_t i = 0; i < views.size(); ++i) {
      net::LabCommand order;
      order.kind = net::LabCommand::Kind::kDrop;
      order.token = options_.lab_token;
      for (const node::NodeView& other : views) {
        const bool parted = (views[i].name == leader->name) != (other.name == leader->name);
        if (parted) order.drops.push_back({.peer = other.name});
      }
      calls.push_back({at(mode, i), "POST", "/api/v1/lab", net::encode_api_lab_command(order)});
    }
  }
  Request write;
  write.body = PutRequest{.key = key, .value = value};
  write.request_id = request_id;
  const node::ApiCall put{at(Mode::kCp, static_cast<std::size_t>(leader - views.begin())), "POST",
                          "/api/v1/kv", net::encode_api_request(write)};
  node::ApiClient client(kWritePatience);
  client.ask_all(calls);
  const node::ApiAnswer answer = client.ask(put);
  complain("Isolated the leader, " + leader->name + ".\n" + answer.reply.detail);
  return node::exit_code(answer.reply.outcome, answer.reply.reason);
}

std::vector<std::string> Session::complete(const std::vector<std::string>& before,
                                           const std::string& word) const {
  std::vector<std::string> all = node::completions(registry_, before, word, endpoints(mode_));
  std::vector<std::string> own;
  if (before.empty()) own = {"use", "node", "quit"};
  if (before.size() == 1 && before[0] == "use") own = {"cp", "ap"};
  if (before.size() == 1 && before[0] == "node") own = nodes();
  if (before.size() == 1 && before[0] == "lab") own = {"load"};
  std::ranges::copy_if(own, std::back_inserter(all),
                       [&](const std::string& one) { return one.starts_with(word); });
  return all;
}

}  // namespace capstan::lab
