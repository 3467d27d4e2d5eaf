// What INFO reports of the commands that the Redis connections of one node have sent since its
// start. The commands inside a script do not count.
//
// Invariant: the size is bounded. The names of commands come from the command table, and only the
// first kNamesMax subcommands and kinds of error get an entry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan::net {

struct RespStats {
  static constexpr std::size_t kNamesMax = 128, kNameBytesMax = 32;

  struct Command {
    std::uint64_t calls = 0;
    Micros micros = 0;  // from the start of each call to its reply
  };

  std::vector<Command> commands;         // those of resp_commands(), and then `subcommands`
  std::vector<std::string> subcommands;  // such as "client|list"
  std::uint64_t hits = 0, misses = 0;
  std::uint64_t errors = 0;
  std::map<std::string, std::uint64_t, std::less<>> errors_by_kind;
  std::uint64_t calls_per_second = 0;

  void count_lookups(const DataResult& result) {
    hits += result.lookups.hits;
    misses += result.lookups.misses;
  }
  void count_lookups(const TxnResult& txn) {
    for (const ResponseOp& response : txn.responses) {
      if (const auto* data = std::get_if<DataResult>(&response.result)) count_lookups(*data);
      if (const auto* nested = std::get_if<TxnResult>(&response.result)) count_lookups(*nested);
    }
  }

  void count_error(ByteView text) {
    ++errors;
    const ByteView kind = text.substr(0, text.find_first_of(" \r\n:,="));
    if (kind.size() > kNameBytesMax) return;
    if (errors_by_kind.size() < kNamesMax || errors_by_kind.contains(kind)) {
      ++errors_by_kind[std::string(kind)];
    }
  }

  // Call it before a command starts.
  void sample_rate(Micros now, std::uint64_t calls) {
    if (now - sampled_at_ < kSecond) return;
    calls_per_second =
        (calls - sampled_calls_) * kSecond / static_cast<std::uint64_t>(now - sampled_at_);
    sampled_at_ = now;
    sampled_calls_ = calls;
  }

 private:
  Micros sampled_at_ = 0;
  std::uint64_t sampled_calls_ = 0;
};

}  // namespace capstan::net
