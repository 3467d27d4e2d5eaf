// Interrupts a start at each of its file operations.
#pragma once

#include <doctest/doctest.h>

#include <functional>
#include <vector>

#include "core/util/trace.h"
#include "tests/support/fault_file_system.h"

namespace capstan::node {

using capstan::test::FaultFileSystem;

struct CapturedLog {
  CapturedLog() {
    set_trace_sink([this](std::string_view line) { log += line; });
  }
  ~CapturedLog() { set_trace_sink(nullptr); }
  std::string log;
};

// Passes `check` each disk that `start` can leave behind. Before each operation and after the last
// one, the process is killed, or the power fails with each prefix of the unsynced names and with
// all or none of the unsynced sectors. Each operation also fails once with EIO and with ENOSPC.
inline void each_interruption(const FaultFileSystem& initial,
                              const std::function<void(FaultFileSystem&)>& start,
                              const std::function<void(FaultFileSystem&)>& check) {
  using capstan::test::FaultFs;
  const auto crash = [&](const FaultFileSystem& files) {
    FaultFileSystem killed(files);
    check(killed);
    if (files.disk.pending_names() + files.disk.pending_sectors() == 0) return;
    for (std::size_t names = 0; names <= files.disk.pending_names(); ++names) {
      for (const bool survives : {false, true}) {
        if (survives && files.disk.pending_sectors() == 0) continue;
        FaultFileSystem crashed(files);
        crashed.disk.crash([survives](std::size_t) { return survives; }, names);
        check(crashed);
      }
    }
  };
  std::vector<FaultFs::Call> calls;
  FaultFileSystem whole(initial);
  whole.disk.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    INFO("crash before operation ", calls.size(), " on ", call.path);
    // A read leaves the disk as the next operation finds it.
    if (call.op != FaultFs::Op::kOpen && call.op != FaultFs::Op::kRead) crash(whole);
    calls.push_back(call);
    return std::nullopt;
  });
  start(whole);
  crash(whole);
  REQUIRE(calls.size() > 10);

  for (std::size_t failing = 0; failing < calls.size(); ++failing) {
    for (const ErrorCode code : {ErrorCode::kIo, ErrorCode::kNoSpace}) {
      INFO("error ", static_cast<int>(code), " in operation ", failing, " on ",
           calls[failing].path);
      FaultFileSystem files(initial);
      files.disk.set_hook([&, count = std::size_t{0}](const FaultFs::Call&) mutable {
        return count++ == failing ? std::optional(Error{code, "injected"}) : std::nullopt;
      });
      start(files);
      files.disk.set_hook({});
      check(files);
    }
  }
}

}  // namespace capstan::node
