#include "node/server/store_repair.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <system_error>
#include <vector>

#include "core/storage/base.h"
#include "node/startup/store_files.h"

namespace capstan::node {
namespace {

// Prepared in advance, because a signal handler must not allocate.
std::string restart_command_line;
std::vector<char*> restart_arguments;

struct CrashSignal {
  int number;
  struct sigaction previous{};
};
std::array<CrashSignal, 3> crash_signals{{{SIGSEGV}, {SIGBUS}, {SIGABRT}}};

bool has_file(const std::string& directory, const char* name) {
  return ::access((directory + "/" + name).c_str(), F_OK) == 0;
}

// The new process inherits the priority and the signal mask of the thread that starts it.
void restart_process(int) {
  sigset_t none;
  sigemptyset(&none);
  pthread_sigmask(SIG_SETMASK, &none, nullptr);
  ::execv("/proc/self/exe", restart_arguments.data());
}

// Only the main thread is sure to have the original priority. Returns if the restart has failed.
void restart_from_main_thread() {
  constexpr int kWaitMillis = 10'000;
  if (::gettid() != ::getpid()) {
    struct sigaction action{};
    action.sa_handler = restart_process;
    ::sigaction(SIGRTMIN, &action, nullptr);
    ::tgkill(::getpid(), ::getpid(), SIGRTMIN);
    ::poll(nullptr, 0, kWaitMillis);
  }
  restart_process(0);
}

// Safe in a signal handler.
bool mark_damaged(int root, const char* why) {
  const int file = ::openat(root, kDamagedMarker, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return false;
  // Only the name matters. The text is for operators and may not fit on a full disk.
  if (::write(file, why, std::strlen(why)) > 0) ::fsync(file);
  ::close(file);
  return ::fsync(root) == 0;
}

// Safe in a signal handler.
void mark_and_restart(const char* directory, const char* reason) {
  if (restart_arguments.empty()) return;
  const int root = ::open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) return;
  const auto exists = [root](const char* name) { return ::faccessat(root, name, F_OK, 0) == 0; };
  if (exists(kReplicatedMarker) && !exists(kQuarantinedBackend)) {
    for (const char* text : {"capstan serve: the LMDB backend in ", directory, " is corrupted: ",
                             reason, ". Quarantining it and rebuilding it from the peers.\n"}) {
      (void)!::write(STDERR_FILENO, text, std::strlen(text));
    }
    // Without the marker, the new process would find the same corruption and restart forever.
    if (mark_damaged(root, reason)) restart_from_main_thread();
  }
  ::close(root);
}

// After this handler returns, the fault repeats and reaches the previous handler.
void on_crash(int number) {
  if (const char* directory = current_base_directory()) {
    mark_and_restart(directory, "the process crashed while reading it");
  }
  for (const CrashSignal& signal : crash_signals) {
    if (signal.number == number) ::sigaction(number, &signal.previous, nullptr);
  }
}

}  // namespace

void enable_store_repair() {
  if (!restart_arguments.empty()) return;
  std::ifstream file("/proc/self/cmdline", std::ios::binary);
  std::string& line = restart_command_line;
  line.assign(std::istreambuf_iterator<char>(file), {});
  if (line.empty()) return;
  for (std::size_t at = 0; at < line.size(); at += std::strlen(&line[at]) + 1) {
    restart_arguments.push_back(&line[at]);
  }
  // The kernel names a restarted process "exe".
  std::array<char, 16> name{};
  if (::prctl(PR_GET_NAME, name.data()) == 0 && std::string_view(name.data()) == "exe") {
    ::prctl(PR_SET_NAME, std::filesystem::path(restart_arguments[0]).filename().c_str());
  }
  restart_arguments.push_back(nullptr);
  for (CrashSignal& signal : crash_signals) {
    struct sigaction action{};
    action.sa_handler = on_crash;
    action.sa_flags = SA_NODEFER;
    ::sigaction(signal.number, &action, &signal.previous);
  }
}

void restart_server() {
  if (!restart_arguments.empty()) restart_from_main_thread();
}

std::optional<bool> is_replicated(const std::string& directory) {
  if (has_file(directory, kReplicatedMarker)) return true;
  if (has_file(directory, kStandaloneMarker)) return false;
  return std::nullopt;
}

Status mark_replicated(const std::string& directory, bool replicated) {
  const std::optional<bool> marked = is_replicated(directory);
  if (marked == replicated) return {};
  Result<std::unique_ptr<Directory>> root = open_directory(directory, false);
  if (!root) return std::unexpected(root.error());
  const char* name = replicated ? kReplicatedMarker : kStandaloneMarker;
  if (marked) {
    Status renamed = (*root)->rename(replicated ? kStandaloneMarker : kReplicatedMarker, name);
    if (!renamed) return renamed;
  } else if (const auto created = (*root)->create(name); !created) {
    return std::unexpected(created.error());
  }
  return (*root)->sync();
}

void restart_to_repair(const std::string& directory, const Error& error) {
  if (error.code == ErrorCode::kCorrupt) mark_and_restart(directory.c_str(), error.context.c_str());
}

bool is_rebuilding(const std::string& directory) {
  return has_file(directory, kQuarantinedBackend);
}

Status finish_rebuild(const std::string& directory) {
  const std::string path = directory + "/" + kQuarantinedBackend;
  std::error_code error;
  std::filesystem::remove(path, error);
  if (error) return fail(ErrorCode::kIo, path + ": " + error.message());
  return {};
}

}  // namespace capstan::node
