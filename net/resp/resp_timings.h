// Adds the commands of one connection to the statistics of its node (net/service/resp_stats.h).
//
// Invariant: replies leave in the order of their slots, so the open calls form a queue.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/ascii.h"
#include "net/resp/resp_commands.h"
#include "net/service/resp_stats.h"

namespace capstan::net {

class CommandTimings {
 public:
  explicit CommandTimings(RespStats& stats) : stats_(stats) {
    if (stats_.commands.empty()) stats_.commands.resize(resp_commands().size());
  }

  // The reply of the command is in `slot` at the latest. `argument` is its first one, if known.
  void begin(const RespCommand& command, ByteView argument, std::uint64_t slot, Micros now) {
    auto index = static_cast<std::size_t>(&command - resp_commands().data());
    if (!argument.empty()) index = subcommand_index(command.name, argument).value_or(index);
    ++stats_.commands[index].calls;
    if (open_.empty() || open_.back().index != index || open_.back().slot != slot ||
        open_.back().began != now) {
      open_.push_back({index, slot, now});
    }
    ++open_.back().calls;
  }

  void end_before(std::uint64_t slot, Micros now) {
    auto ended = open_.begin();
    for (; ended != open_.end() && ended->slot < slot; ++ended) {
      stats_.commands[ended->index].micros += (now - ended->began) * ended->calls;
    }
    open_.erase(open_.begin(), ended);
  }

 private:
  struct Calls {
    std::size_t index;
    std::uint64_t slot;
    Micros began;
    std::int64_t calls = 0;
  };

  std::optional<std::size_t> subcommand_index(std::string_view name, ByteView argument) {
    constexpr auto kContainers = std::to_array<std::string_view>(
        {"capstan", "client", "command", "config", "latency", "memory", "pubsub", "script",
         "sentinel", "slowlog", "xgroup", "xinfo"});
    if (!std::ranges::binary_search(kContainers, name) ||
        argument.size() > RespStats::kNameBytesMax) {
      return std::nullopt;
    }
    const std::string word = ascii_lower(argument), full = std::string(name) + '|' + word;
    if (word.find_first_not_of("abcdefghijklmnopqrstuvwxyz-") != std::string::npos) return {};
    std::vector<std::string>& known = stats_.subcommands;
    const auto at = static_cast<std::size_t>(std::ranges::find(known, full) - known.begin());
    if (at == RespStats::kNamesMax) return std::nullopt;
    if (at == known.size()) {
      known.push_back(full);
      stats_.commands.emplace_back();
    }
    return resp_commands().size() + at;
  }

  RespStats& stats_;
  std::vector<Calls> open_;
};

}  // namespace capstan::net
