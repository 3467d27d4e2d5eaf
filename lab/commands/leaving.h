// Whether whoever sits at the terminal wants to leave: Ctrl-C, SIGTERM, or the terminal itself
// went. Of one process that calls leave_on_signals() once; elsewhere signals do what they always
// do.
#pragma once

#include <csignal>

namespace capstan::lab {

// The signal that said so; 0: none.
extern volatile std::sig_atomic_t asked_to_leave;
void leave_on_signals();

// Waits for a byte of the standard input and takes it.
//   returns   -1: the input has ended, or someone wants to leave
int next_byte();

}  // namespace capstan::lab
