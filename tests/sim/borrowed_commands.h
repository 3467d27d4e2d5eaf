// The operations of requests as the commands of a batch (core/api/command_batch.h).
#pragma once

#include <cstddef>
#include <utility>
#include <variant>
#include <vector>

#include "core/api/command_batch.h"
#include "core/api/request.h"
#include "datatypes/data_command.h"
#include "engine/command_check.h"

namespace capstan::sim {

// The commands are views into the requests.
class BorrowedCommands {
 public:
  // Adds nothing, and returns false, unless a Redis connection could send the request so. A
  // transaction that only reads becomes several commands.
  bool add(const Request& request) {
    if (!request.request_id.empty() || !request.after.empty() || request.wants_token ||
        request.caller.node_itself) {
      return false;
    }
    return add(request.body);
  }
  bool add(const RequestBody& body) {
    const auto add_any = [this](const auto& operation) { return add_operation(operation); };
    const auto* txn = std::get_if<TxnRequest>(&body);
    if (txn == nullptr) return std::visit(add_any, body);
    const std::size_t before = commands_.size();
    bool fits = txn->compare.empty() && (txn->success.size() == 1 || !is_write(body));
    for (const RequestOp& op : txn->success) fits = fits && std::visit(add_any, op.op);
    if (!fits) commands_.resize(before);
    return fits;
  }
  // Null at the end.
  const BorrowedCommand* at(std::size_t index) const {
    return index < commands_.size() ? &commands_[index] : nullptr;
  }

 private:
  using Kind = BorrowedCommand::Kind;

  bool add_operation(const RangeRequest& get) {
    return get.range.end.empty() && get.revision <= 0 && !get.keys_only && !get.count_only &&
           get.min_mod_revision == 0 && get.max_mod_revision == 0 && get.min_create_revision == 0 &&
           get.max_create_revision == 0 && add_command(Kind::kGet, {"get", get.range.key});
  }
  bool add_operation(const PutRequest& put) {
    return put.lease == 0 && !put.prev_kv && !put.ignore_value && !put.ignore_lease &&
           add_command(Kind::kPut, {"set", put.key, put.value});
  }
  bool add_operation(const DataRequest& data) {
    const DataCommand* command = command_of(data);
    return command != nullptr && is_batchable(*command) &&
           add_command(Kind::kData, {data.args.begin(), data.args.end()}, command);
  }
  bool add_operation(const auto& /*other*/) { return false; }
  bool add_command(Kind kind, std::vector<ByteView> args, const DataCommand* data = nullptr) {
    commands_.push_back({kind, arguments_.emplace_back(std::move(args)), data});
    return true;
  }

  std::vector<std::vector<ByteView>> arguments_;
  std::vector<BorrowedCommand> commands_;
};

}  // namespace capstan::sim
