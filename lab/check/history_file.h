// Reads a history file. The format is recognized by content: Capstan's operations in JSON, or
// Jepsen's events in EDN, JSON or log form. Input that has no single meaning is an error.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lab/check/history.h"

namespace capstan::lab {

struct HistoryFile {
  struct Lines {
    std::size_t first = 0, last = 0;  // Jepsen: the invocation and its completion
  };
  std::string_view format = {};  // capstan, jepsen-edn, jepsen-json or jepsen-log
  History operations = {};
  std::string level = {};         // that `capstan compare` used; empty: not recorded
  std::vector<Lines> lines = {};  // per operation
  std::set<std::string> ignored_fields = {};
  std::size_t line_without_client = 0;  // 0: every operation names its client

  bool is_jepsen() const { return format != "capstan"; }
};

// An error starts with "line N: " and names the field.
Result<HistoryFile> read_history(std::string_view text);

}  // namespace capstan::lab
