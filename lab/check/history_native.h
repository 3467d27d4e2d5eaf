// Builds a history from Capstan's JSON records, one per operation.
//
// A number may be quoted, and a time may have a fraction. Keys and values are compared as text, so
// 2, 2.0 and "2" are equal. Any other unexpected type, a missing field and a field that contradicts
// the operation are errors.
#pragma once

#include <vector>

#include "lab/check/history_file.h"
#include "lab/check/history_record.h"

namespace capstan::lab {

class NativeHistoryBuilder {
 public:
  Status add(const Datum& record, std::size_t line);
  HistoryFile finish() &&;

 private:
  HistoryFile file_;
  std::vector<long double> times_;  // start and end of each operation, before rounding
  bool keyed_ = false;              // whether the first operation names a key
};

}  // namespace capstan::lab
