#include "ap/engine/backpressure.h"

#include <algorithm>

#include "core/util/check.h"
#include "datatypes/data_command.h"

namespace capstan::ap {
namespace {

bool op_needs_space(const RequestOp& op) {
  if (const auto* txn = std::get_if<TxnRequest>(&op.op)) {
    return std::ranges::any_of(txn->success, op_needs_space);
  }
  if (const auto* data = std::get_if<DataRequest>(&op.op)) {
    const DataCommand* command = command_of(*data);
    // A TTL is a way to free space.
    return command != nullptr && command->adds() && !command->name.starts_with("pexpire");
  }
  return std::holds_alternative<PutRequest>(op.op);
}

}  // namespace

void Backpressure::appended(std::size_t bytes) {
  batches_.push_back(bytes);
  bytes_ += bytes;
}

void Backpressure::attached(std::size_t bytes) {
  batches_.back() += bytes;
  bytes_ += bytes;
}

void Backpressure::became_durable() {
  CAPSTAN_ASSERT(durable_ < batches_.size());
  ++durable_;
  wal_waited_ = 0;
}

void Backpressure::completed() {
  CAPSTAN_ASSERT(durable_ > 0);
  --durable_;
  bytes_ -= batches_.front();
  batches_.pop_front();
  waited_ = 0;
}

void Backpressure::tick() {
  if (!batches_.empty()) waited_ += kTick;
  if (durable_ < batches_.size()) wal_waited_ += kTick;
}

bool needs_space(const RequestBody& body) {
  if (const auto* txn = std::get_if<TxnRequest>(&body)) {
    return std::ranges::any_of(txn->success, op_needs_space);  // AP runs no failure branch
  }
  return traits_of(body).effect == traits::kAddsData;
}

}  // namespace capstan::ap
