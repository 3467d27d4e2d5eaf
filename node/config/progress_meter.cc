#include "node/config/progress_meter.h"

#include <unistd.h>

#include <cstdio>

namespace capstan::node {

ProgressMeter::~ProgressMeter() {
  if (line_open_) std::fprintf(stderr, "\r%60s\r", "");
}

void ProgressMeter::update(std::uint64_t bytes, std::uint64_t total) {
  if (label_.empty() || Clock::now() < next_report_) return;
  std::string text = label_ + ": " + std::to_string(bytes >> 20) + " MiB";
  if (total > 0 && total >= bytes) {
    text += " of about " + std::to_string(total >> 20) + " MiB (" +
            std::to_string(bytes * 100 / total) + "%)";
  }
  line_open_ = isatty(STDERR_FILENO) != 0;
  std::fprintf(stderr, line_open_ ? "\r%-60s" : "%s\n", text.c_str());
  next_report_ = Clock::now() + std::chrono::milliseconds(line_open_ ? 200 : 5000);
}

}  // namespace capstan::node
