// Builds the result of a command that returns an array of strings.
//
// In a batch, the protocol can encode each string at once, and take() then returns an empty array.
// The command must therefore return the value of take() unchanged.
#pragma once

#include <string>

#include "core/util/sliced_containers.h"
#include "datatypes/batch_read.h"

namespace capstan::data {

class StringArray {
 public:
  explicit StringArray(const DataStore& store) : read_(store.context().batch_read) {}

  void add(ByteView text) {
    if (read_ != nullptr && read_->results().encode_string(text)) return;
    copies_.emplace_back().value.emplace<std::string>(text);
  }
  DataResult take() { return {copies_.take()}; }

 private:
  const BatchRead* read_;
  VectorBuilder<DataResult> copies_;
};

}  // namespace capstan::data
