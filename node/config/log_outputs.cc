#include "node/config/log_outputs.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "node/config/addresses.h"

namespace capstan::node {

Checked<void> open_log_outputs(const Parsed& parsed) {
  using Stream = std::shared_ptr<std::FILE>;
  std::vector<Stream> streams;
  for (const std::string& target : split(parsed.text("log-outputs"), ',')) {
    const bool is_stderr = target == "stderr" || target == "default" || target == "systemd/journal";
    if (is_stderr || target == "stdout") {
      const Stream standard(is_stderr ? stderr : stdout, [](std::FILE*) {});
      if (std::ranges::find(streams, standard) == streams.end()) streams.push_back(standard);
      continue;
    }
    const std::string path = expand_home(target, process_environment()).value_or(target);
    std::FILE* file = std::fopen(path.c_str(), "ae");
    if (file == nullptr) {
      const std::string cause = std::generic_category().message(errno);
      return wrong(parsed.with_sources("--log-outputs: cannot open " + path + ": " + cause + "."));
    }
    streams.emplace_back(file, [](std::FILE* opened) { std::fclose(opened); });
  }
  if (streams.empty() || (streams.size() == 1 && streams.front().get() == stderr)) {
    set_trace_sink(nullptr);
    return {};
  }
  set_trace_sink([streams = std::move(streams)](std::string_view text) {
    const std::string line = std::string(text) + '\n';
    for (const Stream& stream : streams) {
      // A full disk must not stop the node, so a failed write only loses the line.
      std::fwrite(line.data(), 1, line.size(), stream.get());
      std::fflush(stream.get());
    }
  });
  return {};
}

}  // namespace capstan::node
