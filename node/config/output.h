// The standard streams of the command line.
#pragma once

#include <cstdio>
#include <string_view>

namespace capstan::node {

// Writes and flushes. A terminal receives no control characters except line feeds, tabs and the
// colours of outcome signs. Pipes and files receive the bytes unchanged.
void write_text(std::FILE* stream, std::string_view text);

// True once a write to stdout has failed. A command that prints indefinitely must then return.
bool output_failed();

// Flushes stdout and reports any failed write. Returns the exit code, which is then never 0.
int finish_output(int exit_code);

// Makes an uncaught exception print its message and exit with code 1 instead of aborting.
void report_uncaught_exceptions();

}  // namespace capstan::node
