// A child that cannot outlive us, and a directory that is gone when we are.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/util/result.h"

namespace capstan::lab {

// A process of its own group (a Ctrl-C at the terminal reaches only us), which the kernel kills
// when this process dies, however it dies. stdout and stderr go to one file, stdin is /dev/null.
// It does not inherit CAPSTAN_* or ETCD_* variables, which would reconfigure a lab node.
class ChildProcess {
 public:
  // args[0] is the program's path.
  static Result<std::unique_ptr<ChildProcess>> start(const std::vector<std::string>& args,
                                                     const std::string& output_path);
  // Kills and reaps.
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  // True until the process has ended; reaps it then.
  bool running();
  // "exited with code 2", "was ended by signal 9"; empty while it runs.
  std::string ending();
  void signal(int number);
  void kill_and_reap();
  pid_t pid() const { return pid_; }

 private:
  explicit ChildProcess(pid_t pid) : pid_(pid) {}
  pid_t pid_;
  std::optional<int> status_;  // of waitpid; the pid must not be touched once it is here
};

// One node of a local cluster: Capstan, etcd or Redis.
struct ServerProcess {
  std::string name = {};
  std::string output = {};  // the path of its stdout and stderr
  std::vector<std::string> command = {};
  std::unique_ptr<ChildProcess> process = {};  // null until it is started

  // Kills the process if it runs, and starts the command.
  Status restart();
  // How the process ended, with its last output. Empty if it runs or was never started.
  std::string trouble() const;
  std::string last_output() const;  // "; last output:" and a few lines
};

// A fresh directory under TMPDIR (or /tmp), removed with all in it by the destructor.
class ScratchDirectory {
 public:
  static Result<std::unique_ptr<ScratchDirectory>> create(const std::string& prefix);
  ~ScratchDirectory();
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;
  const std::string& path() const { return path_; }

 private:
  explicit ScratchDirectory(std::string path) : path_(std::move(path)) {}
  std::string path_;
};

Status make_directory(const std::string& path);

// This loopback port and the next, were they free a moment ago?
bool is_free_port_pair(std::uint16_t port);
// Two such neighbours; the first is returned. The pairs that one process gets do not overlap.
Result<std::uint16_t> free_port_pair();

// The file's whole text; empty when it cannot be read.
std::string file_text(const std::string& path);
// Replaces the contents of the file. Returns false if they could not be written.
bool write_file(const std::string& path, const std::string& text);

// A null-terminated array for exec. It points into `strings`.
std::vector<char*> exec_array(const std::vector<std::string>& strings);
// The path of the running program; empty if it is unknown.
std::string own_executable();
// Returns `word`, unless it is own_executable() and that file has been replaced or deleted. The
// result is then a path under which child processes can still execute the running program.
std::string surviving_path(const std::string& word);
// The path of a program in PATH; empty if there is none.
std::string program_on_path(const std::string& name);
// "2 cores, Linux 6.1.0"
std::string machine_description();

}  // namespace capstan::lab
