#include "engine/row_loader.h"

#include <optional>
#include <type_traits>
#include <utility>
#include <variant>

#include "core/util/concat.h"
#include "datatypes/data_command.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/legacy/type_index.h"

namespace capstan {

bool RowLoader::load(Space space, ByteView key, Lookup lookup) {
  if (lookups_left_ == 0 || key.empty()) return false;
  --lookups_left_;
  PageLoad started = table_.load(space, key, lookup);
  if (started == nullptr) return true;
  last_ = std::move(started);
  return false;
}

void RowLoader::add_row(ByteView name, bool reads_value) {
  if (!load(row_space(), name) || value_key_ == nullptr) return;
  const auto row = reads_value ? table_.get(Space::kNow, name) : std::nullopt;
  const auto [space, key] =
      row ? value_key_(name, *row) : std::pair(Space::kGone, std::string(name));
  load(space, key);
}

// The elements of a later generation are not covered (datatypes/key_removal.h).
void RowLoader::add_collections(ByteView key, const DataRequest* request) {
  const LoadRow load_row = [this](Space space, ByteView name) { return load(space, name); };
  if (load_pages_ && !load_pages_(key, request, load_row)) return;
  add_row(generation_name(key), true);
  load(Space::kTally, type_index_row(generation_name(key)));
  for (const DataType type : kDataTypes) {
    const std::string name = collection_name(key, type);
    if (!load(Space::kTally, name) || request == nullptr || tally_of(table_, name) == 0) continue;
    const auto step = static_cast<std::size_t>(command_of(*request)->element_step);
    if (step == 0) {
      load(type == DataType::kSortedSet ? Space::kOrder : row_space(), name, Lookup::kFirstFrom);
      continue;
    }
    for (std::size_t i = 2; i < request->args.size() && lookups_left_ > 0; i += step) {
      add_row(name + request->args[i], true);
    }
  }
}

void RowLoader::add_key(ByteView key, bool reads_value, const DataRequest* request) {
  if (lookups_left_ == 0) return;
  if (!head_prefix_.empty()) {
    load(Space::kNow, concat(head_prefix_, key));
    return;
  }
  add_row(key, reads_value);
  if (expiring(table_) > 0) add_row(expiry_name(key), true);
  if (collections(table_) > 0) add_collections(key, request);
}

void RowLoader::add_range(const KeyRange& range, bool reads_values) {
  if (range.end.empty()) return add_key(range.key, reads_values);
  load(head_prefix_.empty() ? row_space() : Space::kNow, concat(head_prefix_, range.key),
       Lookup::kFirstFrom);
}

template <class Operation>
void RowLoader::add_operation(const Operation& operation) {
  if constexpr (std::is_same_v<Operation, TxnRequest>) {
    add(operation);
  } else if constexpr (std::is_same_v<Operation, RangeRequest>) {
    add_range(operation.range, !operation.count_only && !operation.keys_only);
  } else if constexpr (std::is_same_v<Operation, DeleteRangeRequest>) {
    add_range(operation.range, operation.prev_kv);
  } else if constexpr (std::is_same_v<Operation, PutRequest>) {
    add_key(operation.key, operation.prev_kv || operation.ignore_value);
  } else if constexpr (std::is_same_v<Operation, DataRequest>) {
    const DataCommand* command = command_of(operation);
    if (command == nullptr) return;
    command->each_key(operation.args, [&](ByteView key) { add_key(key, true, &operation); });
  }
}

void RowLoader::add(const TxnRequest& txn) {
  for (const Compare& compare : txn.compare) add_range(compare.range, true);
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      std::visit([this](const auto& one) { add_operation(one); }, op.op);
    }
  }
}

void RowLoader::add(const RequestBody& body) {
  std::visit([this](const auto& one) { add_operation(one); }, body);
}

}  // namespace capstan
