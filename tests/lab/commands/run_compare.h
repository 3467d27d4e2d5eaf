// The real program under test, its output read line by line as it comes.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "tests/support/shell.h"

namespace capstan::lab {

using test::capstan_program;

class RunningProgram {
 public:
  enum class On { kPipe, kTerminal };
  // stdout and stderr are read together; TMPDIR is `scratch`. On a terminal someone can type.
  RunningProgram(std::vector<std::string> args, const std::string& scratch, On on = On::kPipe,
                 const std::string& locale = "C.UTF-8");
  // Kills what is still running.
  ~RunningProgram();
  RunningProgram(const RunningProgram&) = delete;
  RunningProgram& operator=(const RunningProgram&) = delete;

  // Reads on until `part` was said, again if an earlier call found it before; false at the end of
  // the output or after a minute.
  bool read_until(const std::string& part);
  // Reads to the end and reaps: the exit code, or 128 + the signal.
  int wait();
  void signal(int number);
  void type(const std::string& text);
  const std::string& output() const { return output_; }

 private:
  bool read_some();
  pid_t pid_ = -1;
  int pipe_ = -1;  // or the terminal's other side
  std::string output_;
  std::size_t seen_ = 0;  // of it, by read_until()
};

// Processes whose command line mentions `text`, this one excepted.
std::vector<pid_t> processes_mentioning(const std::string& text);
// True once the process is gone; waits for that up to 20 s without looking again and again.
bool gone(pid_t pid);

}  // namespace capstan::lab
