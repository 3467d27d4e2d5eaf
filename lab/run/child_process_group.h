// A user's command, together with the processes that it starts.
//
// Invariant: until release(), no member of the command's process group outlives this object or this
// process. A guard in the group waits on a pipe, and kills the group if this process dies. The
// guard is reaped last, so the kernel cannot give the group's ID to another process before then.
#pragma once

#include <sys/types.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/util/result.h"

namespace capstan::lab {

class ProcessGroup {
 public:
  using Variables = std::map<std::string, std::string>;
  static Variables inherited_variables();

  // Looks for args[0] as a shell does. stdin is /dev/null, and stdout and stderr replace one file.
  static Result<std::unique_ptr<ProcessGroup>> start(const std::vector<std::string>& args,
                                                     const Variables& environment,
                                                     const std::string& output_path);
  // Sends SIGTERM to the group, waits up to a second for the command, and sends SIGKILL.
  ~ProcessGroup();
  ProcessGroup(const ProcessGroup&) = delete;
  ProcessGroup& operator=(const ProcessGroup&) = delete;

  // nullopt while the command runs. As in a shell, a signal gives 128 plus its number.
  std::optional<int> exit_code();
  // Lets the background processes of a command that has ended keep running.
  void release();

 private:
  ProcessGroup() = default;

  pid_t leader_ = -1, guard_ = -1;
  int lifeline_ = -1;  // the write end of the guard's pipe
  std::optional<int> exit_code_;
  bool is_released_ = false;
};

}  // namespace capstan::lab
