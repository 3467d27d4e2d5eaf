#include "node/config/output.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <exception>
#include <string>
#include <system_error>

#include "core/util/escape.h"
#include "node/config/exit_codes.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

int stdout_errno = 0;  // stdio remembers that a write failed, but not why

std::string for_terminal(std::string_view text, const Ink& ink) {
  // Terminals ignore DEL, and JSON output would become invalid with \x7f.
  std::string safe = escape_controls(text, "\n\t\x7f");
  for (const Outcome outcome :
       {Outcome::kOk, Outcome::kOkLocal, Outcome::kFailed, Outcome::kUnknown}) {
    const std::string sign = outcome_sign(outcome, ink);
    if (text.starts_with(sign)) safe.replace(0, escape_controls(sign).size(), sign);
  }
  return safe;
}

void write_and_flush(std::FILE* stream, std::string_view bytes) {
  const bool written = std::fwrite(bytes.data(), 1, bytes.size(), stream) == bytes.size() &&
                       std::fflush(stream) == 0;
  if (!written && stream == stdout) stdout_errno = errno;
}

}  // namespace

void write_text(std::FILE* stream, std::string_view text) {
  const Ink ink = ink_of(fileno(stream), false);
  if (ink.terminal) {
    write_and_flush(stream, for_terminal(text, ink));
  } else {
    write_and_flush(stream, text);
  }
}

bool output_failed() { return std::ferror(stdout) != 0; }

int finish_output(int exit_code) {
  write_and_flush(stdout, "");
  if (!output_failed()) return exit_code;
  if (stdout_errno != EPIPE) {  // a reader such as `head` closes the pipe on purpose
    const std::string cause =
        stdout_errno == 0 ? "" : ": " + std::generic_category().message(stdout_errno);
    write_text(stderr, "capstan: cannot write to standard output" + cause + "\n");
  }
  return exit_code == kExitDone ? kExitNo : exit_code;
}

void report_uncaught_exceptions() {
  std::set_terminate([] {
    try {
      if (const auto current = std::current_exception()) std::rethrow_exception(current);
    } catch (const std::exception& error) {
      write_text(stderr, std::string("capstan: ") + error.what() + "\n");
      _exit(finish_output(kExitNo));
    }
    std::abort();
  });
}

}  // namespace capstan::node
