// Pairs Jepsen's invocation and completion events into operations on compare-and-set registers.
//
// As in Jepsen, the order of the events is the real-time order, `fail` means that an operation had
// no effect, and `info` or a missing completion means that its outcome is unknown. Nemesis events
// are skipped. The key comes from a `key` field or from a [KEY VALUE] tuple (jepsen.independent).
#pragma once

#include <map>
#include <optional>
#include <utility>

#include "lab/check/history_file.h"
#include "lab/check/history_record.h"

namespace capstan::lab {

class JepsenHistoryBuilder {
 public:
  Status add(const Datum& event, std::size_t line);
  HistoryFile finish() && { return std::move(file_); }

 private:
  Status read_arguments(const Datum& event, std::size_t line, Operation& op);
  Status complete(const Datum& event, std::size_t line, Operation completion);

  HistoryFile file_;
  std::map<std::uint32_t, std::size_t> open_;  // process -> index of its pending operation
  std::optional<bool> keyed_;                  // whether the events name keys
  Micros position_ = 0;                        // serves as the clock
};

}  // namespace capstan::lab
