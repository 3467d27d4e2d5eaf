#include "lab/commands/leaving.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>

namespace capstan::lab {
namespace {

constexpr int kSignals[] = {SIGINT, SIGTERM, SIGHUP};

}  // namespace

volatile std::sig_atomic_t asked_to_leave = 0;

void leave_on_signals() {
  struct sigaction action = {};
  action.sa_handler = [](int number) { asked_to_leave = number; };
  for (const int number : kSignals) sigaction(number, &action, nullptr);
}

int next_byte() {
  // A signal between the look and the wait would be slept through.
  sigset_t ours, before;
  sigemptyset(&ours);
  for (const int number : kSignals) sigaddset(&ours, number);
  pthread_sigmask(SIG_BLOCK, &ours, &before);
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  int ready = 0;
  do {
    ready = asked_to_leave == 0 ? ppoll(&input, 1, nullptr, &before) : 0;
  } while (ready < 0 && errno == EINTR);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  unsigned char byte = 0;
  return ready == 1 && read(STDIN_FILENO, &byte, 1) == 1 ? byte : -1;
}

}  // namespace capstan::lab
