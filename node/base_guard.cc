#include "node/base_guard.h"

#include <fcntl.h>
#include <signal.h>  // NOLINT: sigaction
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstring>
#include <fstream>
#include <iterator>
#include <vector>

#include "core/base.h"
#include "core/data_dir.h"

namespace capstan::node {
namespace {

// Made ready before, since after a crash nothing may allocate.
std::atomic<int> root = -1;
std::atomic<bool> on_hold = false;
std::string command_line;
std::vector<char*> arguments;

void say(const char* text) { (void)!::write(STDERR_FILENO, text, std::strlen(text)); }

void begin_anew(const char* why) {
  if (root < 0 || on_hold) return;
  say("capstan serve: the LMDB backend is corrupted: ");
  say(why);
  say(". Quarantining it and rebuilding this replica from its peers.\n");
  mark_damaged(root, why);
  sigset_t none;
  sigemptyset(&none);
  pthread_sigmask(SIG_SETMASK, &none, nullptr);
  ::execv("/proc/self/exe", arguments.data());
}

struct Caught {
  int signal;
  struct sigaction before{};
};
std::array<Caught, 3> caught{{{SIGSEGV}, {SIGBUS}, {SIGABRT}}};

// Returns to what has crashed, which crashes again, as if nobody had looked.
void on_crash(int signal) {
  if (inside_base()) begin_anew("the process crashed while reading it");
  for (const Caught& each : caught) {
    if (each.signal == signal) ::sigaction(signal, &each.before, nullptr);
  }
}

}  // namespace

void BaseGuard::arm(const std::string& data_dir) {
  std::ifstream file("/proc/self/cmdline", std::ios::binary);
  command_line.assign(std::istreambuf_iterator<char>(file), {});
  for (std::size_t at = 0; at < command_line.size(); at = command_line.find('\0', at) + 1) {
    arguments.push_back(command_line.data() + at);
  }
  if (arguments.empty()) return;
  arguments.push_back(nullptr);
  root = ::open(data_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  for (Caught& each : caught) {
    struct sigaction action{};
    action.sa_handler = on_crash;
    action.sa_flags = SA_NODEFER;
    ::sigaction(each.signal, &action, &each.before);
  }
}

void BaseGuard::pause(bool paused) { on_hold = paused; }

void BaseGuard::damaged(const Error& error) {
  if (error.code == ErrorCode::kCorrupt) begin_anew(error.context.c_str());
}

}  // namespace capstan::node
