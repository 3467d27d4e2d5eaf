#include "lab/run/child_process_group.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <string_view>
#include <thread>

#include "core/util/check.h"
#include "lab/run/child_process.h"
#include "node/config/descriptor_limit.h"

namespace capstan::lab {
namespace {

struct SpawnRequest {
  std::vector<std::string> args, environment = {};
  pid_t group = 0;  // 0: a new one
  int input = -1;   // -1: /dev/null
  std::string output = "/dev/null";
};

// The process is in its group when this returns.
Result<pid_t> spawn_in_group(SpawnRequest request) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  if (request.input < 0) {
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  } else {
    posix_spawn_file_actions_adddup2(&files, request.input, STDIN_FILENO);
  }
  posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, request.output.c_str(),
                                   O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0600);
  posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes,
                           POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  posix_spawnattr_setpgroup(&attributes, request.group);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigaddset(&signals, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  pid_t pid = -1;
  const auto spawn = [&] {
    return posix_spawnp(&pid, request.args[0].c_str(), &files, &attributes,
                        exec_array(request.args).data(), exec_array(request.environment).data());
  };
  // The user's command gets the user's limit, because select() fails on high descriptors.
  rlimit raised{};
  getrlimit(RLIMIT_NOFILE, &raised);
  const rlimit inherited{node::inherited_descriptor_limit(), raised.rlim_max};
  setrlimit(RLIMIT_NOFILE, &inherited);
  int error = spawn();
  if (error == ENOEXEC) {  // a script without a #! line
    request.args.insert(request.args.begin(), {"/bin/sh", "-c", R"(exec "$0" "$@")"});
    error = spawn();
  }
  setrlimit(RLIMIT_NOFILE, &raised);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (error == 0) return pid;
  return fail(ErrorCode::kIo, "cannot run " + request.args[0] + ": " + std::strerror(error));
}

void kill_and_wait(pid_t pid) {
  kill(pid, SIGKILL);
  while (waitpid(pid, nullptr, 0) < 0 && errno == EINTR) {
  }
}

}  // namespace

ProcessGroup::Variables ProcessGroup::inherited_variables() {
  Variables all;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string_view text = *variable;
    if (const std::size_t split = text.find('='); split != std::string_view::npos)
      all.emplace(text.substr(0, split), text.substr(split + 1));
  }
  return all;
}

Result<std::unique_ptr<ProcessGroup>> ProcessGroup::start(const std::vector<std::string>& args,
                                                          const Variables& environment,
                                                          const std::string& output_path) {
  CAPSTAN_ASSERT(!args.empty());
  SpawnRequest command{.args = args, .output = output_path};
  for (const auto& [name, value] : environment)
    command.environment.emplace_back(name).append("=").append(value);
  const Result<pid_t> leader = spawn_in_group(std::move(command));
  if (!leader) return std::unexpected(leader.error());
  std::unique_ptr<ProcessGroup> group(new ProcessGroup());
  group->leader_ = *leader;
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0)
    return fail(ErrorCode::kIo, std::string("pipe: ") + std::strerror(errno));
  group->lifeline_ = ends[1];
  const Result<pid_t> guard = spawn_in_group(
      {.args = {"/bin/sh", "-c", "trap '' HUP INT TERM TTIN TTOU; read line; kill -s KILL 0"},
       .group = *leader,
       .input = ends[0]});
  close(ends[0]);
  if (!guard) return std::unexpected(guard.error());
  group->guard_ = *guard;
  return group;
}

ProcessGroup::~ProcessGroup() {
  CAPSTAN_ASSERT(leader_ > 1);
  if (!is_released_) {
    kill(-leader_, SIGTERM);
    for (int wait = 0; wait < 100 && guard_ > 0 && !exit_code(); ++wait)
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    kill(-leader_, SIGKILL);
  }
  if (!exit_code_) kill_and_wait(leader_);
  if (guard_ > 0) kill_and_wait(guard_);
  if (lifeline_ >= 0) close(lifeline_);
}

std::optional<int> ProcessGroup::exit_code() {
  if (int status = 0; !exit_code_ && waitpid(leader_, &status, WNOHANG) == leader_)
    exit_code_ = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
  return exit_code_;
}

void ProcessGroup::release() {
  CAPSTAN_ASSERT(exit_code_.has_value());
  is_released_ = true;
}

}  // namespace capstan::lab
