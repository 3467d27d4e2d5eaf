// Operations on the key "k", for the tests of the checkers.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "lab/check/history.h"

namespace capstan::lab {

inline Operation put(std::string value, Micros start, Micros end, Outcome outcome = Outcome::kOk) {
  Operation op{.kind = OpKind::kPut, .key = "k", .start = start, .end = end, .outcome = outcome};
  op.value = std::move(value);
  return op;
}

inline Operation got(std::optional<std::string> value, Micros start, Micros end) {
  return {
      .key = "k", .start = start, .end = end, .outcome = Outcome::kOk, .read = std::move(value)};
}

// `op` with the value that it replaced.
inline Operation with_previous(Operation op, std::optional<std::string> previous) {
  op.saw_previous = true;
  op.previous = std::move(previous);
  return op;
}

}  // namespace capstan::lab
