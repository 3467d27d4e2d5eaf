// The program: which subcommand, and nothing else.
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <string>
#include <vector>

#include "app/subcommands.h"
#include "node/config/descriptor_limit.h"

// Of jemalloc, which is linked in its place: a thread of its own gives back what is not used for a
// while, so that a node at rest is small and a busy one does not wait for it.
extern "C" {
const char* malloc_conf = "background_thread:true,dirty_decay_ms:1000,muzzy_decay_ms:0";
}

namespace {

// jemalloc keeps freed memory mapped, and RLIMIT_DATA counts mappings. This function runs before
// the first allocation, when jemalloc reads its settings.
[[gnu::no_sanitize_address, gnu::no_sanitize_thread]] void unmap_freed_memory_if_limited() {
  rlimit data;
  if (getrlimit(RLIMIT_DATA, &data) == 0 && data.rlim_cur != RLIM_INFINITY) {
    malloc_conf =
        "background_thread:true,dirty_decay_ms:100,muzzy_decay_ms:0,retain:false,narenas:1";
  }
}
[[gnu::used, gnu::section(".preinit_array")]] void (*run_first)() = unmap_freed_memory_if_limited;

// A standard stream that was closed before we started would be the number of the next file or
// socket: what is printed would go there, and libuv refuses to close such a number.
void fill_standard_streams() {
  int fd = 0;
  do {
    fd = open("/dev/null", O_RDWR);
  } while (fd >= 0 && fd <= STDERR_FILENO);
  if (fd >= 0) close(fd);
}

}  // namespace

int main(int argc, char** argv) {
  fill_standard_streams();
  // a closed pipe ends a write, not the program
  std::signal(SIGPIPE, SIG_IGN);
  // An inherited SIG_IGN would discard the exit status of every child process.
  std::signal(SIGCHLD, SIG_DFL);
  capstan::node::raise_descriptor_limit();
  const std::vector<std::string> words(argv + 1, argv + argc);
  return capstan::node::dispatch(capstan::kSubcommands, words);
}
