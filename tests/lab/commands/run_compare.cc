#include "tests/lab/commands/run_compare.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "lab/run/child_process.h"

namespace capstan::lab {
namespace {

namespace fs = std::filesystem;
constexpr int kPatienceMs = 60'000;

}  // namespace

RunningProgram::RunningProgram(std::vector<std::string> args, const std::string& scratch, On on,
                               const std::string& locale) {
  int ends[2] = {-1, -1};
  if (on == On::kPipe && pipe2(ends, O_CLOEXEC) != 0) return;
  if (on == On::kTerminal) {
    ends[0] = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    if (grantpt(ends[0]) != 0 || unlockpt(ends[0]) != 0) return;
  }
  pipe_ = ends[0];
  args.insert(args.begin(), capstan_program());
  std::vector<std::string> environment{"TMPDIR=" + scratch, "NO_COLOR=1", "PATH=/usr/bin:/bin",
                                       "TERM=xterm", "LC_ALL=" + locale};
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  if (on == On::kTerminal) {
    // Of a session without one, the first terminal that it opens is its own.
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, ptsname(pipe_), O_RDWR, 0);
  }
  const int out = on == On::kTerminal ? STDIN_FILENO : ends[1];
  posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, out, STDERR_FILENO);
  if (posix_spawn(&pid_, args[0].c_str(), &actions, &attributes, exec_array(args).data(),
                  exec_array(environment).data()) != 0) {
    pid_ = -1;
  }
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  if (ends[1] >= 0) close(ends[1]);
}

RunningProgram::~RunningProgram() {
  if (pid_ > 0) {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
  close(pipe_);
}

bool RunningProgram::read_some() {
  pollfd ready{.fd = pipe_, .events = POLLIN, .revents = 0};
  if (poll(&ready, 1, kPatienceMs) <= 0) return false;
  char bytes[4096];
  const ssize_t count = read(pipe_, bytes, sizeof bytes);
  if (count <= 0) return false;
  output_.append(bytes, static_cast<std::size_t>(count));
  return true;
}

bool RunningProgram::read_until(const std::string& part) {
  std::size_t at = 0;
  while ((at = output_.find(part, seen_)) == std::string::npos) {
    if (!read_some()) return false;
  }
  seen_ = at + part.size();
  return true;
}

int RunningProgram::wait() {
  while (read_some()) {
  }
  if (pid_ > 0 && !gone(pid_)) signal(SIGKILL);  // it says no more, and does not end
  int status = 0;
  if (pid_ <= 0 || waitpid(pid_, &status, 0) != pid_) return -1;
  pid_ = -1;
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

void RunningProgram::signal(int number) {
  if (pid_ > 0) kill(pid_, number);
}

void RunningProgram::type(const std::string& text) {
  const char* at = text.data();
  std::size_t left = text.size();
  for (ssize_t put = 0; left > 0 && (put = write(pipe_, at, left)) > 0; at += put) {
    left -= static_cast<std::size_t>(put);
  }
}

std::vector<pid_t> processes_mentioning(const std::string& text) {
  std::vector<pid_t> found;
  for (const fs::directory_entry& entry : fs::directory_iterator("/proc")) {
    const std::string name = entry.path().filename();
    if (name.find_first_not_of("0123456789") != std::string::npos) continue;
    const auto pid = static_cast<pid_t>(std::stol(name));
    if (pid != getpid() && file_text(entry.path() / "cmdline").contains(text)) found.push_back(pid);
  }
  return found;
}

bool gone(pid_t pid) {
  const auto fd = static_cast<int>(syscall(SYS_pidfd_open, pid, 0));
  if (fd < 0) return true;  // no such process any more
  pollfd ended{.fd = fd, .events = POLLIN, .revents = 0};
  const bool is_gone = poll(&ended, 1, 20'000) == 1;
  close(fd);
  return is_gone;
}

}  // namespace capstan::lab
