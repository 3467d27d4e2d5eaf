// Lets a script's read treat the empty key as a key that does not exist.
//
// No write can create the empty key, and the storage cannot look it up. The read therefore looks up
// a substitute that is too long to exist.
//
// Invariant: the command outlives this object and keeps its shape.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/limits.h"
#include "datatypes/data_command.h"

namespace capstan {

class EmptyKeys {
 public:
  explicit EmptyKeys(TxnRequest& read) { collect(read); }

  // For the checks of the command's other arguments.
  void make_valid() { assign("k"); }
  void restore() { assign(""); }
  // The substitute lies in the keyspace with this prefix.
  void make_absent(const std::string& prefix) {
    substitute_ = prefix;
    substitute_.resize(kKeyBytesMax + 1, '\0');
    assign(substitute_);
  }
  // An error can name the key.
  void restore_in(TxnResult& result) const {
    for (auto& response : result.responses) {
      auto* const data = std::get_if<DataResult>(&response.result);
      auto* const error = data != nullptr ? std::get_if<DataError>(&data->value) : nullptr;
      const std::size_t at = error != nullptr ? error->text.find(substitute_) : std::string::npos;
      if (at != std::string::npos) error->text.erase(at, substitute_.size());
    }
  }

 private:
  void collect(TxnRequest& txn) {
    for (Compare& compare : txn.compare) note(compare.range.key);
    for (auto* branch : {&txn.success, &txn.failure}) {
      for (RequestOp& op : *branch) {
        if (auto* nested = std::get_if<TxnRequest>(&op.op)) collect(*nested);
        if (auto* range = std::get_if<RangeRequest>(&op.op)) note(range->range.key);
        if (auto* data = std::get_if<DataRequest>(&op.op)) collect(*data);
      }
    }
  }
  void collect(DataRequest& data) {
    const DataCommand* const command = command_of(data);
    if (command == nullptr) return;
    command->each_key(data.args, [&](std::string& key) { note(key); });
  }
  void note(std::string& key) {
    if (key.empty()) keys_.push_back(&key);
  }
  void assign(const std::string& text) {
    for (std::string* key : keys_) *key = text;
  }

  std::vector<std::string*> keys_;
  std::string substitute_;
};

}  // namespace capstan
